use cairn_fakes::{DiskFault, HANG_LIMIT};
use cairn_wire::metadata::entry::Command;
use futures_util::{StreamExt, TryStreamExt};

use super::*;
use crate::read_body::{Aborted, ReadBody};
use crate::rig::{Rig, Script, pattern};
use crate::stored_form::StoredForm;
use cairn_fakes::keyspace::chunk::ChunkKey;
use cairn_fakes::keyspace::object::InlineKey;
use cairn_keys::BodyCipher;

#[tokio::test]
async fn inline_content_is_checked_too() {
    let rig = Rig::new(1, 0, 1).await;
    rig.put("key", Script::new(pattern(100))).await.unwrap();
    assert_eq!(
        rig.read("key", 7..30).await,
        (pattern(100)[7..30].to_vec(), Ok(()))
    );
    rig.metadata
        .change_rows::<InlineKey>(|row| row.bytes = Bytes::from_static(&[0; 100]));
    assert_eq!(
        rig.read("key", 7..30).await,
        (Vec::new(), Err(ReadError::Unavailable))
    );
}

#[tokio::test]
async fn an_encrypted_object_is_read_with_its_key() {
    let rig = Rig::new(2, 1, 3).await;
    let key = DataKey::from_bytes(&[5; 32]).unwrap();
    let form = || {
        let cipher = BodyCipher::new(&key, [6; 16]).unwrap();
        StoredForm::Encrypted(Arc::new(cipher))
    };
    for length in [0, 1, 4_000, 65_520, (17 << 20) + 77] {
        let body = pattern(length);
        let put = rig.put_as("key", form(), Script::new(body.clone())).await;
        put.unwrap();
        let last = length.saturating_sub(1);
        let border = length.min(256 * 65_520);
        for range in [0..length, last..length, 0..last.min(1), border / 2..border] {
            let asked = range.start as u64..range.end as u64;
            let mut reader = rig.reader("key", asked.clone()).await;
            reader.key = Some(key.clone());
            let mut sent = Vec::new();
            while let Some(pieces) = reader.next().await.unwrap() {
                sent.extend(pieces.concat());
            }
            assert!(sent == body[range.clone()], "{range:?} of {length}");
            let mut stored = rig.reader("key", asked.clone()).await.encrypted();
            while let Some(pieces) = stored.next().await.unwrap() {
                assert_ne!(pieces.concat(), body[range.clone()]);
            }
            let (sent, outcome) = rig.read("key", asked).await;
            assert!(sent.is_empty(), "without the key");
            assert_eq!(outcome.is_err(), !range.is_empty());
        }
    }
}

#[tokio::test]
async fn a_whole_chunk_is_given_only_if_its_crc_agrees() {
    let rig = Rig::new(1, 0, 1).await;
    let body = pattern(1 << 20);
    rig.put("key", Script::new(body.clone())).await.unwrap();
    rig.metadata
        .change_rows::<ChunkKey>(|row| row.crc64nvme ^= 1);
    let (sent, outcome) = rig.read("key", 0..body.len() as u64).await;
    assert_eq!(outcome, Err(ReadError::Unavailable));
    assert!(sent.len() < body.len(), "the last bytes were held back");
    let (sent, outcome) = rig.read("key", 1..body.len() as u64).await;
    assert_eq!(
        (sent.len(), outcome),
        (body.len() - 1, Ok(())),
        "a part is checked by its cells only"
    );
}

#[tokio::test]
async fn a_cell_table_is_proven_once_and_checks_the_cells_of_every_read() {
    let rig = Rig::new(1, 0, 1).await;
    let body = pattern(1 << 20);
    rig.put("key", Script::new(body.clone())).await.unwrap();
    let length = body.len() as u64;
    let part = rig.read("key", 1..length).await;
    assert_eq!(part.1, Ok(()));
    let is_proven = || {
        let rows = rig.metadata.chunks();
        let row = rows.iter().find_map(ChunkRow::read).unwrap();
        rig.path.proven.has(row.incarnation)
    };
    assert!(!is_proven(), "a part proves nothing");
    assert_eq!(rig.read("key", 0..length).await, (body.clone(), Ok(())));
    assert!(is_proven());
    rig.metadata
        .change_rows::<ChunkKey>(|row| row.crc64nvme ^= 1);
    assert_eq!(rig.read("key", 0..length).await, (body, Ok(())));
    rig.disks.fault(0, DiskFault::FlipsBits);
    assert_eq!(
        rig.read("key", 0..length).await,
        (Vec::new(), Err(ReadError::Lost))
    );
}

