//! With k+m erasure coding, m directories may lose or damage their shards, and all objects stay readable. With
//! more damage, reads fail but never return wrong bytes.

use std::path::Path;

use cairn_api::status::ProblemKind;
use cairn_compat_suite::{Call, Client, Signing};
use cairn_tests::content::{Content, Piece};
use cairn_tests::damage;
use cairn_tests::oracle::Observation;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::random::Random;
use cairn_tests::s3::{self, make_bucket, must_put};
use cairn_tests::server::Site;
use cairn_tests::tools::{must_fail, must_run};

use crate::advice::Operator;

/// Sizes of objects stored as copies, in one stripe, in many stripes and in two chunks.
const LENGTHS: [usize; 5] = [5_000, 65_536, 300_001, 3 << 20, 17 << 20];

#[derive(Debug, Clone, Copy)]
enum Damage {
    FlippedBits,
    LostFiles,
}

#[test]
fn two_directories_survive_flipped_bits_in_one() {
    survives(2, &[1], Damage::FlippedBits);
}

#[test]
#[ignore = "long: six_directories_survive_the_loss_of_two and two_directories_survive_flipped_bits_in_one check the rule"]
fn two_directories_survive_lost_files_of_the_other() {
    survives(2, &[0], Damage::LostFiles);
}

#[test]
#[ignore = "long: the scenarios with two and six directories check the rule"]
fn three_directories_survive_flipped_bits_in_one() {
    survives(3, &[2], Damage::FlippedBits);
}

#[test]
fn six_directories_survive_the_loss_of_two() {
    survives(6, &[0, 4], Damage::LostFiles);
}

#[test]
fn six_directories_survive_flipped_bits_in_two() {
    survives(6, &[1, 5], Damage::FlippedBits);
}

#[test]
fn more_loss_than_parity_is_an_error_and_never_wrong_bytes() {
    let site = written(2);
    for directory in &site.directories {
        harm(directory, Damage::FlippedBits);
    }
    let server = site.start();
    for (index, content) in contents().iter().enumerate() {
        match s3::observe(&server.client, &format!("shards/{index}")) {
            Err(why) => assert!(why.contains("DataLost"), "{why}"),
            Ok(seen) => panic!(
                "an object of {} bytes must not be readable: {seen:.100?}",
                content.length()
            ),
        }
    }
    eventually("/health names the loss", HANG_LIMIT, || {
        let call = Call::new("GET", "health").signing(Signing::None);
        let health = server
            .client
            .send(&call)
            .expect("the server answers")
            .text();
        if health.contains("some data is lost") {
            Ok(())
        } else {
            Err(health)
        }
    });
    for status in ["cluster", "repair"] {
        let shown = must_run(&mut server.admin(&[status]));
        assert!(shown.contains("`cairn admin lost`"), "{shown}");
    }
    let operator = Operator::of(&server);
    let problem = operator.sees_with(ProblemKind::Repair, "`cairn admin lost`");
    let listed = must_fail(&mut operator.command_in(&problem));
    for index in 0..LENGTHS.len() {
        let line = format!("shards\t{index}\tcurrent\tnull\n");
        assert!(listed.contains(&line), "{listed}");
    }
}

#[test]
#[ignore = "long: waits for garbage collection; more_loss_than_parity_is_an_error_and_never_wrong_bytes runs the advised command"]
fn the_alarm_about_lost_data_ends_when_the_listed_objects_are_deleted() {
    let site = written(1);
    harm(&site.directories[0], Damage::FlippedBits);
    let server = site.start();
    for index in 0..LENGTHS.len() {
        s3::observe(&server.client, &format!("shards/{index}")).unwrap_err();
    }
    let operator = Operator::of(&server);
    operator.sees_with(ProblemKind::Repair, "delete them");
    for index in 0..LENGTHS.len() {
        let delete = Call::new("DELETE", &format!("shards/{index}"));
        assert_eq!(s3::send_when_available(&server.client, &delete).status, 204);
    }
    operator.sees_the_end_of(ProblemKind::Repair);
}

#[test]
fn two_copies_that_are_damaged_in_different_stripes_are_not_lost() {
    let site = Site::new(2);
    let content = Content::Whole(Piece {
        seed: 7,
        length: 300_000,
    });
    let server = site.start();
    make_bucket(&server.client, "shards");
    must_put(&server.client, "shards/key", &content.bytes());
    server.stop();
    for (directory, block) in site.directories.iter().zip([8, 24]) {
        let segments = damage::segments(directory).into_iter();
        let mut blocks = segments.map(|file| (damage::blocks_with_data(&file), file));
        let (blocks, file) = blocks.find(|(blocks, _)| blocks.len() > block).unwrap();
        damage::flip_bit_in_block(&file, blocks[block], &mut Random::new(9));
    }
    let server = site.start();
    let got = server.client.send(&Call::new("GET", "shards/key")).unwrap();
    assert!(got.status == 200 && got.body == content.bytes());
    eventually("both copies are rebuilt", HANG_LIMIT, || {
        let shown = must_run(&mut server.admin(&["repair"]));
        assert!(!shown.contains("LOST"), "{shown}");
        let printed = site.printed();
        if printed.matches("rebuilding a shard").count() >= 2 && shown.contains("whole") {
            Ok(())
        } else {
            Err(shown)
        }
    });
}

