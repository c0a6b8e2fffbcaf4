//! The keys of a pass that were listed and are not done yet.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_data::metadata::QueryError;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_service::Service;
use cairn_service::version_scan::{ScanStart, VersionScan};
use cairn_wire::metadata::VersionsAnswer;

use crate::progress::BucketPass;
use crate::tuning;

/// What a key adds to the progress.
#[derive(Clone, Copy, Debug, Default)]
struct Listed {
    versions: u64,
    bytes: u64,
    /// Whether one of these versions is newer than the position from which the pass copies.
    has_news: bool,
    is_done: bool,
}

#[derive(Debug)]
pub(super) struct PassCursor {
    /// `None` once the last page was read.
    scan: Option<VersionScan>,
    /// A key whose versions may go on in the next page.
    begun: Option<(Bytes, Listed)>,
    open: BTreeMap<Bytes, Listed>,
}

impl PassCursor {
    pub(super) fn new(bucket: u64, pass: &BucketPass) -> Self {
        Self {
            scan: Some(VersionScan::new(
                bucket,
                ScanStart::AfterKey(pass.after.clone().into()),
            )),
            begun: None,
            open: BTreeMap::new(),
        }
    }

    /// Reads the next page, if there is room for it. Returns the keys whose versions are all listed now.
    pub(super) async fn list_keys(
        &mut self,
        service: &Service,
        pass: &BucketPass,
    ) -> Result<Vec<Bytes>, QueryError> {
        match &mut self.scan {
            Some(scan) if self.open.len() < tuning::WALKED => {
                let page = scan.next_page(service, LIST_KEYS_MAX).await?;
                Ok(self.add_page(page, pass))
            }
            Some(_) | None => Ok(Vec::new()),
        }
    }

    /// Adds a page. Returns the keys whose versions are all listed now.
    fn add_page(&mut self, page: VersionsAnswer, pass: &BucketPass) -> Vec<Bytes> {
        let mut complete = Vec::new();
        for version in page.versions {
            complete.extend(self.begun.take_if(|(key, _)| *key != version.key));
            let (_, listed) = self.begun.get_or_insert((version.key, Listed::default()));
            if version.version <= pass.until.bytes {
                listed.versions += 1;
                listed.bytes += version.length;
                listed.has_news |= version.version > pass.since.bytes;
            }
        }
        if !page.truncated {
            self.scan = None;
            complete.extend(self.begun.take());
        }
        let keys = complete.iter().map(|(key, _)| key.clone()).collect();
        self.open.extend(complete);
        keys
    }

    /// Returns whether a listed key needs a task.
    pub(super) fn has_work(&self, key: &Bytes, pass: &BucketPass) -> bool {
        !pass.only_catches_up() || self.open.get(key).is_some_and(|listed| listed.has_news)
    }

    /// Notes that a key is done, and moves the pass over all keys that are done without a gap.
    pub(super) fn finish(&mut self, key: &Bytes, pass: &mut BucketPass) {
        if let Some(listed) = self.open.get_mut(key) {
            listed.is_done = true;
        }
        while let Some(first) = self.open.first_entry().filter(|first| first.get().is_done) {
            let (key, listed) = first.remove_entry();
            pass.after = String::from_utf8_lossy(&key).into_owned();
            pass.versions += listed.versions;
            pass.bytes += listed.bytes;
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.scan.is_none() && self.open.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::ListedVersion;

    use super::*;
    use crate::progress::LogPosition;

    fn page(versions: &[(&'static str, u8)], truncated: bool) -> VersionsAnswer {
        let listed = |(key, version): &(&'static str, u8)| ListedVersion {
            key: (*key).into(),
            version: vec![*version].into(),
            length: 10,
            ..ListedVersion::default()
        };
        VersionsAnswer {
            versions: versions.iter().map(listed).collect(),
            truncated,
            ..VersionsAnswer::default()
        }
    }

    #[test]
    fn each_version_from_before_the_pass_is_counted_once_when_all_keys_up_to_its_own_are_done() {
        let mut pass = BucketPass {
            until: LogPosition {
                bytes: vec![5].into(),
            },
            ..BucketPass::default()
        };
        let mut walk = PassCursor::new(1, &pass);
        assert_eq!(
            walk.add_page(page(&[("a", 1), ("b", 9), ("b", 3)], true), &pass),
            ["a"]
        );
        assert_eq!(
            walk.add_page(page(&[("b", 2), ("c", 4)], false), &pass),
            ["b", "c"]
        );
        walk.finish(&"b".into(), &mut pass);
        assert_eq!((pass.after.as_str(), pass.versions), ("", 0));
        walk.finish(&"a".into(), &mut pass);
        assert_eq!(
            (pass.after.as_str(), pass.versions, pass.bytes),
            ("b", 3, 30)
        );
        assert!(!walk.is_done() && walk.scan.is_none());
        walk.finish(&"c".into(), &mut pass);
        assert!(walk.is_done());
    }
}
