//! Checks the commands in `docker/` and `kubernetes/` with the parser of the command line.

use std::collections::BTreeMap;

use cairn_rpc::quic::{Role, Roles};

use super::*;

const COMPOSE: &str = include_str!("../../../docker/compose.yaml");
const SEPARATE: &str = include_str!("../../../docker/separate.yaml");
const SERVERS: &str = include_str!("../../../kubernetes/servers.yaml");
const DOCKERFILE: &str = include_str!("../../../docker/Dockerfile");
const NODES: &str = include_str!("../../../kubernetes/nodes.yaml");
const GATEWAYS: &str = include_str!("../../../kubernetes/gateways.yaml");
const TOOLCHAIN: &str = include_str!("../../../rust-toolchain.toml");
const PROGRAM: &str = "/usr/local/bin/cairn";

/// Parses the JSON list at the start of a text.
fn list(text: &str) -> Vec<String> {
    let mut lists = serde_json::Deserializer::from_str(text).into_iter();
    lists.next().expect("a list").expect("a list as in JSON")
}

fn parsed(words: &[String]) -> Command {
    let line = std::iter::once("cairn").chain(words.iter().map(String::as_str));
    let args = Args::try_parse_from(line);
    args.unwrap_or_else(|error| panic!("{words:?}: {error}"))
        .command
}

/// The text after each occurrence of `key`.
fn after<'a>(text: &'a str, key: &str) -> Vec<&'a str> {
    let found = text.match_indices(key);
    found.map(|(at, _)| &text[at + key.len()..]).collect()
}

/// The services of a compose file and their parsed commands.
fn services(file: &str) -> BTreeMap<String, Command> {
    let (_, text) = file.split_once("\nservices:\n").unwrap();
    let (text, _) = text.split_once("\nvolumes:\n").unwrap();
    let mut services = BTreeMap::new();
    for service in text.split("\n\n") {
        let (name, rest) = service.trim_start_matches('\n').split_once(":\n").unwrap();
        let commands = after(rest, "\n    command: ");
        assert_eq!(commands.len(), 1, "{name}");
        services.insert(name.trim().to_owned(), parsed(&list(commands[0])));
    }
    services
}