/// The node looks for its open segments once a second. Until then a write can go into a removed file, and is lost like
/// the writes before it.
#[test]
fn removed_open_segments_get_no_more_writes_and_their_loss_is_named() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "shards");
    let keys = [("before", 1), ("meanwhile", 2), ("after", 3)];
    let put = |(key, byte): (&str, u8)| {
        must_put(&server.client, &format!("shards/{key}"), &[byte; 10_000]);
    };
    put(keys[0]);
    for file in damage::segments(&site.directories[0]) {
        std::fs::remove_file(file).unwrap();
    }
    put(keys[1]);
    site.wait_for_output("finding an open segment");
    put(keys[2]);
    server.kill_nine();

    let server = site.start();
    let mut lost = Vec::new();
    for (key, byte) in keys {
        let get = Call::new("GET", &format!("shards/{key}"));
        let got = s3::send_when_available(&server.client, &get);
        if got.status == 200 {
            assert!(got.body == [byte; 10_000], "{key}");
        } else {
            assert!(got.text().contains("DataLost"), "{key}: {}", got.text());
            lost.push(key);
        }
    }
    assert!(lost.contains(&"before") && !lost.contains(&"after"));
    eventually("the lost objects are listed", HANG_LIMIT, || {
        let listed = server.admin(&["lost"]).output().unwrap().stdout;
        let listed = String::from_utf8(listed).unwrap();
        let is_listed = |key| listed.contains(&format!("shards\t{key}\t"));
        let is_right = (keys.iter()).all(|(key, _)| is_listed(*key) == lost.contains(key));
        if is_right { Ok(()) } else { Err(listed) }
    });
}

#[test]
fn a_damaged_shard_index_is_rebuilt_from_the_segments() {
    let site = written(1);
    let directory = site.directories.first().expect("the directory exists");
    for round in 0..2 {
        let files = damage::index(directory);
        assert!(
            files.len() > 3,
            "there is no index in {}",
            directory.display()
        );
        for file in files {
            let mut bytes = std::fs::read(&file).expect("the index file is readable");
            if round == 0 {
                bytes.iter_mut().for_each(|byte| *byte ^= 0x5a);
            } else {
                bytes.truncate(bytes.len() / 2);
            }
            std::fs::write(&file, bytes).expect("the damaged file can be written");
        }
        let server = site.start();
        read_back(&server.client);
        server.kill_nine();
    }
}

fn survives(directories: usize, harmed: &[usize], damage: Damage) {
    let site = written(directories);
    for index in harmed {
        harm(
            site.directories.get(*index).expect("the directory exists"),
            damage,
        );
    }
    let server = site.start();
    read_back(&server.client);
    must_put(&server.client, "shards/after", b"writes go on");
    server.stop();
}

fn contents() -> Vec<Content> {
    let numbered = LENGTHS.iter().zip(100..);
    numbered
        .map(|(length, seed)| {
            Content::Whole(Piece {
                seed,
                length: *length,
            })
        })
        .collect()
}

/// Writes one object of each length and stops the server.
fn written(directories: usize) -> Site {
    let site = Site::new(directories);
    let server = site.start();
    make_bucket(&server.client, "shards");
    for (index, content) in contents().iter().enumerate() {
        must_put(&server.client, &format!("shards/{index}"), &content.bytes());
    }
    read_back(&server.client);
    server.stop();
    site
}

fn read_back(client: &Client) {
    for (index, content) in contents().iter().enumerate() {
        let seen = s3::observe(client, &format!("shards/{index}"));
        let expected = Observation::Present {
            bytes: content.bytes(),
            etag: content.etag(),
        };
        assert!(
            seen == Ok(expected),
            "object {index} of {} bytes has the wrong content",
            content.length()
        );
    }
}

fn harm(directory: &Path, damage: Damage) {
    let files = damage::segments(directory);
    assert!(
        !files.is_empty(),
        "there are no segments in {}",
        directory.display()
    );
    let mut random = Random::new(9);
    let mut harmed = 0;
    for file in files {
        harmed += damage::flip_bits(&file, &mut random);
        if matches!(damage, Damage::LostFiles) {
            std::fs::remove_file(&file).expect("the file can be deleted");
        }
    }
    assert!(
        harmed > 10,
        "there are only {harmed} blocks with data in {}",
        directory.display()
    );
}