#[tokio::test]
async fn many_chunks_and_their_seams() {
    let rig = Rig::new(2, 1, 3).await;
    let body = pattern((33 << 20) + 77);
    rig.put("key", Script::new(body.clone())).await.unwrap();
    let chunk = 16 << 20;
    for range in [
        0..body.len(),
        chunk - 1..chunk + 1,
        chunk..2 * chunk,
        2 * chunk - 5..body.len(),
    ] {
        let (sent, outcome) = rig.read("key", range.start as u64..range.end as u64).await;
        assert_eq!(outcome, Ok(()));
        assert!(sent == body[range.clone()], "{range:?}");
    }
}

fn extent(object: &wire::Object) -> wire::ExtentRead {
    match &object.place {
        Some(Place::Extents(list)) => list.extents[0].clone(),
        other => panic!("{other:?}"),
    }
}

/// Stages an object with pages of `count` extents of the same chunk, each of which begins one byte after the last.
async fn paged(rig: &Rig, count: u32) -> wire::Object {
    rig.put("chunk", Script::new(pattern(20_000)))
        .await
        .unwrap();
    let written = match rig
        .write(Script::new(pattern(20_000)))
        .await
        .unwrap()
        .stored
    {
        crate::writer::Stored::Chunks(extents) => extents[0].clone(),
        other => panic!("{other:?}"),
    };
    let session = rig.sessions.enter().await.unwrap();
    let manifest = Bytes::copy_from_slice(&session.stamp(1).to_bytes());
    for (page, offsets) in (0..count).collect::<Vec<_>>().chunks(3).enumerate() {
        let extent = |offset: &u32| wire::ExtentWrite {
            offset: *offset,
            length: 2,
            ..written.clone()
        };
        let stage = wire::StagePage {
            bucket: rig.bucket.id,
            manifest: manifest.clone(),
            page: u32::try_from(page).unwrap(),
            extents: offsets.iter().map(extent).collect(),
            ..Default::default()
        };
        // Only the session that wrote a chunk can stage it.
        session.propose(Command::StagePage(stage)).await.unwrap();
    }
    let pages = wire::Pages {
        manifest,
        pages: count.div_ceil(3),
        length: u64::from(count) * 2,
    };
    let mut object = rig.object("chunk").await;
    object.length = pages.length;
    object.place = Some(Place::Pages(pages));
    object
}

#[tokio::test]
async fn pages_are_turned_as_the_range_asks() {
    let rig = Rig::new(1, 0, 1).await;
    let object = paged(&rig, 200).await;
    let plain: Vec<u8> = (0..200)
        .flat_map(|at| pattern(20_000)[at..at + 2].to_vec())
        .collect();
    let domain = DomainId(rig.bucket.domain);
    for range in [0..400_u64, 0..1, 399..400, 13..14, 5..391, 200..201] {
        let session = rig.sessions.enter().await.unwrap();
        let mut reader = Reader::new(&rig.path, session, domain, &object, range.clone());
        let mut sent = Vec::new();
        while let Some(pieces) = reader.next().await.unwrap() {
            sent.extend(pieces.concat());
        }
        let range = usize::try_from(range.start).unwrap()..usize::try_from(range.end).unwrap();
        assert!(sent == plain[range.clone()], "{range:?}");
    }
}

#[tokio::test]
async fn a_manifest_that_ends_early_is_an_error() {
    let rig = Rig::new(1, 0, 1).await;
    rig.put("key", Script::new(pattern(5_000))).await.unwrap();
    let (sent, outcome) = rig.read("key", 0..5_001).await;
    assert_eq!(sent.len(), 0, "the error comes before the first byte");
    assert!(matches!(outcome, Err(ReadError::Query(_))));
    let object = rig.object("key").await;
    assert_eq!(extent(&object).length, 5_000);
}

