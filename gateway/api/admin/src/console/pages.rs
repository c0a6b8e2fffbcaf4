//! The pages of the console, which are part of the program.

use axum::body::Body;
use cairn_digest::Sha256;
use http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, HeaderMap, HeaderName, HeaderValue,
    IF_NONE_MATCH, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use http::{Response, StatusCode};

const RESOURCE_POLICY: HeaderName = HeaderName::from_static("cross-origin-resource-policy");
const OPENER_POLICY: HeaderName = HeaderName::from_static("cross-origin-opener-policy");

/// What the page may do. Scripts come from this program only, and cannot turn text into markup. The exception is a
/// parser for XML, whose documents are read and never shown.
const PAGE_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                           frame-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'; \
                           require-trusted-types-for 'script'; trusted-types xml";
/// What the frame of a preview may do. It has no origin, so it reaches neither the page nor the session.
const PREVIEW_POLICY: &str = "sandbox allow-scripts; default-src 'none'; script-src 'self'; style-src 'self'; \
                              img-src 'self'; media-src 'self'; base-uri 'none'; form-action 'none'; \
                              frame-ancestors 'self'";
/// What other responses may do if a browser shows them as documents.
const NO_POLICY: &str = "sandbox; default-src 'none'; frame-ancestors 'none'";

/// A file of the console.
#[derive(Debug)]
pub(super) struct File {
    path: &'static str,
    content: &'static [u8],
}

macro_rules! files {
    ($($path:literal)*) => {
        /// All files.
        const FILES: &[File] = &[$(File {
            path: $path,
            content: include_bytes!(concat!("../../console", $path)),
        }),*];
    };
}

files! {
    "/api.js"
    "/archives.js"
    "/backups.js"
    "/buckets.js"
    "/bulk.js"
    "/catalog.js"
    "/changes.js"
    "/charsets.js"
    "/charts.js"
    "/cluster.js"
    "/crc64.js"
    "/deletions.js"
    "/details.js"
    "/diagnosis.js"
    "/dom.js"
    "/files.js"
    "/folders.js"
    "/format.js"
    "/forms.js"
    "/grants.js"
    "/iam.js"
    "/icon.svg"
    "/index.html"
    "/jobs.js"
    "/keys.js"
    "/listing.js"
    "/live.js"
    "/main.js"
    "/moves.js"
    "/names.js"
    "/objects.js"
    "/pairs.js"
    "/past.js"
    "/personal_keys.js"
    "/policies.js"
    "/policy_text.js"
    "/preview.css"
    "/preview.html"
    "/preview.js"
    "/previews.js"
    "/protection.js"
    "/redraw.js"
    "/renames.js"
    "/repair.js"
    "/restores.js"
    "/rights.js"
    "/service_accounts.js"
    "/settings.js"
    "/settings/compression.js"
    "/settings/cors.js"
    "/settings/document.js"
    "/settings/encryption.js"
    "/settings/lifecycle.js"
    "/settings/lock.js"
    "/settings/notifications.js"
    "/settings/policy.js"
    "/settings/quota.js"
    "/settings/replication.js"
    "/settings/rules.js"
    "/settings/sites.js"
    "/settings/summary.js"
    "/settings/tags.js"
    "/settings/versioning.js"
    "/sites.js"
    "/snapshots.js"
    "/style.css"
    "/unfinished_uploads.js"
    "/uploads.js"
    "/users.js"
    "/virtual_list.js"
    "/xml.js"
}

/// Returns the paths of all files.
pub(super) fn paths() -> impl Iterator<Item = &'static str> {
    FILES.iter().map(|file| file.path)
}

/// Returns the file with this path.
pub(super) fn find(path: &str) -> Option<&'static File> {
    let path = if path == "/" { "/index.html" } else { path };
    FILES.iter().find(|file| file.path == path)
}

