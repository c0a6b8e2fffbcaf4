//! Runs Garage with a copy of all data on each machine. It has neither erasure coding nor HTTPS.

use std::path::Path;
use std::process::Command;

use cairn_harness::scratch::output_of;
use serde_json::Value;

use super::{ACCESS_KEY, Deployment, SECRET_KEY, StoreMachine};

/// Its folder below `target/clients`.
pub(crate) const FOLDER: &str = "garage-release";
/// Garage uses capacities only as weights.
const CAPACITY: &str = "1T";

pub(in crate::test::peers) fn start(store: &mut Deployment, tools: &Path) -> Result<(), String> {
    let machines = store.machines.clone();
    for machine in &machines {
        let file = store.folder.path().join(settings_file(machine));
        let written = std::fs::write(&file, settings(machine, machines.len().min(3)));
        written.map_err(|why| format!("{}: {why}", file.display()))?;
        store.spawn(command(store, tools, machine).arg("server"))?;
    }
    let first = machines.first().ok_or("a store needs a machine")?;
    let mut run = |machine: &StoreMachine, line: &str| {
        let mut garage = command(store, tools, machine);
        garage.args(line.split(' '));
        store.wait_for(|| output_of(&mut garage))
    };
    for machine in &machines {
        run(machine, "status")?;
        let address = run(machine, "node id --quiet")?;
        for other in machines
            .iter()
            .take_while(|other| other.name != machine.name)
        {
            run(other, &format!("node connect {address}"))?;
        }
        let id = address.split('@').next().unwrap_or_default();
        let zone = &machine.name;
        run(
            first,
            &format!("layout assign -z {zone} -c {CAPACITY} {id}"),
        )?;
    }
    run(first, "layout apply --version 1")?;
    run(
        first,
        &format!("key import --yes {ACCESS_KEY} {SECRET_KEY}"),
    )?;
    // This succeeds on a machine when the layout and the key have reached it.
    for machine in &machines {
        run(machine, &format!("key allow --create-bucket {ACCESS_KEY}"))?;
    }
    Ok(())
}

fn command(store: &Deployment, tools: &Path, machine: &StoreMachine) -> Command {
    let mut command = store.command(tools.join(FOLDER).join("bin/garage"));
    // By default Garage logs every request, which the other servers do not.
    command.env("RUST_LOG", "warn");
    command.args(["-c", &settings_file(machine)]);
    command
}

fn settings_file(machine: &StoreMachine) -> String {
    format!("{}.toml", machine.name)
}

/// Garage syncs its writes, as Cairn and MinIO do, and spends no time on compressing random data.
fn settings(machine: &StoreMachine, copies: usize) -> String {
    let StoreMachine {
        name,
        s3_address,
        node_address,
        ..
    } = machine;
    let directory = |path: &String| {
        let quoted = Value::from(path.as_str());
        format!("{{ path = {quoted}, capacity = '{CAPACITY}' }}")
    };
    let directories: Vec<String> = machine.directories.iter().map(directory).collect();
    let directories = directories.join(", ");
    format!(
        "metadata_dir = '{name}/metadata'\n\
         data_dir = [{directories}]\n\
         db_engine = 'lmdb'\n\
         metadata_fsync = true\n\
         data_fsync = true\n\
         compression_level = 'none'\n\
         replication_factor = {copies}\n\
         rpc_bind_addr = '{node_address}'\n\
         rpc_public_addr = '{node_address}'\n\
         rpc_secret = '{SECRET_KEY}'\n\
         [s3_api]\n\
         s3_region = 'us-east-1'\n\
         api_bind_addr = '{s3_address}'\n"
    )
}
