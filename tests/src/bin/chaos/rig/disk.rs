//! A disk: ext4 on a loop device, whose sparse image is in memory.

use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::fs::{Advice, FallocateFlags, fadvise, fallocate};
use rustix::process::Signal;

use super::forwarder::Forwarder;
use super::output;
use crate::plan::{DiskRole, Mount};

/// Well above the 512 MiB that a server always keeps free.
const SIZE: u64 = 4 << 30;
/// A slow disk stands still for the first time, and then works for the second.
const SLOW_PAUSE: Duration = Duration::from_secs(4);
const SLOW_WORK: Duration = Duration::from_millis(20);
const FILLER: &str = "another-program";

#[derive(Debug, Clone)]
pub(crate) struct Disk {
    /// The data directory.
    pub(crate) directory: String,
    /// The mount point of ext4. Without a forwarder, it is the data directory.
    ext4: String,
    image: String,
    forwarder: Arc<Mutex<Option<Forwarder>>>,
}

/// Keeps a disk slow.
#[derive(Debug)]
pub(crate) struct Brake {
    release: mpsc::Sender<()>,
    thread: JoinHandle<Result<(), String>>,
}

impl Brake {
    pub(crate) fn release(self) -> Result<(), String> {
        drop(self.release);
        self.thread.join().map_err(|_| "the brake has panicked")?
    }
}

fn run(program: &str, words: &[&str]) -> Result<(), String> {
    output(Command::new(program).args(words)).map(drop)
}

impl Disk {
    /// Creates an empty file system, and mounts it.
    pub(crate) fn new(directory: String, mount: Mount) -> Result<Self, String> {
        let disk = Self {
            ext4: match mount {
                Mount::Direct => directory.clone(),
                Mount::Forwarded => format!("{directory}.ext4"),
            },
            image: format!("{directory}.img"),
            forwarder: Arc::default(),
            directory,
        };
        disk.format()?;
        Ok(disk)
    }

    fn format(&self) -> Result<(), String> {
        std::fs::create_dir_all(&self.ext4).map_err(|why| self.error(&why))?;
        let image = File::create(&self.image).and_then(|image| image.set_len(SIZE));
        image.map_err(|why| self.error(&why))?;
        let small = ["-q", "-m", "0", "-N", "4096", "-J", "size=4", &self.image];
        run("mkfs.ext4", &small)?;
        self.mount()
    }

