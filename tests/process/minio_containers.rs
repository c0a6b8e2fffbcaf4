//! What was written for a container of MinIO works with the program of the image.

use std::os::unix::fs::symlink;
use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::s3::must_put;
use cairn_tests::server::{Site, free_port};
use cairn_tests::tools::{self, Tool, must_fail, must_run};
use cairn_tests::{binary, skip};

/// Starts a server with these variables, and returns whether `admin` signs in with this secret key.
fn accepts(site: &mut Site, variables: &[&str], secret_key: &str) -> bool {
    site.credentials_given = false;
    site.set_variables(variables);
    let server = site.start();
    let client = server.client.with_credentials("admin", secret_key);
    let response = client.send(&Call::new("GET", "/"));
    server.stop();
    response.expect("the server answers").status == 200
}

#[test]
fn the_keys_of_minio_count_for_a_store_that_was_created_with_them() {
    let site = &mut Site::new(1);
    let first = ["MINIO_ROOT_USER=admin", "MINIO_ROOT_PASSWORD=first-secret"];
    assert!(accepts(site, &first, "first-secret"));
    assert!(accepts(site, &[], "first-secret"));
    let second = ["MINIO_ACCESS_KEY=admin", "MINIO_SECRET_KEY=second-secret"];
    assert!(accepts(site, &second, "second-secret"));
    let own = [
        "CAIRN_ROOT_ACCESS_KEY=admin",
        "CAIRN_ROOT_SECRET_KEY=third-secret",
    ];
    assert!(accepts(site, &[own, first].concat(), "third-secret"));
    assert!(accepts(site, &first, "third-secret"));
}

#[test]
fn leftover_variables_change_no_other_store() {
    let site = &mut Site::new(1);
    site.start().stop();
    let left = [
        "MINIO_ROOT_USER=admin",
        "MINIO_ROOT_PASSWORD=first-secret",
        "MINIO_CONSOLE_ADDRESS=nowhere",
    ];
    assert!(!accepts(site, &left, "first-secret"));
    assert!(
        site.printed()
            .contains("MINIO_ROOT_PASSWORD have no effect")
    );
}

#[test]
fn scripts_and_health_checks_find_minio_and_mc() {
    let mut site = Site::new(1);
    for name in ["minio", "mc"] {
        symlink(binary::cairn(), site.home().join(name)).unwrap();
    }
    site.program = Some(site.home().join("minio"));
    std::fs::create_dir(site.directories[0].join("photos")).unwrap();
    let console = format!("127.0.0.1:{}", free_port());
    site.set_variables(&[
        "CAIRN_MINIO_VARIABLES=on",
        "MINIO_DEFAULT_BUCKETS=logs",
        &format!("MINIO_CONSOLE_ADDRESS={console}"),
    ]);
    let server = site.start();
    must_put(&server.client, "photos/a", b"a");
    must_put(&server.client, "logs/a", b"a");
    site.wait_for_output(&format!("the console is on http://{console}"));
    let mut ready = Command::new(site.home().join("mc"));
    ready
        .args(["ready", "local"])
        .current_dir(&site.directories[0]);
    must_run(&mut ready);
    server.stop();
    must_fail(&mut ready);
}

#[test]
fn the_image_finds_directories_and_certificates_where_minio_does() {
    let mut site = Site::new(1);
    site.directories.clear();
    let home = site.home().to_owned();
    site.arguments = vec!["--json".to_owned()];
    site.set_variables(&[
        "CAIRN_MINIO_VARIABLES=on",
        &format!("MINIO_VOLUMES={}/data{{1...2}}", home.display()),
        &format!("HOME={}", home.display()),
    ]);
    site.start().stop();
    assert!(home.join("data1/shards").exists() && home.join("data2/shards").exists());
    assert!(site.printed().contains(r#""level":"INFO""#));
    std::fs::create_dir_all(home.join(".minio/certs")).unwrap();
    std::fs::write(home.join(".minio/certs/public.crt"), "").unwrap();
    site.refuses(".minio/certs/");
}

#[test]
fn the_python_library_administers_keys_and_policies() {
    let Some(python) = Tool::MinioPython.find() else {
        return skip::missing_tool("minio-py");
    };
    let site = Site::new(1);
    let server = site.start();
    must_run(&mut server.admin(&[
        "user",
        "add",
        "other",
        "--access-key=other",
        "--secret-key=other-secret",
    ]));
    let bert = must_run(&mut server.admin(&["user", "add", "bert", "--account=other"]));
    let script = include_str!("minio_containers/admin.py");
    must_run(tools::command(&python, site.home()).args(["-c", script, &server.endpoint, &bert]));
}
