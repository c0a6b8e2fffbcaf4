//! A job goes on after its server was killed, and does everything exactly once.

use std::time::Duration;

use cairn_compat_suite::{Call, Client, xml};
use cairn_tests::oracle::Observation;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{list_all, make_bucket, must_put, observe};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::must_run;

const OBJECTS: usize = 1_500;
/// Each look at a job starts a process.
const LOOK_EVERY: Duration = Duration::from_millis(200);
const ENABLED: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";

fn key(number: usize) -> String {
    format!("{:03}/{number}", number % 7)
}

/// Writes all objects, with some clients at the same time.
fn fill(client: &Client) {
    std::thread::scope(|scope| {
        for worker in 0..8 {
            scope.spawn(move || {
                for number in (worker..OBJECTS).step_by(8) {
                    let path = format!("from/{}", key(number));
                    must_put(client, &path, number.to_string().as_bytes());
                }
            });
        }
    });
}

/// Returns what `cairn admin job show` says about a job: the value behind a name.
fn shown(server: &Server<'_>, name: &str) -> String {
    let text = must_run(&mut server.admin(&["job", "show", "all"]));
    let mut lines = text.lines().filter_map(|line| line.split_once('\t'));
    let found = lines.find(|(found, _)| *found == name);
    found.map(|(_, value)| value.to_owned()).unwrap_or_default()
}

/// Waits until the job has copied at least this many objects.
fn wait_for_copies(server: &Server<'_>, copies: usize) {
    eventually("the job makes progress", HANG_LIMIT, || {
        std::thread::sleep(LOOK_EVERY);
        let progress = shown(server, "progress");
        let done = progress
            .split(' ')
            .next()
            .and_then(|done| done.parse().ok());
        (done.unwrap_or(0) >= copies).then_some(()).ok_or(progress)
    });
}

fn wait_until_done(server: &Server<'_>) {
    eventually("the job ends", HANG_LIMIT, || {
        std::thread::sleep(LOOK_EVERY);
        let status = shown(server, "status");
        (status == "done").then_some(()).ok_or(status)
    });
}

#[test]
#[ignore = "long: a_move_counts_each_object_once_although_the_server_is_killed and the jobs of the simulation check the rule"]
fn a_copy_is_exact_although_the_server_is_killed_twice() {
    // If this process stalls, the job can end before a kill. Such a round passes too, but does not count.
    eventually(
        "two kills interrupt a job",
        HANG_LIMIT,
        || match copy_and_kill_twice() {
            2 => Ok(()),
            fewer => Err(format!("{fewer} interruptions")),
        },
    );
}

/// Checks the copies of a job whose server is killed twice. Returns how many of the kills found the job running.
fn copy_and_kill_twice() -> usize {
    let site = Site::new(1);
    let mut server = site.start();
    make_bucket(&server.client, "from");
    make_bucket(&server.client, "copies");
    let enable = Call::new("PUT", "copies")
        .query("versioning", "")
        .body(ENABLED);
    let enabled = server.client.send(&enable).expect("the server answers");
    assert_eq!(enabled.status, 200, "{}", enabled.text());
    fill(&server.client);
    let submit = ["job", "submit", "copy", "s3://from", "s3://copies/new/"];
    let options = ["--name", "all", "--share", "10"];
    must_run(&mut server.admin(&[&submit[..], &options].concat()));
    let mut interruptions = 0;
    for copies in [1, OBJECTS / 2] {
        wait_for_copies(&server, copies);
        interruptions += usize::from(shown(&server, "status") == "running");
        server.kill_nine();
        server = site.start();
    }
    wait_for_copies(&server, OBJECTS);
    wait_until_done(&server);
    assert!(shown(&server, "objects").ends_with(" 0 failures"));

    let copies = list_all(&server.client, "copies", 1_000).expect("the bucket can be listed");
    assert_eq!(copies.len(), OBJECTS);
    for number in (0..OBJECTS).step_by(50) {
        let path = format!("copies/new/{}", key(number));
        let copy = observe(&server.client, &path).expect("the object can be read");
        let Observation::Present { bytes, .. } = copy else {
            panic!("{path} is missing");
        };
        assert_eq!(bytes, number.to_string().as_bytes());
    }
    // A repeated copy would have added a version.
    assert_eq!(versions(&server.client), OBJECTS);
    server.stop();
    interruptions
}

#[test]
fn a_move_counts_each_object_once_although_the_server_is_killed() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "from");
    fill(&server.client);
    must_put(&server.client, "from/new/0/700", b"taken");
    let job = r#"{"kind": "move", "name": "all", "share": 20, "specification":
        {"objects": {"bucket": "from", "prefix": "00", "plain_prefix": true}, "to": {"prefix": "new/"}, "overwrite": false}}"#;
    let submitted = server.client.send(&Call::new("POST", "v1/jobs").body(job));
    assert_eq!(submitted.expect("the server answers").status, 201);

    eventually("the first object is moved", HANG_LIMIT, || {
        let seen = observe(&server.client, "from/new/0/0")?;
        let is_moved = matches!(seen, Observation::Present { .. });
        is_moved.then_some(()).ok_or_else(String::new)
    });
    server.kill_nine();
    let server = site.start();
    wait_until_done(&server);
    let job = server.client.send(&Call::new("GET", "v1/jobs/all"));
    let job: serde_json::Value =
        serde_json::from_slice(&job.expect("the server answers").body).expect("a job");
    assert_eq!(
        [&job["objects"], &job["skipped"], &job["failures"]],
        [OBJECTS - 1, 1, 0],
        "{job}"
    );
    let all = list_all(&server.client, "from", 1_000).expect("the bucket can be listed");
    let left = all
        .iter()
        .map(|one| one.key.as_str())
        .filter(|key| !key.starts_with("new/"));
    assert_eq!(left.collect::<Vec<_>>(), ["000/700"]);
    assert_eq!(all.len(), OBJECTS + 1);
    server.stop();
}

/// Counts the versions of the copies.
fn versions(client: &Client) -> usize {
    let (mut count, mut after) = (0, String::new());
    loop {
        let mut call = Call::new("GET", "copies").query("versions", "");
        if !after.is_empty() {
            call = call.query("key-marker", &after);
        }
        let page = client.send(&call).expect("the server answers");
        let page = xml::parse(&page.text()).expect("a listing");
        count += page.all("Version").count();
        match page.child("NextKeyMarker") {
            Some(next) => after = next.to_owned(),
            None => return count,
        }
    }
}
