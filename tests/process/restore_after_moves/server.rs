//! A server coded 2+1 grows from three to seven directories, so that most chunks have two shards in slots that move.

use std::path::PathBuf;

use cairn_api::status::ProblemKind;
use cairn_compat_suite::Client;
use cairn_tests::content::Piece;
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site};
use cairn_tests::small_disk::SmallDisk;
use cairn_tests::{s3, skip};

use super::{admin, await_rest, await_thaw, disk_ids, fill, restore};
use crate::advice::Operator;

const OLD: usize = 3;
const ALL: usize = 7;

pub(super) fn backup_of(site: &Site) -> String {
    site.home().join("backup").display().to_string()
}

/// Writes objects to the old directories, makes a backup, and lets the store grow to all directories of the site.
fn grow(site: &mut Site, write: impl FnOnce(&Client) -> Objects) -> (Objects, Server<'_>) {
    let later = site.directories.split_off(OLD);
    let server = site.start();
    let objects = write(&server.client);
    admin(&server.client, &["backup", &backup_of(site)]);
    server.stop();
    site.directories.extend(later);
    let server = site.launch();
    await_rest(&server.client, ALL);
    (objects, server)
}

pub(super) fn restore_backup(site: &Site) {
    let first = site.directories.first().expect("there are directories");
    restore(&["--backup", &backup_of(site)], first);
}

/// Compares the objects at once, and again when the store is at rest.
fn must_recover(site: &Site, server: Server<'_>, objects: &Objects) {
    objects.must_be_there(&server.client, HANG_LIMIT, "after the restore");
    await_thaw(&server.client);
    server.stop();
    let server = site.launch();
    await_rest(&server.client, site.directories.len());
    objects.must_be_there(&server.client, HANG_LIMIT, "after the repair");
    server.stop();
}

#[test]
fn a_server_finds_the_shards_in_later_directories_although_an_old_one_was_removed() {
    let mut site = Site::new(ALL);
    let (objects, server) = grow(&mut site, fill);
    let ids = disk_ids(&server.client);
    let removed = ids.get(1).expect("there is a second disk");
    admin(&server.client, &["disk", "leave", removed]);
    server.stop();
    let server = site.launch();
    await_rest(&server.client, ALL - 1);
    let operator = Operator::of(&server);
    operator.follows(&operator.sees(ProblemKind::DiskDrained));
    operator.sees_the_end_of(ProblemKind::DiskDrained);
    server.stop();
    site.directories.remove(1);

    restore_backup(&site);
    let server = site.launch();
    admin(&server.client, &["disk", "lost", removed]);
    must_recover(&site, server, &objects);
}

#[test]
#[ignore = "long: a_server_finds_the_shards_in_later_directories_although_an_old_one_was_removed covers the search"]
fn directories_that_are_named_after_the_end_of_the_freeze_bring_their_shards_back() {
    let mut site = Site::new(ALL);
    let (objects, server) = grow(&mut site, fill);
    server.stop();

    let later = site.directories.split_off(OLD);
    restore_backup(&site);
    let server = site.start();
    await_thaw(&server.client);
    let readable = objects.still_readable(&server.client);
    assert!(readable < 50, "the old disks still have {readable} objects");
    server.stop();

    site.directories.extend(later);
    must_recover(&site, site.launch(), &objects);
}

/// Writes other objects until one is refused for lack of room.
fn fill_up(client: &Client) {
    s3::make_bucket(client, "later");
    let is_taken = |seed: &u64| {
        let piece = Piece {
            seed: *seed,
            length: 2 << 20,
        };
        let put = s3::put(&format!("later/{seed}"), piece.bytes());
        eventually("an object is taken or refused", HANG_LIMIT, || match client
            .send(&put)
            .map(|response| response.status)
        {
            Ok(200) => Ok(true),
            Ok(507) => Ok(false),
            other => Err(format!("{other:?}")),
        })
    };
    assert!((1 << 20..).take_while(is_taken).count() > 0);
}

#[test]
#[ignore = "long: writes and moves 2 GiB"]
fn objects_are_read_from_later_disks_if_the_old_ones_have_no_room_for_their_shards() {
    let mut site = Site::new(ALL);
    let mount = |directory: &PathBuf| SmallDisk::mount(&directory.join("small"), 410);
    let disks: Result<Vec<SmallDisk>, String> = site.directories.iter().map(mount).collect();
    let Ok(disks) = disks.inspect_err(|why| skip::machine(why)) else {
        return;
    };
    site.directories = disks.iter().map(|disk| disk.path().to_owned()).collect();
    let (objects, server) = grow(&mut site, |client| {
        let mut objects = Objects::new(client, "kept");
        objects.write(client, &[2 << 20; 180]);
        objects
    });
    fill_up(&server.client);
    server.stop();

    restore_backup(&site);
    let server = site.launch();
    objects.must_be_there(&server.client, HANG_LIMIT, "after the restore");
    await_thaw(&server.client);
    objects.must_be_there(&server.client, HANG_LIMIT, "after the freeze");
    server.stop();
}
