//! Compares the destination with the source, as a client sees them.

use std::fmt;
use std::time::Duration;

use cairn_compat_suite::{Call, xml};

use super::pair::{DESTINATION, Pair, SOURCE};
use super::writers::{Foreign, Written};

/// Time after the end of all faults in which requests without an answer can take effect.
const LATE: Duration = Duration::from_secs(20);

/// How many copies of a version the destination may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Copies {
    One,
    /// A request may have taken effect after the version was sent again.
    Several,
}

/// A version of a key.
#[derive(Clone, PartialEq, Eq)]
enum Version {
    Object { etag: String, tags: Vec<String> },
    Marker,
}

impl Version {
    fn etag(&self) -> Option<&str> {
        match self {
            Self::Object { etag, .. } => Some(etag),
            Self::Marker => None,
        }
    }
}

impl fmt::Debug for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Object { etag, tags } => {
                write!(f, "{:.8}({})", etag.trim_matches('"'), tags.join(" "))
            }
            Self::Marker => f.write_str("marker"),
        }
    }
}

/// Waits until everything is copied, and returns the errors in the destination. There must be no more faults.
pub(super) async fn check(
    pair: &Pair,
    written: &Written,
    copies: Copies,
) -> Result<Vec<String>, String> {
    tokio::time::sleep(LATE).await;
    let mut wrong = Vec::new();
    for key in &written.ordinary {
        let (source, destination) = settled(pair, key).await?;
        tracing::info!(key, ?copies, ?source, ?destination, "replicated");
        if !is_copy(&source, &destination, copies) {
            wrong.push(format!(
                "the destination has other versions of {key}: {destination:?} instead of {source:?}"
            ));
        }
    }
    for Foreign { key, etag } in &written.foreign {
        let (source, destination) = settled(pair, key).await?;
        tracing::info!(key, ?copies, ?source, ?destination, "replicated");
        if !is_left_alone(etag, &destination, copies) {
            wrong.push(format!(
                "replication has hidden the foreign object {etag} of {key}: {destination:?}"
            ));
        }
    }
    Ok(wrong)
}

/// Whether the destination has the versions of the source in their order. Further ones must repeat an earlier version, and
/// must not change what is current.
fn is_copy(source: &[Version], destination: &[Version], copies: Copies) -> bool {
    if copies == Copies::One {
        return source == destination;
    }
    let mut expected = source.iter().peekable();
    let mut seen = Vec::new();
    for version in destination {
        seen.extend(expected.peek().map(|next| next.etag()));
        if expected.next_if_eq(&version).is_none() && !seen.contains(&version.etag()) {
            return false;
        }
    }
    let current = |versions: &[Version]| Some(versions.last()?.etag()?.to_owned());
    expected.next().is_none() && current(source) == current(destination)
}

/// Whether a foreign object is current. Only a replica that arrives late may lie on top of it, and never a delete marker.
fn is_left_alone(etag: &str, destination: &[Version], copies: Copies) -> bool {
    let is_foreign = |version: &Version| version.etag() == Some(etag);
    match copies {
        Copies::One => destination.last().is_some_and(is_foreign),
        Copies::Several => {
            destination.iter().any(is_foreign) && !destination.contains(&Version::Marker)
        }
    }
}

/// Returns the versions of a key in the source and in the destination, at a time when nothing waits.
async fn settled(pair: &Pair, key: &str) -> Result<(Vec<Version>, Vec<Version>), String> {
    let mut source = versions(pair, SOURCE, key).await?;
    loop {
        pair.until_copied().await?;
        let destination = versions(pair, DESTINATION, key).await?;
        // A write without an answer can still take effect.
        let again = versions(pair, SOURCE, key).await?;
        if again == source {
            return Ok((source, destination));
        }
        source = again;
    }
}

/// Returns the versions of a key, the oldest first. No other key may begin with it.
async fn versions(pair: &Pair, bucket: &str, key: &str) -> Result<Vec<Version>, String> {
    let list = Call::new("GET", bucket).query("versions", "");
    let listing = xml::parse(&pair.insist(list.query("prefix", key)).await?.text())?;
    let mut versions = Vec::new();
    for entry in listing.children.iter().rev() {
        let field = |name| entry.child(name).ok_or_else(|| format!("{entry:?}"));
        match entry.name.as_str() {
            "DeleteMarker" => versions.push(Version::Marker),
            "Version" => versions.push(Version::Object {
                etag: field("ETag")?.to_owned(),
                tags: tags(pair, &format!("{bucket}/{key}"), field("VersionId")?).await?,
            }),
            _ => {}
        }
    }
    if versions.is_empty() && bucket == SOURCE {
        Err(format!("{key} was written and has no versions"))
    } else {
        Ok(versions)
    }
}

/// Returns the tags of a version as `key=value`.
async fn tags(pair: &Pair, path: &str, version: &str) -> Result<Vec<String>, String> {
    let get = Call::new("GET", path).query("tagging", "");
    let tagging = xml::parse(&pair.insist(get.query("versionId", version)).await?.text())?;
    let keys = tagging.texts("TagSet/Tag/Key").into_iter();
    let tags = keys.zip(tagging.texts("TagSet/Tag/Value"));
    Ok(tags.map(|(key, value)| format!("{key}={value}")).collect())
}
