//! The process that creates the modelled disks of one store, serves them, and removes them when its standard input ends.
//!
//! It never opens a file on the disks and stays outside their mount namespace. Otherwise it could wait for itself, and not
//! even SIGKILL would end it. When the last process in the namespace has ended, the kernel unmounts the file systems and
//! frees the loop devices.

use std::fs::File;
use std::process::Command;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

use cairn_harness::scratch::output_of;

use super::fuse;
use super::model::Model;
use crate::console;
use crate::test::peers::running::HeldProcess;

/// The argument with which xtask starts itself as a keeper. The mount points follow.
pub(crate) const COMMAND: &str = "--as-disk-keeper";
/// Begins the first line of output. The ID of a process in the namespace and the loop devices follow.
pub(super) const READY: &str = "ready ";
/// The lines of input. The keeper answers each with the seeks of reads and of writes so far.
pub(super) const SLOW: &str = "slow";
pub(super) const FAST: &str = "fast";

const DISK_LEN: u64 = 16 << 30;
/// Settings of the loop devices. Servers recognise a hard disk by the first. Newer kernels raise the read-ahead of such a
/// device, so the second keeps the results of all kernels comparable.
const QUEUE_SETTINGS: [(&str, &str); 2] = [("rotational", "1"), ("read_ahead_kb", "128")];

/// Runs a keeper. Returns whether it could create the disks.
pub(crate) fn run(directories: &[&str]) -> bool {
    // A disk does not get slower when the processors are busy.
    let _ = rustix::process::setpriority_process(None, -10);
    let mut disks = Disks::default();
    match disks.create(directories) {
        Ok(description) => console::say(&format!("{READY}{description}")),
        Err(why) => {
            console::say(&why.replace('\n', " "));
            return false;
        }
    }
    for line in std::io::stdin().lines().map_while(Result::ok) {
        let (reads, writes) = disks.set_speed(&line);
        console::say(&format!("{reads} {writes}"));
    }
    true
}

/// Prepares a program that runs in the mount namespace of the process with this ID.
pub(super) fn command_in(namespace: &str, program: &str) -> Command {
    let mut command = Command::new("nsenter");
    command
        .arg(format!("--mount=/proc/{namespace}/ns/mnt"))
        .arg(program);
    command
}

/// All that has been created so far. It is removed when the value is dropped.
#[derive(Default)]
struct Disks {
    namespace: Option<HeldProcess>,
    images: Vec<String>,
    models: Vec<Arc<Mutex<Model>>>,
    servers: Vec<JoinHandle<std::io::Result<()>>>,
    /// Files in `/sys` with their former contents, because a loop device keeps its settings when it is freed.
    former_settings: Vec<(String, String)>,
}

impl Disks {
    fn create(&mut self, directories: &[&str]) -> Result<String, String> {
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "sh", "-c", "echo ready; cat"]);
        let holder = self.namespace.insert(HeldProcess::start(&mut unshare)?);
        if holder.first_line.is_empty() {
            return Err("there is no mount namespace".to_owned());
        }
        let namespace = holder.id().to_string();
        let mut devices = Vec::new();
        for directory in directories {
            let image = format!("{directory}.img");
            self.serve_image(&namespace, directory, &image)?;
            let mut mount = command_in(&namespace, "mount");
            output_of(mount.args(["-t", "ext4", "-o", "loop,noatime", &image, directory]))?;
            let mut find = command_in(&namespace, "findmnt");
            let source = output_of(find.args(["-no", "SOURCE", "--mountpoint", directory]))?;
            let device = source
                .strip_prefix("/dev/")
                .filter(|name| name.starts_with("loop"));
            let device = device.ok_or_else(|| format!("{directory} is on no loop device"))?;
            self.configure(device)?;
            devices.push(device.to_owned());
        }
        Ok(format!("{namespace} {}", devices.join(" ")))
    }

    /// Creates an image with an empty file system. In the namespace, the FUSE file covers the image.
    fn serve_image(&mut self, namespace: &str, directory: &str, image: &str) -> Result<(), String> {
        let told = |why: std::io::Error| format!("{image}: {why}");
        std::fs::create_dir_all(directory).map_err(told)?;
        let file = File::create_new(image).map_err(told)?;
        self.images.push(image.to_owned());
        file.set_len(DISK_LEN).map_err(told)?;
        // The kernel would otherwise initialise the inode tables during a measurement.
        let options = [
            "-q",
            "-m",
            "0",
            "-E",
            "lazy_itable_init=0,lazy_journal_init=1",
        ];
        output_of(Command::new("mkfs.ext4").args(options).arg(image))?;

        let device = File::options()
            .read(true)
            .write(true)
            .open("/dev/fuse")
            .map_err(told)?;
        let options = format!("fd=0,rootmode={:o},user_id=0,group_id=0", fuse::MODE);
        let mut mount = command_in(namespace, "mount");
        mount.args([
            "-i",
            "-c",
            "-t",
            "fuse",
            "-o",
            &options,
            "cairn-disk",
            image,
        ]);
        output_of(mount.stdin(device.try_clone().map_err(told)?))?;
        let model = Arc::<Mutex<Model>>::default();
        self.models.push(Arc::clone(&model));
        self.servers.push(std::thread::spawn(move || {
            fuse::serve(device, &file, &model)
        }));
        Ok(())
    }

    fn configure(&mut self, device: &str) -> Result<(), String> {
        let path = |name: &str| format!("/sys/block/{device}/queue/{name}");
        for (name, _) in QUEUE_SETTINGS {
            let former = std::fs::read_to_string(path(name))
                .map_err(|why| format!("{}: {why}", path(name)))?;
            self.former_settings.push((path(name), former));
        }
        for (name, value) in QUEUE_SETTINGS {
            std::fs::write(path(name), value).map_err(|why| format!("{}: {why}", path(name)))?;
        }
        Ok(())
    }

    /// Returns the seeks of reads and of writes.
    fn set_speed(&self, speed: &str) -> (u64, u64) {
        let (mut reads, mut writes) = (0, 0);
        for model in &self.models {
            let mut model = model.lock().unwrap_or_else(PoisonError::into_inner);
            model.is_slow = speed == SLOW;
            reads += model.read_seeks;
            writes += model.write_seeks;
        }
        (reads, writes)
    }
}

impl Drop for Disks {
    fn drop(&mut self) {
        self.set_speed(FAST);
        for (path, former) in &self.former_settings {
            let _ = std::fs::write(path, former);
        }
        drop(self.namespace.take());
        for server in self.servers.drain(..) {
            let _ = server.join();
        }
        for image in &self.images {
            let _ = std::fs::remove_file(image);
        }
    }
}
