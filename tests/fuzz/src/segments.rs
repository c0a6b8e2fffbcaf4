//! The segments of a storage node: recovery without an index, reads, scrubbing, compaction and the offline reader.
//!
//! Each piece of the input is the number of a unit, and an item for that unit. Headers of segments and units of tombstones
//! lack their trailing zeros and their checksum. A record has no cells, because those are made to fit its header:
//!
//! ```text
//!   header 68 | sequence 8 | chunk 40 | bytes that are XORed into the trailer before its checksum is computed
//! ```

use std::ops::ControlFlow;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use cairn_model::{ChunkId, Coding, DiskId, DomainId, Incarnation, NodeId, SessionId, Sha256};
use cairn_rpc::{
    ReadHint, ShardCells, ShardDelete, ShardError, ShardFound, ShardHeader, ShardRead,
    ShardService as _, ShardTrailer,
};
use cairn_storage_node::{
    DiskSource, OfflineDisk, OfflineShards, Progress, ScanScope, Settings, StorageNode,
};
use cairn_store::MemoryStore;
use cairn_world::sim::{SimDisk, SimEntropy};
use cairn_world::{Access, Disk, Entropy, OpenMode};
use futures_util::FutureExt as _;

use crate::Verdict;
use crate::input::{crc32c, field, joined, part, pieces, put, without_trailing_zeros};

const UNIT: usize = 4_096;
const UNITS: usize = 32;
const HEADER_LEN: usize = 68;
/// The sequence and the chunk in a trailer.
const NAMES: std::ops::Range<usize> = 24..72;
/// The byte of which all cells consist.
const CONTENT: u8 = 0x5a;
/// Longer records are written without their cells and trailer.
const SHARD_LEN_MAX: u64 = 16 * UNIT as u64;
/// The counter of the shard that is written after the recovery.
const NEW_SHARD: u64 = 0x6e_6577;

/// The files of a disk with three shards, of which one is deleted.
struct Original {
    identity: Vec<u8>,
    segments: Vec<(String, Vec<u8>)>,
}

static ORIGINAL: LazyLock<Original> = LazyLock::new(|| {
    let disk = empty_disk();
    let (node, id) = open(&disk).expect("an empty disk opens");
    for (counter, chunk_len) in [(1, 100), (2, 20_000), (3, 0), (4, 5_000)] {
        write(&node, id, counter, chunk_len).expect("a shard can be written");
    }
    let ShardFound {
        chunk, incarnation, ..
    } = shard(4);
    let deletes = [ShardDelete { chunk, incarnation }];
    inline(node.delete(id, 1, &deletes)).expect("a shard can be deleted");
    node.close().expect("a node can be closed");
    let content = |name: &str| {
        let file = disk.open(name, OpenMode::Existing, Access::Buffered);
        let length = file.and_then(|file| file.len()).expect("a file");
        disk.peek(name, 0, length).expect("a file")
    };
    let names = disk.list("segments").expect("the folder of the segments");
    let names = names.iter().map(|name| format!("segments/{name}"));
    Original {
        identity: content("identity"),
        segments: names.map(|name| (name.clone(), content(&name))).collect(),
    }
});

fn inline<T>(call: impl Future<Output = T>) -> T {
    call.now_or_never().expect("an inline call ends at once")
}

fn empty_disk() -> SimDisk {
    let disk = SimDisk::new(1);
    disk.set_capacity(64 << 20);
    disk
}

/// Opens a node without an index.
fn open(disk: &SimDisk) -> Option<(StorageNode, DiskId)> {
    let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(disk.operations()));
    let source = DiskSource {
        disk: Arc::new(disk.clone()),
        index: Box::new(MemoryStore::new()),
    };
    let settings = Settings::inline((UNITS * UNIT) as u64);
    let node = StorageNode::open([9; 16], NodeId(5), vec![source], &settings, &entropy).ok()?;
    let id = *node.disk_ids().first()?;
    Some((node, id))
}

