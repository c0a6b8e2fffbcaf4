//! A server says what it survives and which of its directories are missing.

use cairn_tests::objects::Objects;
use cairn_tests::patience::HANG_LIMIT;
use cairn_tests::server::Site;
use cairn_tests::tools::must_run;

#[test]
fn a_server_names_its_missing_directories() {
    let mut site = Site::new(4);
    let server = site.start();
    let whole = "2+2: survives the loss of any 2 of 4 directories";
    server.wait_for_status("nothing is missing", |said| {
        said.contains(whole) && !said.contains("missing:")
    });
    server.stop();

    let missing = site.directories.pop().expect("the directory exists");
    let missing = missing.canonicalize().expect("the directory exists");
    let server = site.start();
    let warning = format!("WARNING: missing: {}.", missing.display());
    server.wait_for_status("the directory is named", |said| {
        said.contains(whole) && said.contains(&warning)
    });
    let status = server.status_command(&[]).output().unwrap();
    let screen = String::from_utf8_lossy(&status.stdout);
    assert_eq!(status.status.code(), Some(1), "{screen}");
    assert!(screen.contains(missing.to_str().unwrap()), "{screen}");
    let advised = screen
        .lines()
        .find_map(|line| line.trim().strip_prefix("cairn admin disk lost "))
        .expect(&screen);
    let cluster = must_run(&mut server.admin(&["disk", "lost", advised]));
    assert_eq!(cluster.matches("\tlost\t").count(), 1, "{cluster}");
    server.stop();
    let printed = site.printed();
    assert!(
        printed.contains("data: survives the loss of any 2 of 4 directories")
            && printed.contains(&warning),
        "{printed}"
    );
}

#[test]
fn a_directory_that_is_mounted_after_the_start_is_named_and_then_taken_in() {
    let site = Site::new(4);
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &[300_000]);
    server.stop();
    let (last, away) = (&site.directories[3], site.home().join("away"));
    std::fs::rename(last, &away).unwrap();

    let server = site.start();
    let name = last.canonicalize().unwrap().display().to_string();
    server.wait_for_status("the directory is named", |said| {
        let is_its_disk = |line: &str| line.contains("\tfailed\t") && line.contains(&name);
        said.contains(&format!("shard disk {name}: ")) && said.lines().any(is_its_disk)
    });
    std::fs::rename(&away, last).unwrap();
    server.wait_for_status("the directory is in use", |said| {
        said.matches("\tready\t").count() == 4 && !said.contains("shard disk")
    });
    objects.write(&server.client, &[300_000]);
    objects.must_be_there(&server.client, HANG_LIMIT, "with all directories");
    server.stop();
}
