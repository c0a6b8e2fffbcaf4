//! Runs Garage as a cluster of one node with one copy of all data.

use std::path::Path;
use std::process::Command;

use cairn_harness::scratch::ScratchFolder;

use super::{KEYS, Launch, free_ports};

/// Secret of the communication between nodes. There is only one node.
const RPC_SECRET: &str = "ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1c";
/// Garage 2.2 accepts only keys of the form that it generates.
const RELEASE_KEYS: (&str, &str) = ("GKca1ca1ca1ca1ca1ca1ca1ca1", RPC_SECRET);

/// The server creates its layout and the access key at its start, so it is ready as soon as it answers.
pub(super) fn launch(tools: &Path) -> Result<Launch, String> {
    let [api, rpc] = free_ports()?;
    let folder = ScratchFolder::new()?;
    let settings = folder.write("garage.toml", &settings(folder.path(), api, rpc))?;
    let mut command = folder.isolate(Command::new(tools.join("garage/bin/garage")));
    command
        .env("GARAGE_DEFAULT_ACCESS_KEY", KEYS.0)
        .env("GARAGE_DEFAULT_SECRET_KEY", KEYS.1);
    command.arg("-c").arg(settings);
    // Creates a layout with this node only, and a key that may create buckets.
    command.args(["server", "--single-node", "--default-access-key"]);
    Ok(Launch::new(command, api, folder))
}

/// Garage 2.2 of conda-forge needs commands for its layout and its key.
pub(super) fn launch_release(tools: &Path) -> Result<Launch, String> {
    let [api, rpc] = free_ports()?;
    let folder = ScratchFolder::new()?;
    let settings = folder.write("garage.toml", &settings(folder.path(), api, rpc))?;
    let garage = |line: &str| {
        let mut command = folder.isolate(Command::new(tools.join("garage-release/bin/garage")));
        command.arg("-c").arg(&settings).args(line.split(' '));
        command
    };
    let (access_key, secret_key) = RELEASE_KEYS;
    let set_up = vec![
        // The empty prefix of an ID selects the only node.
        garage("layout assign --zone=only --capacity=1T "),
        garage("layout apply --version 1"),
        garage(&format!("key import --yes {access_key} {secret_key}")),
        garage(&format!("key allow --create-bucket {access_key}")),
    ];
    let server = garage("server");
    Ok(Launch {
        keys: RELEASE_KEYS,
        set_up,
        ..Launch::new(server, api, folder)
    })
}

fn settings(folder: &Path, api: u16, rpc: u16) -> String {
    let within = |name: &str| toml::Value::from(&*folder.join(name).to_string_lossy());
    let (metadata, data) = (within("metadata"), within("data"));
    format!(
        "metadata_dir = {metadata}\n\
         data_dir = {data}\n\
         db_engine = \"lmdb\"\n\
         replication_factor = 1\n\
         rpc_bind_addr = \"127.0.0.1:{rpc}\"\n\
         rpc_public_addr = \"127.0.0.1:{rpc}\"\n\
         rpc_secret = \"{RPC_SECRET}\"\n\
         [s3_api]\n\
         s3_region = \"us-east-1\"\n\
         api_bind_addr = \"127.0.0.1:{api}\"\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_settings_keep_to_loopback_and_to_the_folder() {
        let text = settings(Path::new("/tmp/a \"b\""), 1, 2);
        let read: toml::Table = toml::from_str(&text).unwrap();
        assert_eq!(read["metadata_dir"].as_str(), Some("/tmp/a \"b\"/metadata"));
        assert_eq!(read["data_dir"].as_str(), Some("/tmp/a \"b\"/data"));
        assert_eq!(read["rpc_bind_addr"].as_str(), Some("127.0.0.1:2"));
        let api = read["s3_api"].as_table().unwrap();
        assert_eq!(api["api_bind_addr"].as_str(), Some("127.0.0.1:1"));
        assert_eq!(api["s3_region"].as_str(), Some("us-east-1"));
    }
}