fn server(command: Command) -> ServerSettings {
    match command {
        Command::Server(server) => server.settings(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_peers_are_the_addresses_that_the_three_servers_advertise() {
    let mut advertised = Vec::new();
    for (name, command) in services(COMPOSE) {
        let address = server(command).machine.advertised.unwrap();
        assert_eq!(address, format!("{name}:9100"));
        advertised.push(address);
    }
    assert_eq!(advertised.len(), 3);
    assert!(COMPOSE.contains(&format!("CAIRN_PEERS: {}\n", advertised.join(","))));
}

#[test]
fn the_cluster_has_three_voters_among_six_nodes_and_two_gateways() {
    let (mut nodes, mut voters, mut founders, mut gateways) = (0, 0, 0, 0);
    for (name, command) in services(SEPARATE) {
        match command {
            Command::StorageNode(node) => {
                nodes += 1;
                voters += u32::from(node.metadata || node.init);
                founders += u32::from(node.init);
                assert_eq!(node.advertise, Some(format!("{name}:9100")));
            }
            Command::Gateway(_) => gateways += 1,
            other => panic!("{other:?}"),
        }
    }
    assert_eq!((nodes, voters, founders, gateways), (6, 3, 1, 2));
}

#[test]
fn everybody_waits_for_a_token_that_the_founder_writes_for_its_roles() {
    let mut issued = Vec::new();
    let mut awaited = Vec::new();
    let mut wait = |name: String, join: &JoinArgs, roles: &[Role]| match join.token() {
        Some(TokenSource::File(file)) => {
            assert_eq!(file, PathBuf::from(format!("/join/{name}")));
            awaited.push((file, Roles::of(roles).bits()));
        }
        other => panic!("{name}: {other:?}"),
    };
    for (name, command) in services(SEPARATE) {
        match command {
            Command::StorageNode(node) if node.init => {
                let roles = |issue: TokenRequest| (issue.file, issue.roles.bits());
                issued.extend(node.issue.into_iter().map(roles));
            }
            Command::StorageNode(node) if node.metadata => {
                wait(name, &node.join, &[Role::StorageNode, Role::MetadataVoter]);
            }
            Command::StorageNode(node) => wait(name, &node.join, &[Role::StorageNode]),
            Command::Gateway(gateway) => wait(name, &gateway.join, &[Role::Gateway]),
            other => panic!("{other:?}"),
        }
    }
    issued.sort();
    awaited.sort();
    assert_eq!(issued, awaited);
}

#[test]
fn the_health_checks_are_commands_of_ours() {
    let mut checks = Vec::new();
    let tests = after(SEPARATE, "\n    test: ");
    let image = after(DOCKERFILE, "HEALTHCHECK ");
    let image = image
        .iter()
        .flat_map(|text| after(text, "CMD ").into_iter().take(1));
    for text in tests.into_iter().chain(image) {
        let words = list(text);
        let words = words.strip_prefix(&["CMD".to_owned()]).unwrap_or(&words);
        let [program, words @ ..] = words else {
            panic!("an empty check");
        };
        assert_eq!(program, PROGRAM);
        match parsed(words) {
            Command::Health(health) => checks.push(health.node),
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(checks, [Some(PathBuf::from("/data")), None, None]);
}

#[test]
fn the_image_runs_a_server_that_others_reach() {
    let entry = after(DOCKERFILE, "\nENTRYPOINT ");
    assert_eq!(list(entry[0]), [PROGRAM]);
    let command = after(DOCKERFILE, "\nCMD ");
    match parsed(&list(command[0])) {
        Command::Server(server) => {
            assert_eq!(server.dirs, [PathBuf::from("/data")]);
            assert!(DOCKERFILE.contains("\nENV CAIRN_LISTEN=:9000 "));
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_image_takes_the_command_of_minio() {
    let line = "cairn minio --json server --console-address :81 /data -address=:80 --certs-dir /certs --quiet";
    let invocation = crate::minio::Invocation::new(line.split(' ').map(Into::into).collect());
    let Command::Server(server) = Args::try_parse_from(invocation.unwrap().words)
        .unwrap()
        .command
    else {
        panic!("another command");
    };
    let serve = server.settings().serve;
    assert_eq!(serve.listen.port(), 80);
    assert!(
        matches!(serve.console_address, ConsoleAddress::Chosen(address) if address.port() == 81)
    );
    assert!(
        matches!(serve.certificate, CertificateSource::Files { key, .. } if key.ends_with("certs/private.key"))
    );
}

#[test]
fn the_image_is_built_with_the_compiler_of_the_project() {
    let (_, channel) = TOOLCHAIN.split_once("channel = \"").unwrap();
    let (version, _) = channel.split_once('"').unwrap();
    let (minor, _) = version.rsplit_once('.').unwrap();
    let stage = format!("\nARG RUST=rust:{minor}-slim-bookworm\n");
    assert!(DOCKERFILE.contains(&stage), "{stage}");
}

/// The commands in the lists `args` of a manifest, for the pod `pod-0`.
fn pods(manifest: &str) -> Vec<Command> {
    let command = |list: &str| {
        let items = list
            .lines()
            .map_while(|line| line.strip_prefix("            - "));
        let words: Vec<String> = items
            .map(|item| item.replace("$(POD_NAME)", "pod-0"))
            .collect();
        parsed(&words)
    };
    let lists = after(manifest, "\n          args:\n");
    lists.into_iter().map(command).collect()
}

#[test]
fn pods_wait_for_the_tokens_with_their_names() {
    let commands: Vec<Command> = [NODES, GATEWAYS].into_iter().flat_map(pods).collect();
    let [Command::StorageNode(node), Command::Gateway(gateway)] = commands.as_slice() else {
        panic!("{commands:?}");
    };
    let address = "pod-0.cairn-nodes:9100".to_owned();
    assert_eq!(node.advertise, Some(address));
    for join in [&node.join, &gateway.join] {
        match join.token() {
            Some(TokenSource::File(file)) => assert_eq!(file, PathBuf::from("/join/pod-0")),
            other => panic!("{other:?}"),
        }
    }
}

/// The commands that the script in a manifest can run.
fn scripted(manifest: &str) -> Vec<Command> {
    let (_, start) = manifest.split_once("exec cairn ").unwrap();
    let (start, _) = start.split_once(" \"$@\"").unwrap();
    let run = |options: &str| {
        let line = format!("{start} {}", options.lines().next().unwrap());
        let line = line.replace('"', "").replace("$POD_NAME", "pod-0");
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        parsed(&words)
    };
    after(manifest, "set -- ").into_iter().map(run).collect()
}

#[test]
fn the_script_of_the_servers_founds_the_cluster_or_joins_it() {
    let servers: Vec<_> = scripted(SERVERS).into_iter().map(server).collect();
    let [first, other] = servers.as_slice() else {
        panic!("{servers:?}");
    };
    assert_eq!(first.domain, Some(DomainLevel::Node));
    assert!(first.machine.join.token.is_none() && other.machine.join.token.is_some());
}

#[test]
fn the_script_of_the_metadata_pods_founds_the_cluster_or_joins_it() {
    let commands = scripted(NODES);
    let [Command::StorageNode(first), Command::StorageNode(other)] = commands.as_slice() else {
        panic!("{commands:?}");
    };
    assert!(first.init && !other.init && other.metadata);
    assert!(first.join.token().is_none() && other.join.token().is_some());
}

#[test]
fn namespaces_with_a_quota_accept_the_pods() {
    for manifest in [SERVERS, NODES, GATEWAYS] {
        let containers = after(manifest, "\n          image: ").len();
        let requests = after(manifest, "\n            requests: {cpu: ").len();
        assert!(containers > 0, "{manifest}");
        assert_eq!(containers, requests);
    }
}
