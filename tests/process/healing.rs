//! Starts in unusual situations that must cause no outage.

use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::s3::{self, make_bucket, must_put};
use cairn_tests::server::Site;
use cairn_tests::skip;
use cairn_tests::tools::must_run;

#[test]
fn a_clone_is_refused_until_its_original_has_stopped() {
    let (mut original, mut clone) = (Site::new(1), Site::new(1));
    original.advertise();
    clone.advertise();
    let server = original.start();
    server.wait_for_writes();
    server.stop();
    must_run(
        Command::new("cp")
            .arg("-aT")
            .args([&original.directories[0], &clone.directories[0]]),
    );
    let server = original.start();
    clone.refuses("is already running at");
    make_bucket(&server.client, "unharmed");
    server.stop();
    make_bucket(&clone.start().client, "moved");
}

#[test]
fn a_directory_that_is_read_only_after_a_crash_serves_reads_and_returns() {
    let trial = Command::new("unshare")
        .args(["--mount", "true"])
        .output()
        .unwrap();
    if !trial.status.success() {
        return skip::machine(String::from_utf8_lossy(&trial.stderr).trim());
    }
    let mut site = Site::new(2);
    site.add_arguments(&["--coding", "2+0"]);
    let body: Vec<u8> = (0..300_000_u32).flat_map(u32::to_le_bytes).collect();
    let server = site.start();
    make_bucket(&server.client, "data");
    must_put(&server.client, "data/key", &body);
    server.kill_nine();

    let dir = site.directories[1].display().to_string();
    let script = format!(r#"mount --bind -o ro '{dir}' '{dir}' && exec "$@""#);
    site.wrapper = ["unshare", "--mount", "sh", "-c", &script, "sh"]
        .map(str::to_owned)
        .into();
    let server = site.start();
    assert!(s3::send_when_available(&server.client, &Call::new("GET", "data/key")).body == body);
    let pid = server.pid().to_string();
    must_run(Command::new("nsenter").args([
        "--mount",
        "--target",
        &pid,
        "mount",
        "-o",
        "remount,bind,rw",
        &dir,
    ]));
    server.wait_for_writes();
    must_put(&server.client, "data/later", &body[1..]);
}