#[tokio::test]
async fn a_chunk_without_a_row_is_an_error_not_empty() {
    let rig = Rig::new(1, 0, 1).await;
    rig.put("key", Script::new(pattern(5_000))).await.unwrap();
    rig.metadata.remove_rows::<ChunkKey>();
    assert_eq!(
        rig.read("key", 0..5_000).await,
        (Vec::new(), Err(ReadError::Unavailable))
    );
}

#[tokio::test]
async fn only_unknown_chunk_rows_are_queried() {
    let rig = Rig::new(1, 0, 1).await;
    let body = pattern(33 << 20);
    rig.put("key", Script::new(body.clone())).await.unwrap();
    let object = rig.object("key").await;
    let rows = rig.metadata.chunks();
    let known: Vec<ChunkRow> = rows.iter().filter_map(ChunkRow::read).collect();
    assert_eq!(known.len(), 2, "two of the chunks are equal");
    let read = async |known: Vec<ChunkRow>| {
        let session = rig.sessions.enter().await.unwrap();
        let domain = DomainId(rig.bucket.domain);
        let mut reader = Reader::new(&rig.path, session, domain, &object, 0..object.length);
        reader = reader.knowing(known);
        let mut sent = Vec::new();
        while let Some(pieces) = reader.next().await? {
            sent.extend(pieces.concat());
        }
        Ok::<_, ReadError>(sent)
    };
    let asked = || rig.metadata.answered();
    let before = asked();
    assert!(read(known.clone()).await.unwrap() == body);
    assert_eq!(asked() - before, 0);
    assert!(read(known[..1].to_vec()).await.unwrap() == body);
    assert_eq!(asked() - before, 1);
    rig.metadata.remove_rows::<ChunkKey>();
    assert!(read(known.clone()).await.unwrap() == body);
    assert_eq!(read(known[..1].to_vec()).await, Err(ReadError::Unavailable));
}

#[tokio::test]
async fn a_body_gives_every_byte_or_an_error() {
    let rig = Rig::new(2, 1, 3).await;
    let body = pattern(3 << 20);
    rig.put("key", Script::new(body.clone())).await.unwrap();
    let length = body.len() as u64;
    let reader = rig.reader("key", 0..length).await;
    let whole = ReadBody::open(&rig.path, reader, length).await.unwrap();
    let sent: Vec<Bytes> = whole.try_collect().await.unwrap();
    assert!(sent.concat() == body);

    let reader = rig.reader("key", 0..length).await;
    let mut broken = ReadBody::open(&rig.path, reader, length).await.unwrap();
    rig.disks.fault(0, DiskFault::Missing);
    rig.disks.fault(1, DiskFault::Missing);
    let mut sent = Vec::new();
    let error = loop {
        match broken.next().await.expect("it never ends well") {
            Ok(piece) => sent.extend_from_slice(&piece),
            Err(error) => break error,
        }
    };
    assert_eq!(error, Aborted::Read(ReadError::Lost));
    assert!(sent.len() < body.len() && body.starts_with(&sent));
}

#[tokio::test]
async fn an_early_failure_is_returned_before_the_body() {
    let rig = Rig::new(1, 0, 1).await;
    rig.put("key", Script::new(pattern(1 << 20))).await.unwrap();
    rig.disks.fault(0, DiskFault::Missing);
    let reader = rig.reader("key", 0..1 << 20).await;
    let error = ReadBody::open(&rig.path, reader, 1 << 20)
        .await
        .unwrap_err();
    assert_eq!(error, ReadError::Lost);
}

#[tokio::test]
async fn a_client_that_does_not_read_holds_two_steps_and_then_no_session() {
    let rig = Rig::new(2, 1, 3).await;
    let body = pattern(8 << 20);
    rig.put("key", Script::new(body.clone())).await.unwrap();
    let length = body.len() as u64;
    let reader = rig.reader("key", 0..length).await;
    let mut stalled = ReadBody::open(&rig.path, reader, length).await.unwrap();
    for _ in 0..500 {
        tokio::task::yield_now().await;
    }
    let stripes = rig.disks.reads().0 / 2;
    assert!(stripes <= 3, "{stripes} steps were read ahead");
    rig.clock.advance(Duration::from_secs(3_600));
    for _ in 0..500 {
        tokio::task::yield_now().await;
    }
    let closing = tokio::time::timeout(HANG_LIMIT, rig.sessions.close());
    closing.await.expect("the session is free");
    let mut last = Ok(());
    while let Some(piece) = stalled.next().await {
        if let Err(error) = piece {
            last = Err(error);
            break;
        }
    }
    assert_eq!(last, Err(Aborted::Short));
}

