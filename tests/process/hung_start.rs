//! A disk that begins to hang during a start does not block that start.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_tests::objects::Objects;
use cairn_tests::patience::HANG_LIMIT;
use cairn_tests::server::Site;
use cairn_tests::skip;
use cairn_tests::tools::must_run;

const LENGTHS: [usize; 2] = [100, 3_000];

fn succeeds(program: &str, options: &[&str], paths: &[&Path]) -> bool {
    let output = Command::new(program).args(options).args(paths).output();
    output.is_ok_and(|output| output.status.success())
}

/// A mounted ext4 image. Unlike a tmpfs, it can be frozen.
struct LoopDisk(PathBuf);

impl LoopDisk {
    fn mount(point: &Path) -> Option<Self> {
        let image = point.with_extension("image");
        std::fs::create_dir_all(point).ok()?;
        File::create(&image).ok()?.set_len(2 << 30).ok()?;
        let is_mounted = succeeds("mkfs.ext4", &["-q"], &[&image])
            && succeeds("mount", &["-o", "loop"], &[&image, point]);
        is_mounted.then(|| Self(point.to_owned()))
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        succeeds("umount", &["--lazy"], &[&self.0]);
    }
}

/// Thaws a disk when it is dropped. A process that waits for a frozen disk cannot be killed.
struct Frozen<'a>(&'a LoopDisk);

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        succeeds("fsfreeze", &["--unfreeze"], &[&self.0.0]);
    }
}

#[test]
#[ignore = "long: waits 23 s for the disk; a_start_goes_on_without_a_directory_that_begins_to_hang covers the rule"]
fn a_disk_that_freezes_before_the_metadata_opens_is_left_out() {
    let mut site = Site::new(3);
    let Some(disk) = LoopDisk::mount(&site.directories[0]) else {
        return skip::machine("cannot mount an ext4 image");
    };
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &LENGTHS);
    server.stop();

    // The start reads its bootstrap file after it has probed the directories.
    let pipe = site.home().join("bootstrap.toml");
    must_run(Command::new("mkfifo").arg(&pipe));
    site.add_arguments(&["--bootstrap", &pipe.display().to_string()]);
    let mut server = site.launch();
    let holds_the_start = File::options().write(true).open(&pipe).unwrap();
    let _frozen = Frozen(&disk);
    must_run(Command::new("fsfreeze").arg("--freeze").arg(&disk.0));
    drop(holds_the_start);

    server.wait_ready();
    site.wait_for_output("going on without this directory");
    objects.write(&server.client, &LENGTHS);
    objects.must_be_there(&server.client, HANG_LIMIT, "without the frozen disk");
}

#[test]
#[ignore = "long: waits 21 s for the disk"]
fn a_disk_that_freezes_while_its_index_opens_is_left_out() {
    let site = Site::new(6);
    let Some(disk) = LoopDisk::mount(&site.directories[5]) else {
        return skip::machine("cannot mount an ext4 image");
    };
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &[100, 200_000]);
    server.stop();

    // Reads of a frozen file system go on, so a pipe makes this read hang.
    let pipe = disk.0.join("index/checkpoint");
    std::fs::remove_file(&pipe).unwrap();
    must_run(Command::new("mkfifo").arg(&pipe));
    let mut server = site.launch();
    let _holds_the_index = File::options().write(true).open(&pipe).unwrap();
    let _frozen = Frozen(&disk);
    must_run(Command::new("fsfreeze").arg("--freeze").arg(&disk.0));

    server.wait_ready();
    site.wait_for_output("going on without this directory");
    objects.must_be_there(&server.client, HANG_LIMIT, "without the frozen disk");
}
