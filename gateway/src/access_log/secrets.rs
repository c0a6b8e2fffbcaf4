//! Removes secrets from the URLs that a line shows.

use percent_encoding::percent_decode_str;

/// A query parameter is secret if its name ends in one of these. This also covers the parameters of STS, which reach S3 if
/// a client has a bucket in its endpoint, and those of other services in a referer.
pub(crate) const SECRET_ENDINGS: [&str; 9] = [
    "assertion",
    "customer-key",
    // People sometimes type their password there.
    "ldapusername",
    "password",
    "secret",
    "secretaccesskey",
    "secretkey",
    "signature",
    "token",
];
/// A position in a listing, which gives no access.
const CONTINUATION: &str = "continuation-token";

/// Returns a URL, or its path and query, without signatures, tokens, passwords and keys.
pub(crate) fn without_secrets(url: &str) -> String {
    let Some((path, query)) = url.split_once('?') else {
        return url.to_owned();
    };
    let pairs = query.split('&').map(|pair| match pair.split_once('=') {
        Some((name, _)) if is_secret(name) => format!("{name}=REDACTED"),
        _ => pair.to_owned(),
    });
    format!("{path}?{}", pairs.collect::<Vec<_>>().join("&"))
}

fn is_secret(name: &str) -> bool {
    let name = percent_decode_str(name).decode_utf8_lossy();
    let name = name.to_ascii_lowercase();
    name != CONTINUATION && SECRET_ENDINGS.iter().any(|end| name.ends_with(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_does_not_contain_secrets() {
        for (url, shown) in [
            ("/a%20b", "/a%20b"),
            ("/a?versionId=1&acl", "/a?versionId=1&acl"),
            ("/a?continuation-token=1", "/a?continuation-token=1"),
            (
                "/a?X-Amz-Signature=ff&X%2DAmz-Security-Token=s&X-Amz-Expires=9",
                "/a?X-Amz-Signature=REDACTED&X%2DAmz-Security-Token=REDACTED&X-Amz-Expires=9",
            ),
            (
                "https://s3.test/a?LDAPUsername=u&LDAPPassword=p?q&WebIdentityToken=t",
                "https://s3.test/a?LDAPUsername=REDACTED&LDAPPassword=REDACTED&WebIdentityToken=REDACTED",
            ),
        ] {
            assert_eq!(without_secrets(url), shown);
        }
    }
}