    fn forwarder(&self) -> MutexGuard<'_, Option<Forwarder>> {
        self.forwarder.lock().expect("no thread has panicked")
    }

    fn error(&self, why: &dyn std::fmt::Display) -> String {
        format!("{}: {why}", self.directory)
    }

    fn mount(&self) -> Result<(), String> {
        let options = "loop,discard,errors=remount-ro";
        run("mount", &["-o", options, &self.image, &self.ext4])?;
        if self.ext4 != self.directory {
            *self.forwarder() = Some(Forwarder::mount(&self.ext4, &self.directory)?);
        }
        Ok(())
    }

    fn unmount(&self) -> Result<(), String> {
        if let Some(forwarder) = self.forwarder().take() {
            forwarder.unmount()?;
        }
        run("umount", &[&self.ext4])
    }

    /// Runs `meanwhile` while the file system is not mounted. No server may use the disk.
    fn unmounted(&self, meanwhile: impl FnOnce() -> Result<(), String>) -> Result<(), String> {
        self.unmount()?;
        meanwhile()?;
        self.mount()
    }

    fn device(&self) -> Result<String, String> {
        // A bare path would also match the source of the forwarder's mount.
        let words = ["-no", "SOURCE", "--mountpoint", &self.ext4];
        let found = output(Command::new("findmnt").args(words))?;
        let device = found.trim().strip_prefix("/dev/");
        let device = device.filter(|name| name.starts_with("loop"));
        let device = device.ok_or_else(|| self.error(&"it is not on a loop device"))?;
        Ok(device.to_owned())
    }

    /// What the server keeps on the disk.
    pub(crate) fn role(&self) -> DiskRole {
        let metadata = Path::new(&self.ext4).join("metadata");
        let mut entries = metadata.read_dir().into_iter().flatten().flatten();
        if entries.any(|entry| entry.file_name().to_string_lossy().starts_with("gen-")) {
            DiskRole::Metadata
        } else if metadata.join("journal").exists() {
            DiskRole::MetadataCopy
        } else {
            DiskRole::ShardsOnly
        }
    }

    /// Takes every free block, as another program would.
    pub(crate) fn fill(&self) -> Result<(), String> {
        let filler = File::create(Path::new(&self.ext4).join(FILLER));
        let filler = filler.map_err(|why| self.error(&why))?;
        match fallocate(&filler, FallocateFlags::empty(), 0, SIZE) {
            // ext4 keeps the blocks that it has found.
            Err(rustix::io::Errno::NOSPC) => Ok(()),
            other => Err(self.error(&format!("it did not fill up: {other:?}"))),
        }
    }

    pub(crate) fn free(&self) -> Result<(), String> {
        let filler = Path::new(&self.ext4).join(FILLER);
        std::fs::remove_file(filler).map_err(|why| self.error(&why))
    }

    /// Makes all writes wait. A process with such a write cannot even be killed until the disk is thawed.
    pub(crate) fn freeze(&self) -> Result<(), String> {
        run("fsfreeze", &["--freeze", &self.ext4])
    }

    pub(crate) fn thaw(&self) -> Result<(), String> {
        run("fsfreeze", &["--unfreeze", &self.ext4])
    }

    /// Makes all calls wait, including reads. Only a forwarded disk can do that.
    pub(crate) fn disconnect(&self) -> Result<(), String> {
        self.signal_forwarder(Signal::STOP)
    }

    pub(crate) fn reconnect(&self) -> Result<(), String> {
        self.signal_forwarder(Signal::CONT)
    }

    fn signal_forwarder(&self, signal: Signal) -> Result<(), String> {
        match &*self.forwarder() {
            Some(forwarder) => forwarder.signal(signal),
            None => Err(self.error(&"it is not forwarded")),
        }
    }

    /// Makes writes take seconds.
    pub(crate) fn brake(&self) -> Brake {
        let (disk, (release, released)) = (self.clone(), mpsc::channel());
        let thread = std::thread::spawn(move || {
            loop {
                disk.freeze()?;
                let waited = released.recv_timeout(SLOW_PAUSE);
                disk.thaw()?;
                if waited != Err(RecvTimeoutError::Timeout) {
                    return Ok(());
                }
                std::thread::sleep(SLOW_WORK);
            }
        });
        Brake { release, thread }
    }

    /// Lets ext4 find an error, after which it is read-only until it is mounted again.
    pub(crate) fn turn_read_only(&self) -> Result<(), String> {
        let trigger = format!("/sys/fs/ext4/{}/trigger_fs_error", self.device()?);
        super::write(Path::new(&trigger), "a chaos run")
    }

    /// Changes an option of the mounted file system, such as `ro`.
    pub(crate) fn set_option(&self, option: &str) -> Result<(), String> {
        let options = format!("remount,{option}");
        run("mount", &["-o", &options, &self.ext4])
    }

    pub(crate) fn mount_again(&self) -> Result<(), String> {
        self.unmounted(|| Ok(()))
    }

    /// Destroys the contents. Every later access to the device fails.
    pub(crate) fn destroy(&self) -> Result<(), String> {
        let device = format!("/dev/{}", self.device()?);
        File::options()
            .write(true)
            .open(&self.image)
            .and_then(|image| image.set_len(0))
            .map_err(|why| self.error(&why))?;
        run("losetup", &["--set-capacity", &device])?;
        forget_cached(Path::new(&self.ext4));
        Ok(())
    }

    /// Unmounts the disk and deletes its image.
    pub(crate) fn discard(&self) -> Result<(), String> {
        self.unmount()?;
        std::fs::remove_file(&self.image).map_err(|why| self.error(&why))
    }

    pub(crate) fn wipe(&self) -> Result<(), String> {
        self.discard()?;
        self.format()
    }

    /// Puts an empty disk in its place, and marks it as new.
    pub(crate) fn replace(&self) -> Result<(), String> {
        self.wipe()?;
        super::write(&Path::new(&self.ext4).join("cairn-new-disk"), "")
    }

    pub(crate) fn take_snapshot(&self) -> Result<(), String> {
        let snapshot = format!("{}.old", self.image);
        self.unmounted(|| run("cp", &["--sparse=always", &self.image, &snapshot]))
    }

    pub(crate) fn roll_back(&self) -> Result<(), String> {
        self.unmounted(|| run("mv", &[&format!("{}.old", self.image), &self.image]))
    }

    /// Mounts each of two disks in the place of the other.
    pub(crate) fn exchange(&self, other: &Self) -> Result<(), String> {
        let spare = format!("{}.spare", self.image);
        let swap = || {
            run("mv", &[&self.image, &spare])?;
            run("mv", &[&other.image, &self.image])?;
            run("mv", &[&spare, &other.image])
        };
        self.unmounted(|| other.unmounted(swap))
    }
}

/// Drops the files below a folder from the page cache, which would go on serving the reads of a dead disk.
fn forget_cached(path: &Path) {
    if let Ok(entries) = path.read_dir() {
        entries
            .flatten()
            .for_each(|entry| forget_cached(&entry.path()));
    } else if let Ok(file) = File::open(path) {
        let _ = fadvise(&file, 0, None, Advice::DontNeed);
    }
}