fn shard(counter: u64) -> ShardFound {
    ShardFound {
        chunk: ChunkId {
            domain: DomainId(3),
            sha256: Sha256([counter as u8; 32]),
        },
        incarnation: Incarnation {
            group: 1,
            generation: 1,
            session: SessionId(7),
            counter,
        },
        shard: 1,
    }
}

/// Returns the cells of a shard, and the cell table of its chunk.
fn cells(coding: Coding, chunk_len: u64) -> (Vec<Bytes>, Vec<u32>) {
    let cell = |stripe| Bytes::from(vec![CONTENT; coding.cell_len(chunk_len, stripe) as usize]);
    let cells: Vec<Bytes> = (0..coding.stripes(chunk_len)).map(cell).collect();
    let sums = cells.iter().map(|cell| crc32c(&[cell]));
    let table = sums.flat_map(|sum| vec![sum; coding.data()]).collect();
    (cells, table)
}

fn write(node: &StorageNode, disk: DiskId, counter: u64, chunk_len: u64) -> Result<(), ShardError> {
    let coding = Coding::from_parts(2, 1, 4_096, Coding::LAYOUT).expect("a coding");
    let (name, (cells, table)) = (shard(counter), cells(coding, chunk_len));
    let mut upload = inline(node.prepare(ShardHeader {
        disk,
        epoch: 1,
        incarnation: name.incarnation,
        shard: name.shard,
        coding,
        chunk_len,
    }))?;
    inline(upload.write(&cells))?;
    let trailer = ShardTrailer {
        chunk: name.chunk,
        cell_table: table.into(),
    };
    inline(upload.finish(trailer)).map(drop)
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let mut items = Vec::new();
    for (first, (_, segment)) in (0..).step_by(UNITS).zip(&ORIGINAL.segments) {
        for (unit, bytes) in (first..).zip(segment.chunks(UNIT)) {
            let rest = part(segment, usize::from(unit - first) * UNIT..segment.len());
            if bytes.starts_with(b"CAIRNSHD") {
                let end = memchr::memmem::find(rest, b"CAIRNEND").expect("a trailer");
                let names = part(rest, end + NAMES.start..end + NAMES.end);
                items.push([&[unit], part(bytes, 0..HEADER_LEN), names].concat());
            } else if bytes.starts_with(b"CAIRN") {
                items.push([&[unit], without_trailing_zeros(part(bytes, 0..UNIT - 4))].concat());
            }
        }
    }
    vec![joined(&items)]
}

/// Completes a record as `docs/internals/formats/segment.md` says.
fn record(item: &[u8]) -> Vec<u8> {
    let mut header = part(item, 0..HEADER_LEN - 4).to_vec();
    header.extend(crc32c(&[&header]).to_be_bytes());
    let [shard, data, parity, layout] = field(item, 10);
    let (salt, incarnation) = (part(item, 16..32), part(item, 32..48));
    let chunk_len = u64::from_be_bytes(field(item, 48));
    let coding = Coding::from_parts(data, parity, u32::from_be_bytes(field(item, 56)), layout);
    let Some(coding) = coding
        .ok()
        .filter(|coding| chunk_len / coding.data() as u64 <= SHARD_LEN_MAX)
    else {
        return header;
    };
    let (cells, table) = cells(coding, chunk_len);
    let (mut record, mut checks) = (header.clone(), Vec::new());
    for (number, cell) in (0_u64..).zip(&cells) {
        let key = crc32c(&[salt, incarnation, &[shard], &number.to_be_bytes()]);
        let check = (crc32c(&[cell]) ^ key).to_be_bytes();
        record.extend([&cell[..], &check].concat());
        checks.extend(check);
    }
    let names: [u8; 48] = field(item, HEADER_LEN);
    let mut trailer = [b"CAIRNEND", salt, &names].concat();
    trailer.extend(coding.shard_len(chunk_len).to_be_bytes());
    let counts = [cells.len() as u32, table.len() as u32, crc32c(&[&checks])];
    trailer.extend(counts.iter().chain(&table).flat_map(|n| n.to_be_bytes()));
    let changes = part(item, HEADER_LEN + names.len()..item.len());
    let changed = trailer.iter_mut().skip(NAMES.end).zip(changes);
    changed.for_each(|(byte, change)| *byte ^= change);
    let sum = crc32c(&[&header, &trailer]).to_be_bytes();
    [&record[..], &trailer, &sum].concat()
}