#[tokio::test]
async fn with_little_memory_a_reader_holds_one_stripe() {
    let rig = Rig::new(1, 0, 1).await;
    let body = pattern(3 << 20);
    rig.put("key", Script::new(body.clone())).await.unwrap();
    let open = async |length: u64| {
        let reader = rig.reader("key", 0..length).await;
        let before = rig.disks.reads().0;
        let body = ReadBody::open(&rig.path, reader, length).await.unwrap();
        for _ in 0..500 {
            tokio::task::yield_now().await;
        }
        (body, rig.disks.reads().0 - before)
    };
    let (first, steps) = open(3 << 20).await;
    assert_eq!(steps, 3);
    drop(first);
    let all = crate::memory::RequestMemory::default().read_ahead;
    let others = rig.path.memory.for_download(all - (1 << 20)).unwrap();
    let (late, steps) = open(3 << 20).await;
    assert_eq!(steps, 1, "nothing is read before it is asked for");
    let before = rig.disks.reads().0;
    let sent: Vec<Bytes> = late.try_collect().await.unwrap();
    assert!(sent.concat() == body);
    assert_eq!(
        rig.disks.reads().0 - before,
        10,
        "256 KiB each, until the client is known to be fast"
    );
    drop(others);
    assert!(rig.path.memory.for_download(all).is_some());
}

#[tokio::test]
async fn readers_of_long_ranges_take_long_steps_while_the_memory_lasts() {
    let rig = Rig::new(1, 0, 1).await;
    let body = pattern(3 << 20);
    rig.put("key", Script::new(body.clone())).await.unwrap();
    let steps = async || {
        let reader = rig.reader("key", 0..3 << 20).await;
        let before = rig.disks.reads().0;
        let read = ReadBody::open(&rig.path, reader, 3 << 20).await.unwrap();
        let sent: Vec<Bytes> = read.try_collect().await.unwrap();
        assert!(sent.concat() == body);
        rig.disks.reads().0 - before
    };
    assert_eq!(steps().await, 4, "512 KiB, twice 1 MiB and the rest");
    let places = &rig.path.reading_far_ahead;
    let all = u32::try_from(places.available_permits()).unwrap();
    let others = places.try_acquire_many(all).unwrap();
    assert_eq!(steps().await, 6, "each of 512 KiB");
    drop(others);
}

#[tokio::test]
async fn a_download_of_one_mebibyte_asks_each_data_shard_once() {
    let rig = Rig::new(4, 2, 6).await;
    let body = pattern(1 << 20);
    rig.put("key", Script::new(body.clone())).await.unwrap();
    let reader = rig.reader("key", 0..1 << 20).await;
    let read = ReadBody::open(&rig.path, reader, 1 << 20).await.unwrap();
    let sent: Vec<Bytes> = read.try_collect().await.unwrap();
    assert!(sent.concat() == body);
    assert_eq!(rig.disks.reads().0, 4);
}

#[tokio::test]
async fn without_memory_a_download_reads_single_cells() {
    let rig = Rig::new(4, 2, 6).await;
    let body = pattern((1 << 20) + 100_001);
    rig.put("key", Script::new(body.clone())).await.unwrap();
    let all = crate::memory::RequestMemory::default().read_ahead;
    let _others = rig.path.memory.for_download(all).unwrap();
    let end = body.len() as u64;
    for start in [0, 70_001, end - 200_000] {
        let reader = rig.reader("key", start..end).await;
        let before = rig.disks.reads().0;
        let read = ReadBody::open(&rig.path, reader, end - start).await;
        for _ in 0..500 {
            tokio::task::yield_now().await;
        }
        assert_eq!(rig.disks.reads().0 - before, 1);
        let sent: Vec<Bytes> = read.unwrap().try_collect().await.unwrap();
        assert!(sent.concat() == body[start as usize..]);
    }
}

