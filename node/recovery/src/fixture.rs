//! Backups for the tests of this crate.

use cairn_metadata::snapshot::{RowStream, SnapshotMeta};
use cairn_store::{MemoryStore, OrderedStore as _};
use cairn_wire::backup::Encoder;

/// The file of a full metadata backup without rows.
pub(crate) fn empty_backup(cluster: [u8; 16]) -> Vec<u8> {
    let meta = SnapshotMeta {
        position: None,
        membership: Vec::new(),
        hash: [0; 32],
    };
    let (mut stream, view) = (RowStream::new(cluster, meta), MemoryStore::new().view());
    let (mut encoder, mut file) = (Encoder::default(), Vec::new());
    while !stream.has_ended() {
        file.extend(encoder.part(&stream.next_piece(view.as_ref()).unwrap()));
    }
    file.extend(encoder.end());
    file
}
