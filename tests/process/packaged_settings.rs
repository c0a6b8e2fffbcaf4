//! The settings in the packages name variables that their services read.

use std::process::Command;

use cairn_tests::binary;
use cairn_tests::tools::must_run;

const FILES: [(&str, &str); 3] = [
    (
        "server",
        include_str!("../../packaging/settings/server.env"),
    ),
    (
        "gateway",
        include_str!("../../packaging/settings/gateway.env"),
    ),
    (
        "storage-node",
        include_str!("../../packaging/settings/storage-node.env"),
    ),
];
/// Variables that no help text mentions.
const WITHOUT_OPTION: [&str; 4] = [
    "CAIRN_LOG",
    "CAIRN_LOG_FORMAT",
    "CAIRN_ROOT_ACCESS_KEY_FILE",
    "CAIRN_ROOT_SECRET_KEY_FILE",
];

#[test]
fn every_variable_exists() {
    for (command, settings) in FILES {
        let help = must_run(Command::new(binary::cairn()).args([command, "--help"]));
        let lines = settings.lines().map(|line| line.trim_start_matches('#'));
        let names = lines.filter_map(|line| line.split_once('=').map(|(name, _)| name));
        let names: Vec<_> = names.filter(|name| name.starts_with("CAIRN_")).collect();
        assert!(names.len() > 4, "{names:?}");
        for name in names {
            let is_known = ["=", "]"]
                .iter()
                .any(|end| help.contains(&format!("[env: {name}{end}")));
            assert!(
                is_known || WITHOUT_OPTION.contains(&name),
                "{command}: {name}"
            );
        }
    }
}
