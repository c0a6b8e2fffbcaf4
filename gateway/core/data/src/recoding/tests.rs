//! Chunks that are written again.

mod pools;

use cairn_fakes::pattern;

use super::*;
use crate::rig::{Rig, Script};

#[tokio::test]
async fn a_chunk_gets_another_coding() {
    let rig = Rig::new(2, 1, 4).await;
    let domain = DomainId(rig.bucket.domain);
    rig.put("a", Script::new(pattern(300_000))).await.unwrap();
    let session = rig.sessions.enter().await.unwrap();
    let object = rig.object("a").await;
    let wanted = cairn_model::Coding::new(1, 2).unwrap();
    let class = wire::StorageClass {
        name: "SAFE".to_owned(),
        coding: Some(wanted.into()),
        domain: String::new(),
    };
    let command = wire::PutStorageClass {
        storage_class: Some(class),
        origin: None,
    };
    session
        .propose(wire::entry::Command::PutStorageClass(command))
        .await
        .unwrap();
    let view = rig.path.views.get().await.unwrap();
    let view = rig.path.views.newer_than(Some(&view)).await.unwrap();
    let others = async |class| {
        Chunks::after(&rig.path, domain, &object, 0, view.placement(class))
            .await
            .unwrap()
    };
    let same = others("").await;
    assert_eq!((same.others.len(), same.next), (0, None));
    let [(end, row)] = <[(u64, ChunkRow); 1]>::try_from(others("SAFE").await.others).unwrap();
    assert_eq!(end, 300_000);
    let (chunk, read) = (row.chunk, row.incarnation.to_bytes());
    let written = write(&rig.path, &session, row, "SAFE").await.unwrap();
    let (extent, from) = (written.chunk.unwrap(), written.from);
    assert_eq!(from, read.as_slice());
    assert_ne!(extent.incarnation, from);
    assert_eq!(extent.sha256, chunk.sha256.0.as_slice());
    assert_eq!(extent.coding.and_then(|coding| coding.read()), Some(wanted));
    assert!(extent.missing.is_empty());
}
