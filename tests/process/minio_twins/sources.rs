//! Real clients fill a store, which then moves to Cairn. Whatever the store has must arrive or be listed as left behind.

use cairn_compat_suite::clients::peer::Peer;
use cairn_tests::server::Site;
use cairn_tests::skip;
use cairn_tests::tools::{self, Tool, must_run};

use super::script;

/// `peer` is the installed server that is the source. The script starts MinIO and Cairn itself.
fn move_from(source: &str, peer: Option<&str>) -> Result<(), String> {
    if let Some(name) = peer.filter(|name| !tools::clients().join(name).exists()) {
        skip::missing_tool(name);
        return Ok(());
    }
    for clock in ["ahead", "behind"] {
        let site = Site::new(0);
        let clients = [("aws", Tool::AwsNewest), ("rclone", Tool::RcloneNewest)];
        let Some(mut command) = script("sources.py", &site, &clients) else {
            break;
        };
        command.args(["--source", source, "--clock", clock]);
        let running = peer.map(|name| Peer::named(name, &tools::clients()));
        let running = running.transpose()?;
        if let Some(Peer { endpoint, keys, .. }) = &running {
            command.args(["--endpoint", endpoint, "--keys", keys.0, keys.1]);
        }
        must_run(&mut command);
    }
    Ok(())
}

#[test]
#[ignore = "long: a_live_import_keeps_the_behaviour moves a MinIO with another clock"]
fn minio_is_accounted_for() {
    move_from("minio", None).unwrap();
}

#[test]
#[ignore = "long: the scenarios of import:: move another Cairn"]
fn a_cairn_with_several_accounts_is_accounted_for() {
    move_from("cairn", None).unwrap();
}

#[test]
#[ignore = "long: needs Garage"]
fn garage_is_accounted_for() {
    move_from("garage", Some("garage-release")).unwrap();
}

#[test]
#[ignore = "long: needs SeaweedFS"]
fn seaweedfs_is_accounted_for() {
    move_from("seaweedfs", Some("seaweedfs")).unwrap();
}

#[test]
#[ignore = "long: needs the newest rclone"]
fn the_commands_of_the_manual_carry_writes_back_to_minio() {
    for way in ["takeover", "import"] {
        let site = Site::new(0);
        let programs = [("rclone", Tool::RcloneNewest), ("jq", Tool::Jq)];
        let Some(mut command) = script("way_back.py", &site, &programs) else {
            return;
        };
        must_run(command.args(["--way", way]));
    }
}