#[tokio::test]
async fn a_fast_download_gets_memory_although_others_hold_it_and_a_slow_one_does_not() {
    let rig = Rig::new(1, 0, 1).await;
    let body = pattern(3 << 20);
    rig.put("key", Script::new(body.clone())).await.unwrap();
    let all = crate::memory::RequestMemory::default().read_ahead;
    let _others = rig.path.memory.for_download(all).unwrap();
    for (pause, reads) in [(Duration::ZERO, 35), (Duration::from_secs(1), 48)] {
        let reader = rig.reader("key", 0..3 << 20).await;
        let before = rig.disks.reads().0;
        let read = ReadBody::open(&rig.path, reader, 3 << 20).await.unwrap();
        let read = read.inspect(|_| rig.clock.advance(pause));
        let sent: Vec<Bytes> = read.try_collect().await.unwrap();
        assert!(sent.concat() == body);
        assert_eq!(rig.disks.reads().0 - before, reads);
    }
}

fn pins(rig: &Rig) -> Vec<wire::PinRead> {
    let log = rig.metadata.log().into_iter();
    log.filter_map(|command| match command {
        Command::PinRead(pin) => Some(pin),
        _ => None,
    })
    .collect()
}

const HOUR: Duration = Duration::from_secs(limits::READ_REPIN_SECS);

#[tokio::test]
async fn a_long_read_pins_its_chunks_in_a_newer_session_and_leaves_its_own() {
    let rig = Rig::new(1, 0, 1).await;
    let body = pattern(33 << 20);
    rig.put("key", Script::new(body.clone())).await.unwrap();
    let mut reader = rig.reader("key", 0..body.len() as u64).await;
    let old = rig.metadata.open_sessions();
    let mut sent = Vec::new();
    while let Some(pieces) = reader.next().await.unwrap() {
        pieces
            .iter()
            .for_each(|piece| sent.extend_from_slice(piece));
        if sent.len() == 2 << 20 {
            assert!(pins(&rig).is_empty());
            rig.clock.advance(HOUR);
        }
    }
    assert!(sent == body, "moving loses no byte");
    let pins = pins(&rig);
    assert_eq!(pins.len(), 1);
    assert_eq!((pins[0].from, pins[0].chunks.len()), (old[0], 3));
    assert!(pins[0].manifests.is_empty());
    rig.sessions.end_idle().await;
    let open = rig.metadata.open_sessions();
    assert!(!open.contains(&old[0]), "the old session has ended");
    assert!(open.iter().all(|session| *session > old[0]));
}

#[tokio::test]
async fn a_long_read_of_pages_pins_their_manifest() {
    let rig = Rig::new(1, 0, 1).await;
    let object = paged(&rig, 7).await;
    let session = rig.sessions.enter().await.unwrap();
    let domain = DomainId(rig.bucket.domain);
    let length = object.length;
    let mut reader = Reader::new(&rig.path, session, domain, &object, 0..length);
    rig.clock.advance(HOUR);
    while reader.next().await.unwrap().is_some() {}
    let pins = pins(&rig);
    assert_eq!(pins.len(), 1);
    let Some(Place::Pages(pages)) = &object.place else {
        panic!("not paged");
    };
    assert_eq!(pins[0].manifests, std::slice::from_ref(&pages.manifest));
    assert!(pins[0].chunks.is_empty());
}

#[tokio::test]
async fn a_long_read_that_cannot_move_stays_and_tries_again() {
    let rig = Rig::new(1, 0, 1).await;
    let body = pattern(8 << 20);
    rig.put("key", Script::new(body.clone())).await.unwrap();
    let mut reader = rig.reader("key", 0..body.len() as u64).await;
    let old = rig.metadata.open_sessions()[0];
    rig.clock.advance(HOUR);
    rig.metadata.set_down(true);
    let passing = rig.let_time_pass();
    reader.leave_session().await;
    passing.abort();
    rig.metadata.set_down(false);
    assert!(pins(&rig).is_empty());
    assert_eq!(reader.session.id(), old, "still held by its own session");
    rig.clock
        .advance(Duration::from_secs(2 * limits::SESSION_SECS));
    assert!(reader.next().await.unwrap().is_some());
    assert_eq!(pins(&rig).len(), 1);
    assert!(reader.session.id() > old);
}
