//! Finds out for which service a request was signed, before it is parsed. IAM and STS have the same
//! address as S3.

use http::HeaderValue;

use super::Scope;
use crate::uri;

/// Returns the service in the scope of a signature of Version 4, or `None` if there is no such
/// signature.
#[must_use]
pub fn signed_service(authorization: Option<&HeaderValue>, query: &str) -> Option<String> {
    if let Some(header) = authorization {
        let fields = header.to_str().ok()?.split([' ', '\t', ',']);
        let mut credentials = fields.filter_map(|field| field.strip_prefix("Credential="));
        return service(credentials.next()?);
    }
    let mut credentials = query.split('&').filter_map(|pair| {
        let (name, value) = pair.split_once('=')?;
        name.eq_ignore_ascii_case("X-Amz-Credential")
            .then_some(value)
    });
    service(&uri::decode(credentials.next()?, true).ok()?)
}

fn service(credential: &str) -> Option<String> {
    let (_, scope) = Scope::split_credential(credential)?;
    Some(scope.service.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scope_names_the_service() {
        let header = |text| HeaderValue::from_static(text);
        let iam = header(
            "AWS4-HMAC-SHA256 Credential=a/b/20130524/us-east-1/iam/aws4_request, SignedHeaders=host, Signature=0",
        );
        let query = "A=1&X-Amz-Credential=a%2F20130524%2Fus-east-1%2Fsts%2Faws4_request";
        assert_eq!(signed_service(Some(&iam), query).as_deref(), Some("iam"));
        assert_eq!(signed_service(None, query).as_deref(), Some("sts"));
        let version_2 = header("AWS akid:signature");
        assert_eq!(signed_service(Some(&version_2), query), None);
        assert_eq!(signed_service(None, "A=1"), None);
    }
}