fn disk_of(input: &[u8]) -> std::io::Result<SimDisk> {
    let units = UNITS * ORIGINAL.segments.len();
    let mut bytes = vec![0; units * UNIT];
    for (unit, item) in pieces(input).filter_map(<[u8]>::split_first) {
        let at = usize::from(*unit) % units * UNIT;
        if item.starts_with(b"CAIRNSHD") {
            put(&mut bytes, at, &record(item));
        } else {
            put(&mut bytes, at, item);
            let sum = crc32c(&[part(&bytes, at..at + UNIT - 4)]);
            put(&mut bytes, at + UNIT - 4, &sum.to_be_bytes());
        }
    }
    let disk = empty_disk();
    disk.create_dir("segments")?;
    let names = ORIGINAL.segments.iter().map(|(name, _)| name.as_str());
    let segments = names.zip(bytes.chunks(UNITS * UNIT));
    for (name, content) in segments.chain([("identity", &ORIGINAL.identity[..])]) {
        let file = disk.open(name, OpenMode::CreateNew, Access::Buffered)?;
        file.write_at(content, 0)?;
        file.sync()?;
    }
    Ok(disk)
}

fn read_of(disk: DiskId, shard: &ShardFound) -> ShardRead {
    ShardRead {
        disk,
        epoch: 1,
        chunk: shard.chunk,
        incarnation: shard.incarnation,
        shard: shard.shard,
        first_cell: 0,
        cells: u32::MAX,
        with_table: true,
        hint: ReadHint::default(),
    }
}

/// A read fails, or returns the right bytes.
fn is_intact(read: Result<ShardCells, ShardError>) -> bool {
    let is_right = |cell: &Bytes| **cell == *vec![CONTENT; cell.len()];
    read.inspect(|read| assert!(read.cells.iter().all(is_right), "wrong bytes"))
        .is_ok()
}

fn intact_shards(node: &StorageNode, disk: DiskId) -> Vec<ShardFound> {
    let mut shards = node.inventory(disk, None, 1_000).expect("an inventory");
    shards.retain(|shard| is_intact(inline(node.read(read_of(disk, shard)))));
    shards
}

pub(crate) fn check(input: &[u8]) -> Verdict {
    let disk = disk_of(input).expect("a simulated disk");
    let offline = OfflineDisk::open(Arc::new(disk.after_kill()), None).expect("a disk");
    let offline = OfflineShards::new(vec![offline], Arc::new(MemoryStore::new()));
    let scanned = offline.scan(0, ScanScope::All, &|_| ControlFlow::Continue(()));
    scanned.expect("any segment can be scanned");
    let Some((node, id)) = open(&disk) else {
        return Verdict::Refused;
    };
    let found = intact_shards(&node, id);
    for shard in &found {
        let is_found = is_intact(offline.read(&read_of(id, shard)));
        assert!(is_found, "the offline reader misses {shard:?}");
        // The cells do not have the hash that names their chunk.
        assert!(
            offline
                .successor(shard.chunk, self::shard(0).incarnation)
                .is_none()
        );
    }

    // No intact shard is lost by the background work and a restart, and neither is a new one.
    let is_written = write(&node, id, NEW_SHARD, 100).is_ok();
    node.verify_all(id).expect("a disk can be scrubbed");
    let mut steps = (0..200).map(|_| node.maintenance_step(id).expect("a step of maintenance"));
    assert!(steps.any(|progress| !matches!(progress, Progress::Worked(_))));
    node.close().expect("a node can be closed");
    drop(node);
    let (node, id) = open(&disk).expect("a disk opens again");
    let kept = intact_shards(&node, id);
    let new = is_written.then(|| shard(NEW_SHARD));
    for shard in found.iter().chain(&new) {
        assert!(kept.contains(shard), "{shard:?} is lost");
    }
    Verdict::accepted_if(is_written && !found.is_empty())
}
