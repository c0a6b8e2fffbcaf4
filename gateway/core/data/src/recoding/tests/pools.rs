//! Uploads and reads during which the coding changes.

use std::sync::atomic::Ordering;

use cairn_model::{Coding, limits};
use cairn_wire::metadata::entry::Command;

use super::*;

const LENGTH: u64 = 300_000;

/// Changes the coding of `STANDARD` without telling the gateway.
fn set_coding(rig: &Rig, coding: &str) {
    let coding = Coding::parse(coding).unwrap();
    let cluster = rig.metadata.cluster();
    let row: Vec<u8> = (0..=u8::MAX)
        .take(coding.shards())
        .flat_map(|at| [0, at])
        .collect();
    let command = wire::SetCoding {
        storage_class: "STANDARD".to_owned(),
        coding: Some(coding.into()),
        rule: cluster.pool_set().all()[0].rule.clone(),
        slots: row.repeat(1 << cluster.partition_bits).into(),
        disks: cluster.disks.into_iter().map(|one| one.disk).collect(),
        origin: None,
    };
    done(rig, Command::SetCoding(command));
}

fn done(rig: &Rig, command: Command) {
    assert_eq!(rig.metadata.run(command).refusal(), wire::Refusal::None);
}

async fn refresh(path: &DataPath) {
    let view = path.views.get().await.unwrap();
    path.views.newer_than(Some(&view)).await.unwrap();
}

fn only_row(rig: &Rig) -> ChunkRow {
    let [row] = rig.metadata.chunks().try_into().unwrap();
    ChunkRow::read(&row).unwrap()
}

/// Stores an object, which another gateway then recodes. Its old shards are deleted. Returns its old row.
async fn put_and_recode(rig: &Rig) -> ChunkRow {
    rig.put("a", Script::new(pattern(300_000))).await.unwrap();
    let old = only_row(rig);
    let old_shards = rig.disks.sealed();
    set_coding(rig, "3+2");
    let other = Arc::new(DataPath::new(
        rig.path.metadata.clone(),
        rig.disks.routes(5),
        rig.clock.clone(),
        Default::default(),
    ));
    let session = rig.sessions.enter().await.unwrap();
    let written = write(&other, &session, only_row(rig), "").await.unwrap();
    let (extent, from) = (written.chunk.unwrap(), written.from);
    let chunks = vec![wire::RecodedChunk {
        domain: rig.bucket.domain,
        chunk: Some(extent),
        from,
    }];
    let reply = session
        .propose(Command::RecodeChunks(wire::RecodeChunks { chunks }))
        .await;
    assert_eq!(reply.unwrap().number, 1);
    rig.disks
        .edit(|shards| shards.retain(|place, _| !old_shards.contains_key(place)));
    old
}

async fn drop_first_pool(rig: &Rig) {
    // The gateway begins a new session for its next request.
    rig.clock.advance(std::time::Duration::from_secs(600));
    for session in rig.metadata.open_sessions() {
        rig.metadata.expire(session);
    }
    let query = Some(wire::query::Query::GetGarbage(wire::GetGarbage {
        limit: 10,
        ..Default::default()
    }));
    let answer = cairn_rpc::MetadataService::query(&*rig.metadata, wire::Query { query }).await;
    let Some(wire::answer::Answer::Garbage(work)) = answer.unwrap().answer else {
        unreachable!()
    };
    let items = work.deletable;
    done(
        rig,
        Command::BeginDelete(wire::BeginDelete {
            items: items.clone(),
        }),
    );
    done(rig, Command::FinishDelete(wire::FinishDelete { items }));
    done(rig, Command::ClosePool(wire::ClosePool { pool: 0 }));
    done(rig, Command::DropPool(wire::DropPool { pool: 0 }));
}

/// Reads the object with a row of its chunk that was read before.
async fn check_read(rig: &Rig, row: ChunkRow) {
    let mut reader = rig.reader("a", 0..LENGTH).await.knowing(vec![row]);
    let mut read = Vec::new();
    while let Some(pieces) = reader.next().await.unwrap() {
        read.extend(pieces.concat());
    }
    assert!(read == pattern(300_000));
    assert!(!rig.metadata.chunks()[0].suspect);
}

#[tokio::test]
async fn the_later_chunks_of_an_upload_get_the_new_coding() {
    let rig = Rig::new(2, 1, 5).await;
    let length = limits::CHUNK_LEN_DEFAULT + 10 * LENGTH;
    let body = Script::new(pattern(usize::try_from(length).unwrap()));
    let sent = body.bytes.clone();
    let position = Arc::clone(&body.position);
    let change = async {
        while position.load(Ordering::SeqCst) < limits::CHUNK_LEN_DEFAULT / 2 {
            tokio::task::yield_now().await;
        }
        set_coding(&rig, "3+2");
        refresh(&rig.path).await;
    };
    tokio::join!(rig.put("a", body), change).0.unwrap();
    let mut widths: Vec<u32> = rig
        .metadata
        .chunks()
        .iter()
        .map(|row| row.coding.unwrap().data)
        .collect();
    widths.sort_unstable();
    assert_eq!(widths, [2, 3]);
    assert!(rig.read("a", 0..length).await.0 == sent);
}

#[tokio::test]
async fn a_read_finds_a_chunk_in_a_pool_that_its_view_lacks() {
    for has_old_row in [false, true] {
        let rig = Rig::new(2, 1, 5).await;
        let old = put_and_recode(&rig).await;
        check_read(&rig, if has_old_row { old } else { only_row(&rig) }).await;
    }
}

#[tokio::test]
async fn a_read_follows_a_chunk_out_of_a_dropped_pool() {
    let rig = Rig::new(2, 1, 5).await;
    let old = put_and_recode(&rig).await;
    drop_first_pool(&rig).await;
    refresh(&rig.path).await;
    check_read(&rig, old).await;
}

#[tokio::test]
async fn an_upload_into_a_dropped_pool_is_not_acknowledged() {
    let rig = Rig::new(2, 1, 5).await;
    put_and_recode(&rig).await;
    drop_first_pool(&rig).await;
    rig.put("b", Script::new(pattern(200_000)))
        .await
        .unwrap_err();
    assert_eq!(rig.metadata.chunks().len(), 1);
    refresh(&rig.path).await;
    rig.put("b", Script::new(pattern(200_000))).await.unwrap();
}
