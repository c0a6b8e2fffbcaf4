//! Tells the chunk API which object is written, so that it checks permission and quota, and can end the leases.

use std::sync::atomic::Ordering;

use super::{ObjectUpload, SMALL_LEN_MAX};
use crate::listing::{ChunkObstacle, ObjectPiece};
use crate::plain::PART_LEN;
use crate::{HeaderList, Result, TransferError};

impl ObjectUpload<'_> {
    /// Returns the headers of a request that uses these pieces. They name the reused object if it has one of the pieces.
    pub(super) fn chunk_headers(&self, pieces: &[ObjectPiece]) -> HeaderList {
        let reused = pieces
            .iter()
            .filter_map(|piece| self.old_offsets.get(&piece.sha256));
        let mut headers = reused.min().map_or_else(HeaderList::new, |offset| {
            self.reused().0.as_base(None, *offset)
        });
        headers.insert("x-cairn-target".into(), self.object.encoded());
        if self.file.is_some() {
            headers.insert("x-cairn-target-size".into(), self.size.to_string());
        }
        headers
    }

    /// Asks whether the store takes chunks for the object, while a stream can still take another route.
    pub(super) fn ask_for_target(&mut self) -> Result<()> {
        let is_open = match self.chunks.obstacle {
            // A user without `s3:ListBucket` is also denied the list of an absent object.
            Some(obstacle) => obstacle == ChunkObstacle::Denied,
            // A short file learns it from its first chunk.
            None => self.file.is_none() || self.size > PART_LEN,
        };
        if self.size <= SMALL_LEN_MAX || !is_open {
            return Ok(());
        }
        let (store, headers) = (self.run.store, self.chunk_headers(&[]));
        let answer = store.send("POST", "/cas/missing", &headers, br#"{"chunks":[]}"#)?;
        let Err(refusal) = answer.success() else {
            self.chunks.obstacle = None;
            return Ok(());
        };
        match refusal.what.as_str() {
            "AccessDenied" => self.chunks.obstacle = Some(ChunkObstacle::Denied),
            "InvalidRequest" => self.chunks.obstacle = Some(ChunkObstacle::Encrypted),
            "QuotaExceeded" => {
                // An interrupted upload can have left some.
                self.has_leases.store(true, Ordering::Relaxed);
                self.give_up(&refusal);
                return Err(refusal);
            }
            // The upload itself names any other cause.
            _ => {}
        }
        Ok(())
    }

    /// Ends the leases, unless the next upload can continue with their chunks.
    pub(super) fn give_up(&self, error: &TransferError) {
        if error.is_final {
            self.end_leases();
        }
    }

    /// Leases also expire, so a refusal does not matter. Only a request without a result is reported.
    pub(super) fn end_leases(&self) {
        if self.has_leases.swap(false, Ordering::Relaxed) {
            let headers = self.chunk_headers(&[]);
            let store = self.run.store;
            if let Err(error) = store.send_at_most(2, "DELETE", "/cas/leases", &headers, &[]) {
                store.output.note(&format!(
                    "{}: the uploaded chunks may stay leased for seven days (see `cairn admin lease list`): {error}",
                    self.object
                ));
            }
        }
    }
}