impl File {
    fn kind(&self) -> &'static str {
        match self.path.rsplit('.').next().unwrap_or_default() {
            "html" => "text/html; charset=utf-8",
            "css" => "text/css; charset=utf-8",
            "js" => "text/javascript; charset=utf-8",
            "svg" => "image/svg+xml",
            _ => "application/octet-stream",
        }
    }

    /// Creates the response to a GET with these headers.
    pub(super) fn answer(&self, asked: &HeaderMap) -> Response<Body> {
        // The tag is weak, because it also stands for the compressed file.
        let tag = format!("W/\"{}\"", hex::encode(Sha256::of(self.content)));
        let is_known = asked.get(IF_NONE_MATCH).is_some_and(|known| *known == tag);
        let mut response = Response::new(Body::from(self.content));
        if is_known {
            response = Response::new(Body::empty());
            *response.status_mut() = StatusCode::NOT_MODIFIED;
        }
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(self.kind()));
        // Another version of the program has other files under the same names.
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
        if let Ok(tag) = HeaderValue::try_from(tag) {
            headers.insert(ETAG, tag);
        }
        let policy = match self.path {
            "/index.html" => PAGE_POLICY,
            "/preview.html" => PREVIEW_POLICY,
            _ => NO_POLICY,
        };
        headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(policy));
        allow_everywhere(headers);
        response
    }
}

/// Allows documents without an origin to load the response. The frames of previews have none.
pub(super) fn allow_everywhere(headers: &mut HeaderMap) {
    headers.insert(RESOURCE_POLICY, HeaderValue::from_static("cross-origin"));
}

/// Adds the headers that protect all responses of the console, unless the response has stricter or wider ones.
pub(super) fn protect(headers: &mut HeaderMap) {
    for (name, value) in [
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
        (RESOURCE_POLICY, "same-origin"),
        (OPENER_POLICY, "same-origin"),
        (CONTENT_SECURITY_POLICY, NO_POLICY),
        (CACHE_CONTROL, "no-store"),
    ] {
        let value = HeaderValue::from_static(value);
        headers.entry(name).or_insert(value);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    fn paths_below(folder: &Path, found: &mut BTreeSet<String>) {
        let root = concat!(env!("CARGO_MANIFEST_DIR"), "/console");
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                paths_below(&path, found)
            } else {
                let path = path.strip_prefix(root).unwrap();
                found.insert(format!("/{}", path.display()));
            }
        }
    }

    #[test]
    fn the_program_has_all_files() {
        let mut found = BTreeSet::new();
        let root = concat!(env!("CARGO_MANIFEST_DIR"), "/console");
        paths_below(Path::new(root), &mut found);
        let known: BTreeSet<String> = FILES.iter().map(|file| file.path.to_owned()).collect();
        assert_eq!(found, known);
    }

    /// The policy of the page would refuse both without a visible reason. An absolute path would leave the path of a proxy.
    #[test]
    fn pages_have_no_scripts_or_styles_of_their_own() {
        for page in FILES.iter().filter(|file| file.path.ends_with(".html")) {
            let text = std::str::from_utf8(page.content).unwrap();
            let tags = text.split("<script").skip(1);
            for tag in tags {
                assert!(
                    tag.contains("></script>") && tag.contains("src=\"./"),
                    "{tag}"
                );
            }
            for never in [
                "<style",
                " style=",
                " onclick=",
                "http://",
                "https://",
                "=\"/",
            ] {
                assert!(!text.contains(never), "{} has {never}", page.path);
            }
        }
    }

    #[test]
    fn a_file_that_the_browser_has_is_not_sent_again() {
        let page = find("/").unwrap().answer(&HeaderMap::new());
        assert_eq!(page.status(), StatusCode::OK);
        let asked = HeaderMap::from_iter([(IF_NONE_MATCH, page.headers()[ETAG].clone())]);
        let again = find("/index.html").unwrap().answer(&asked);
        assert_eq!(again.status(), StatusCode::NOT_MODIFIED);
        assert!(find("/../Cargo.toml").is_none());
    }
}
