//! The plain S3 requests with which all entry points are compared.

use http::Method;

use super::cell::{Cell, Outcome, shows};
use super::store::CONTENT;

/// What an entry point does. It decides which objects a cell needs, and under which rules it is tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verb {
    Read,
    List,
    Write,
    Copy,
    Delete,
    Tag,
    /// Changes the bucket itself.
    Manage,
}

impl Verb {
    pub(super) const ON_CONTENTS: &[Self] = &[
        Self::Read,
        Self::List,
        Self::Write,
        Self::Copy,
        Self::Delete,
        Self::Tag,
    ];
    pub(super) const ALL: &[Self] = &[
        Self::Read,
        Self::List,
        Self::Write,
        Self::Copy,
        Self::Delete,
        Self::Tag,
        Self::Manage,
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Plain {
    Get,
    GetVersion,
    GetTags,
    List,
    ListVersions,
    /// Lists the versions of the whole bucket.
    ListAllVersions,
    /// Learns the ID of an old version. An anonymous caller has to list versions for that.
    FindVersion,
    Put,
    Copy,
    /// Copies and deletes.
    Move,
    /// Copies an old version onto its own key.
    Restore,
    Delete,
    DeleteVersion,
    Tag,
    TagBucket,
}

impl Plain {
    pub(super) fn verb(self) -> Verb {
        match self {
            Self::Get | Self::GetVersion | Self::GetTags => Verb::Read,
            Self::List | Self::ListVersions | Self::ListAllVersions | Self::FindVersion => {
                Verb::List
            }
            Self::Put => Verb::Write,
            Self::Copy | Self::Move | Self::Restore => Verb::Copy,
            Self::Delete | Self::DeleteVersion => Verb::Delete,
            Self::Tag => Verb::Tag,
            Self::TagBucket => Verb::Manage,
        }
    }
}

pub(super) async fn send(cell: &Cell<'_>, plain: Plain) -> Outcome {
    let source = cell.source_path();
    let version = format!("?versionId={}", cell.staged.version);
    let listing = |kind: &str| format!("/bucket?{kind}&prefix={}", cell.encoded_prefix());
    match plain {
        Plain::Get => shows(&cell.get(&source).await?, CONTENT),
        Plain::GetVersion => shows(&cell.get(&format!("{source}{version}")).await?, CONTENT),
        Plain::GetTags => cell.get(&format!("{source}?tagging")).await.map(drop),
        Plain::List => shows(&cell.get(&listing("list-type=2")).await?, &cell.source()),
        Plain::FindVersion if !cell.is_anonymous() => Ok(()),
        Plain::ListVersions | Plain::FindVersion => {
            shows(&cell.get(&listing("versions")).await?, &cell.source())
        }
        Plain::ListAllVersions => cell.get("/bucket?versions&max-keys=1").await.map(drop),
        Plain::Put => {
            let headers = [cell.attributes(), cell.condition()].concat();
            cell.send(Method::PUT, &cell.target_path(), &headers, CONTENT)
                .await
                .map(drop)
        }
        Plain::Copy => copy(cell, source).await,
        Plain::Move => {
            copy(cell, source.clone()).await?;
            cell.send(Method::DELETE, &source, &[], "").await.map(drop)
        }
        Plain::Restore => copy(cell, format!("{}{version}", cell.target_path())).await,
        Plain::Delete => cell.send(Method::DELETE, &source, &[], "").await.map(drop),
        Plain::DeleteVersion => cell
            .send(Method::DELETE, &format!("{source}{version}"), &[], "")
            .await
            .map(drop),
        Plain::Tag => {
            let tags = tagging(cell.new_tag());
            cell.send(Method::PUT, &format!("{source}?tagging"), &[], &tags)
                .await
                .map(drop)
        }
        Plain::TagBucket => cell
            .send(Method::PUT, "/bucket?tagging", &[], &tagging("plain"))
            .await
            .map(drop),
    }
}

/// Copies an object, and asks for all attributes of the example.
pub(super) async fn copy(cell: &Cell<'_>, source: String) -> Outcome {
    let mut headers = [cell.attributes(), cell.condition()].concat();
    headers.push(("x-amz-copy-source", source));
    if cell.example.tag.is_some() {
        headers.push(("x-amz-tagging-directive", "REPLACE".to_owned()));
    }
    cell.send(Method::PUT, &cell.target_path(), &headers, "")
        .await
        .map(drop)
}

fn tagging(value: &str) -> String {
    format!(
        "<Tagging><TagSet><Tag><Key>class</Key><Value>{value}</Value></Tag><Tag><Key>seen</Key><Value>yes</Value></Tag></TagSet></Tagging>"
    )
}
