//! Waits until every node stores shards again. It reads the modification times of the segments on disk.

use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::content::Piece;
use crate::damage;
use crate::patience::{HANG_LIMIT, eventually};
use crate::s3;

use super::Cluster;

const BUCKET: &str = "whole";
/// Size of the test object. It has a part for every data shard.
const LENGTH: usize = 300_000;
/// How long to wait for the last shard of an acknowledged object before another object is tried.
const LAST_SHARD: Duration = Duration::from_secs(2);
/// Number of consecutive objects of which every node must store a shard.
const IN_A_ROW: u32 = 2;

impl Cluster {
    /// Waits until all voters vote, and a new object stores a shard on every node, through every gateway.
    ///
    /// # Panics
    /// A node stores no shard within [`HANG_LIMIT`].
    pub fn wait_whole(&mut self) {
        for index in 0..self.gateways.len() {
            self.wait_ready(index);
        }
        self.wait_for_votes();
        let mut row = 0;
        eventually("every node stores its shards", HANG_LIMIT, || {
            let taken = self
                .gateways
                .iter()
                .try_for_each(|gateway| self.probe(&gateway.client));
            row = if taken.is_ok() { row + 1 } else { 0 };
            taken?;
            if row < IN_A_ROW {
                Err("only one object was stored on all nodes so far".to_owned())
            } else {
                Ok(())
            }
        });
    }

    /// Stores an object. The error names a node that stored no shard of it.
    fn probe(&self, client: &cairn_compat_suite::Client) -> Result<(), String> {
        let before = self.last_writes();
        let bucket = client.send(&cairn_compat_suite::Call::new("PUT", BUCKET));
        bucket.map_err(|why| why.to_string())?;
        let piece = Piece {
            seed: 1,
            length: LENGTH,
        };
        let call = s3::put(&format!("{BUCKET}/probe"), piece.bytes());
        let put = client.send(&call).map_err(|why| why.to_string())?;
        if put.status != 200 {
            return Err(format!("{} {}", put.status, put.text()));
        }
        let watch = crate::patience::Stopwatch::start();
        loop {
            let after = self.last_writes();
            let mut idle = self.nodes.iter().zip(before.iter().zip(&after));
            let idle = idle.find(|(_, (before, after))| before == after);
            match idle {
                None => return Ok(()),
                Some((node, _)) if watch.elapsed() > LAST_SHARD => {
                    return Err(format!("{} stored no shard", node.process.name));
                }
                Some(_) => std::thread::sleep(Duration::from_millis(5)),
            }
        }
    }

    fn last_writes(&self) -> Vec<Option<SystemTime>> {
        let nodes = self.nodes.iter();
        nodes.map(|node| last_write(&node.directory)).collect()
    }
}

/// Returns when a segment below a directory was last written.
fn last_write(directory: &Path) -> Option<SystemTime> {
    let segments = damage::segments(directory).into_iter();
    let written = segments.filter_map(|path| path.metadata().ok()?.modified().ok());
    written.max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_to_a_segment_is_seen() {
        let home = tempfile::tempdir().unwrap();
        assert_eq!(last_write(home.path()), None);
        let folder = home.path().join("shards/segments");
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join("0"), b"a").unwrap();
        let first = last_write(home.path());
        assert!(first.is_some());
        std::thread::sleep(Duration::from_millis(20));
        std::fs::write(folder.join("0"), b"b").unwrap();
        assert!(last_write(home.path()) > first);
    }
}
