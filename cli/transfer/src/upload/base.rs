//! Finds the *base*, another object whose chunks an upload reuses. A base only saves traffic, so failures are ignored.

use cairn_model::limits::MIB;

use super::ObjectUpload;
use crate::ObjectName;
use crate::listing::ObjectPiece;

/// For a file up to this length, the search costs too much of what it can save.
const UNSEARCHED_LEN_MAX: u64 = 16 * MIB;

impl ObjectUpload<'_> {
    /// Returns the object whose chunks are reused, and its pieces. Without a base, that is the old object.
    pub(super) fn reused(&self) -> (&ObjectName, &[ObjectPiece]) {
        match &self.base {
            Some((name, pieces)) => (name, pieces),
            None => (self.object, &self.chunks.pieces),
        }
    }

    /// Takes the `named` object as the base. A long file without old chunks gets a base from a sibling folder.
    pub(super) fn choose_base(&mut self, named: Option<ObjectName>) {
        if self.size <= super::SMALL_LEN_MAX || self.chunks.obstacle.is_some() {
            return;
        }
        if let Some(named) = named {
            self.base = self.open_base(named);
            if self.base.is_none() {
                let text = "its base is not used: the base is absent, encrypted, unreadable or a folder without a final /";
                self.run.progress.explain(self.object, text);
            }
        } else if self.size > UNSEARCHED_LEN_MAX && self.chunks.pieces.is_empty() {
            self.base = self.find_sibling().and_then(|name| self.open_base(name));
        }
        if let Some((_, pieces)) = &self.base {
            let offsets = pieces.iter().map(|one| (one.sha256.clone(), one.offset));
            self.old_offsets = offsets.collect();
        }
    }

    fn open_base(&self, name: ObjectName) -> Option<(ObjectName, Vec<ObjectPiece>)> {
        let etag = self.run.head(&name).ok()?.etag;
        let pieces = self.run.store.chunks(&name, Some(&etag)).ok()?.pieces;
        (!pieces.is_empty()).then_some((name, pieces))
    }

    fn find_sibling(&self) -> Option<ObjectName> {
        let (size_min, headers) = (self.size / 2, self.object.as_base(None, 0));
        let path = format!("/cas/objects{}?sibling={size_min}", self.object.path());
        let answer = self.run.store.send("GET", &path, &headers, &[]);
        Some(ObjectName {
            bucket: self.object.bucket.clone(),
            key: answer.ok()?.json("/key")?.as_str()?.to_owned(),
        })
    }
}
