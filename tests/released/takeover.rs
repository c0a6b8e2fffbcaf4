//! A volume of MinIO whose takeover is unfinished: the data of feature level 25.
//!
//! `level-25/takeover.tar.gz` has the volume of `process::from_minio::unfinished::a_volume_is_left_for_later_releases`.

use cairn_compat_suite::Call;
use cairn_tests::server::Site;
use cairn_tests::sites::SitePair;
use serde_json::json;

use crate::versions::{as_released, send};
use crate::{clock, release};

const JOB: &str = "v1/jobs/minio-plain";

#[test]
fn a_stored_takeover_finishes() {
    let mut site = Site::new(0);
    release::unpack("../level-25/takeover.tar.gz", site.home());
    let volume = site.home().join("data");
    site.directories = vec![volume.clone()];
    site.arguments = ["--from-minio", "--keep-free", "0"]
        .map(str::to_owned)
        .into();
    site.credentials_given = false;
    let server = site.start();
    let root = &as_released(&server);
    clock::accept(root);
    let omissions = send(root, &Call::new("GET", "v1/import/omissions"), 200).text();
    assert!(omissions.contains("An earlier release"), "{omissions}");
    send(root, &Call::new("POST", &format!("{JOB}/resume")), 200);
    SitePair::wait_for(root, JOB, "/status", &json!("done"));
    server.stop();

    for folder in [".minio.sys", "plain"] {
        std::fs::remove_dir_all(volume.join(folder)).unwrap();
    }
    let server = site.start();
    let root = &as_released(&server);
    let get = |key: &str, status| send(root, &Call::new("GET", &format!("plain/{key}")), status);
    assert_eq!(get("copied", 200).text(), "old");
    assert_eq!(get("replaced", 200).text(), "new");
    assert!(get("pending", 200).body == vec![7; 200_000]);
    get("deleted", 404);
    server.stop();
}
