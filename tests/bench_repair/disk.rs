//! A simulated disk that takes time. It carries out one operation at a time, in the order of arrival, and has no cache.
//! Only the reads, writes and syncs of segments take time.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_storage_node::DiskTiming;
use cairn_world::sim::SimDisk;
use cairn_world::{
    Access, AlignedBuf, Capabilities, Clock as _, Disk, DiskFile, DiskLock, OpenMode, Space, lock,
};
use futures_util::future::BoxFuture;

use crate::clock::FineClock;

/// The time of a seek, and of a sync.
pub(crate) const SEEK: Duration = Duration::from_millis(8);
const BYTES_PER_SECOND: f64 = 200e6;
/// The time of a write with [`Speed::TenWrites`].
const SLOW_WRITE: Duration = Duration::from_millis(100);
const PAGE: usize = 4_096;

/// How long the operations of a disk take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Speed {
    /// Nothing takes time. This is for filling the disk.
    #[default]
    Unlimited,
    /// The disk does ten writes a second, and nothing else takes time.
    TenWrites,
    /// A hard disk. It seeks unless an operation begins where the last one ended.
    Seeking,
}

#[derive(Clone, Copy, Debug)]
enum Operation {
    Read { offset: u64, len: usize },
    Write { offset: u64, len: usize },
    Sync,
}

#[derive(Debug)]
struct FileOperation {
    file: String,
    operation: Operation,
}

#[derive(Debug, Default)]
struct Head {
    speed: Speed,
    /// The operations that have not been given their time yet.
    untimed: Vec<FileOperation>,
    /// When the operations that have arrived will be done.
    free_at: Duration,
    /// The file and the offset at which the last of them ends.
    file: String,
    offset: u64,
    /// The reads that have taken time.
    reads: u64,
}

impl Head {
    /// Moves the head for an operation on `file`, and returns how long the operation takes.
    fn carry_out(&mut self, file: &str, operation: Operation) -> Duration {
        match (self.speed, operation) {
            (Speed::TenWrites, Operation::Write { .. }) => SLOW_WRITE,
            (Speed::Unlimited | Speed::TenWrites, _) => Duration::ZERO,
            (Speed::Seeking, Operation::Sync) => {
                self.file.clear();
                SEEK
            }
            (
                Speed::Seeking,
                Operation::Read { offset, len } | Operation::Write { offset, len },
            ) => {
                // Aligned reads of adjacent bytes overlap by a page.
                let continues = self.file == file && self.offset.abs_diff(offset) <= PAGE as u64;
                file.clone_into(&mut self.file);
                self.offset = offset + len as u64;
                let transfer = Duration::from_secs_f64(len as f64 / BYTES_PER_SECOND);
                if continues { transfer } else { SEEK + transfer }
            }
        }
    }
}

/// A disk in memory whose operations take as long as its [`Speed`] says. Clones share the same disk.
#[derive(Clone, Debug)]
pub(crate) struct TimedDisk {
    content: SimDisk,
    head: Arc<Mutex<Head>>,
    clock: Arc<FineClock>,
}

impl TimedDisk {
    pub(crate) fn new(seed: u64, clock: &Arc<FineClock>) -> Self {
        Self {
            content: SimDisk::new(seed),
            head: Arc::default(),
            clock: Arc::clone(clock),
        }
    }

    pub(crate) fn set_speed(&self, speed: Speed) {
        lock(&self.head).speed = speed;
    }

    pub(crate) fn reads(&self) -> u64 {
        lock(&self.head).reads
    }

    /// Notes an operation. Its caller waits for it afterwards, in [`DiskTiming::elapse`].
    fn note(&self, file: &str, operation: Operation) {
        let mut head = lock(&self.head);
        if head.speed != Speed::Unlimited {
            let file = file.to_owned();
            head.untimed.push(FileOperation { file, operation });
        }
    }

    /// Puts an operation into the queue of the disk, and waits until it is done.
    async fn wait_for(&self, FileOperation { file, operation }: FileOperation) {
        let now = self.clock.monotonic();
        let done_at = {
            let mut head = lock(&self.head);
            let takes = head.carry_out(&file, operation);
            if takes.is_zero() {
                return;
            }
            head.reads += u64::from(matches!(operation, Operation::Read { .. }));
            head.free_at = head.free_at.max(now) + takes;
            head.free_at
        };
        self.clock.sleep(done_at - now).await;
    }
}

impl DiskTiming for TimedDisk {
    /// The operations of one caller follow each other, so those of other callers can come between them.
    fn elapse(&self) -> BoxFuture<'static, ()> {
        let operations = std::mem::take(&mut lock(&self.head).untimed);
        let disk = self.clone();
        Box::pin(async move {
            for operation in operations {
                disk.wait_for(operation).await;
            }
        })
    }
}

impl Disk for TimedDisk {
    fn open(&self, name: &str, mode: OpenMode, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        let content = self.content.open(name, mode, access)?;
        if !name.starts_with("segments/") {
            return Ok(content);
        }
        Ok(Arc::new(Segment {
            content,
            name: name.to_owned(),
            disk: self.clone(),
        }))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.content.list(dir)
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        self.content.create_dir(dir)
    }

    fn overwrite_in_place(&self, dir: &str) -> io::Result<()> {
        self.content.overwrite_in_place(dir)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.content.remove(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.content.rename(from, to)
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.content.sync_dir(dir)
    }

    fn space(&self) -> io::Result<Space> {
        self.content.space()
    }

    fn capabilities(&self) -> Capabilities {
        self.content.capabilities()
    }

    fn lock(&self, name: &str) -> io::Result<Box<dyn DiskLock>> {
        self.content.lock(name)
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        self.content.path(name)
    }
}

#[derive(Debug)]
struct Segment {
    content: Arc<dyn DiskFile>,
    name: String,
    disk: TimedDisk,
}

impl DiskFile for Segment {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let len = buf.len();
        let read = Operation::Read { offset, len };
        self.disk.note(&self.name, read);
        self.content.read_at(buf, offset)
    }

    /// Stores only the pages that change. The objects are mostly zeros, so they take little memory.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let len = bytes.len();
        let write = Operation::Write { offset, len };
        self.disk.note(&self.name, write);
        let mut former = AlignedBuf::zeroed(len);
        if self.content.read_at(former.as_mut_slice(), offset)? < len {
            return self.content.write_at(bytes, offset);
        }
        let pages = bytes.chunks(PAGE).zip(former.as_slice().chunks(PAGE));
        for (at, (new, old)) in (offset..).step_by(PAGE).zip(pages) {
            if new != old {
                self.content.write_at(new, at)?;
            }
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.note(&self.name, Operation::Sync);
        self.content.sync()
    }

    fn len(&self) -> io::Result<u64> {
        self.content.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.content.set_len(len)
    }

    fn allocate(&self, offset: u64, len: u64) -> io::Result<()> {
        self.content.allocate(offset, len)
    }

    fn punch(&self, offset: u64, len: u64) -> io::Result<()> {
        self.content.punch(offset, len)
    }
}
