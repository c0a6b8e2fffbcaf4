//! Prints the notices that a starting process has for its operator.
//!
//! The notices of a start arise between its log lines. They are held back and printed as one block when the process is
//! ready, when it has to wait for others, or when its start fails.

use std::io::IsTerminal as _;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Mutex;

use cairn_dirs::credentials::{self, Credentials, Origin};
use cairn_dirs::endpoint;
use cairn_host::files;
use cairn_model::{Coding, DomainLevel};
use cairn_node::certificate::Certificate;
use cairn_node::{ConsoleState, Notice};
use cairn_placement::{Survival, founding};
use cairn_world::lock;

use crate::{console, systemd};

struct StartMessage {
    held: Vec<String>,
    is_ready: bool,
}

static START: Mutex<StartMessage> = Mutex::new(StartMessage {
    held: Vec::new(),
    is_ready: false,
});

fn hold(line: impl std::fmt::Display) {
    lock(&START).held.push(line.to_string());
}

/// Prints the lines that are held back, with one write.
pub(crate) fn release() {
    let held = std::mem::take(&mut lock(&START).held);
    if !held.is_empty() {
        console::line(held.join("\n"));
    }
}

fn become_ready() {
    lock(&START).is_ready = true;
    release();
    systemd::ready();
}

/// Prints one notice. systemd learns when the process is ready.
pub(crate) fn show(notice: &Notice<'_>) {
    hold_notice(notice);
    match notice {
        Notice::ServerReady { .. }
        | Notice::GatewayReady { .. }
        | Notice::StorageNodeReady { .. } => become_ready(),
        // A founder may now wait for other members, and no later start shows its credentials.
        Notice::RootGenerated { .. } | Notice::ClusterFounded { .. } => release(),
        Notice::StoreCreated(_)
        | Notice::Survival(_)
        | Notice::DiskAdded(_)
        | Notice::WithoutEffect(_) => {
            let is_ready = lock(&START).is_ready;
            if is_ready {
                release();
            }
        }
    }
}

/// Like [`show`], without the addresses of a server. The start that generates the credentials still says where they are.
pub(crate) fn show_quietly(notice: &Notice<'_>) {
    match notice {
        Notice::ServerReady { origin, .. } if *origin != Origin::Generated => become_ready(),
        Notice::StorageNodeReady { .. } => release(),
        _ => show(notice),
    }
}

/// Like [`show`], for a development server, whose data needs no protection.
pub(crate) fn show_development(notice: &Notice<'_>) {
    match *notice {
        Notice::ServerReady {
            dir,
            address,
            domains,
            websites,
            certificate,
            console,
            ..
        } => {
            server_ready(address, (domains, websites), certificate);
            web_console(console, certificate.is_some());
            hold(format_args!("the data is in {}", dir.display()));
            hold(
                "for development only: anyone who can connect is root with test/test or minioadmin/minioadmin",
            );
            exports(address, certificate, Some(("test", "test")));
            become_ready();
        }
        Notice::StoreCreated(_) | Notice::Survival(_) => {}
        _ => show(notice),
    }
}

/// Prints the public key of a witness that accepts requests.
pub(crate) fn witness(address: SocketAddr, key: &cairn_tlog::Verifier) {
    console::notice(format_args!(
        "The witness listens on http://{address}. Its public key is:"
    ));
    console::line(key);
    systemd::ready();
}

fn hold_notice(notice: &Notice<'_>) {
    match *notice {
        Notice::ServerReady {
            dir,
            address,
            domains,
            websites,
            certificate,
            console,
            root,
            origin,
        } => {
            let is_tls = certificate.is_some();
            server_ready(address, (domains, websites), certificate);
            web_console(console, is_tls);
            match root {
                Some(root) => root_credentials(address, certificate, dir, (root, origin)),
                None => hold("root credentials: those of the cluster"),
            }
            let options = store_options(address, certificate, dir);
            hold(format_args!("to check the store: cairn status {options}"));
        }
        Notice::GatewayReady {
            address,
            is_tls,
            console,
        } => {
            let url = endpoint::local(address, is_tls);
            hold(format_args!("cairn gateway is on {url}"));
            all_addresses(address).iter().for_each(hold);
            web_console(console, is_tls);
        }
        Notice::StorageNodeReady {
            node,
            address,
            advertised,
        } => hold(format_args!(
            "cairn storage node {:016x} is ready on {address} (UDP), known as {advertised}",
            node.0
        )),
        Notice::StoreCreated(dirs) => {
            let names: Vec<_> = dirs.iter().map(|dir| dir.to_string_lossy()).collect();
            hold(format_args!(
                "created a new store in {}. If you expected data there, stop and mount the disks",
                names.join(", ")
            ));
        }
        Notice::ClusterFounded { coding, domain } => {
            advice(coding, domain).iter().for_each(hold);
        }
        Notice::RootGenerated { root, .. } if may_show_secrets() => hold(format_args!(
            "root credentials, generated and shown this once:\n  access key {}\n  secret key {}",
            root.access_key, root.secret_key
        )),
        Notice::RootGenerated { dir, .. } => hold(format_args!(
            "root credentials were generated. To show them: cairn profile --dir {}",
            files::pasteable(dir)
        )),
        Notice::Survival(survival) => survives(survival).iter().for_each(hold),
        Notice::DiskAdded(disk) => hold(format_args!(
            "disk {disk} is new: its share of the data is being moved to it"
        )),
        Notice::WithoutEffect(keys) => hold(format_args!(
            "bootstrap: stored, without effect yet: {}",
            keys.join(", ")
        )),
    }
}

/// Whether a start may print secrets. Any output but a terminal is probably a log, which others read and keep.
pub(crate) fn may_show_secrets() -> bool {
    std::io::stdout().is_terminal()
}

fn scheme(is_tls: bool) -> &'static str {
    if is_tls { "https" } else { "http" }
}

/// Completes a loopback URL that stands for all addresses, which no URL can name.
fn all_addresses(address: SocketAddr) -> Option<String> {
    let port = address.port();
    address
        .ip()
        .is_unspecified()
        .then(|| format!("  and on port {port} of this machine's other addresses"))
}

/// Says how to reach the web console, or why there is none.
fn web_console(state: ConsoleState<'_>, is_tls: bool) {
    match state {
        ConsoleState::Off => {}
        ConsoleState::On(address) => {
            let url = endpoint::local(address, is_tls);
            hold(format_args!("the console is on {url}"));
            all_addresses(address).iter().for_each(hold);
        }
        ConsoleState::Missing(address, reason) => hold(format_args!(
            "there is no console, because {address} cannot be used ({reason}): choose another address with --console"
        )),
    }
}

/// Says how to reach the server.
fn server_ready(
    address: SocketAddr,
    (domains, websites): (&[String], &[String]),
    certificate: Option<&Certificate>,
) {
    let scheme = scheme(certificate.is_some());
    let url = endpoint::local(address, certificate.is_some());
    hold(format_args!("cairn is ready on {url}"));
    all_addresses(address).iter().for_each(hold);
    let port = address.port();
    for domain in domains {
        hold(format_args!(
            "buckets are also at {scheme}://BUCKET.{domain}:{port}"
        ));
    }
    for domain in websites {
        hold(format_args!(
            "websites are at {scheme}://BUCKET.{domain}:{port}"
        ));
    }
    if let Some(certificate) = certificate {
        hold(format_args!(
            "certificate: {}\n  SHA-256 {}",
            certificate.certificate.display(),
            certificate.tls.fingerprint()
        ));
        if let Some(url) = named_url(address, certificate) {
            hold(format_args!(
                "  clients must use a host that the certificate covers: {url}"
            ));
        }
    }
}

/// Returns the URL for clients, if the certificate does not cover the address of the server.
fn named_url(address: SocketAddr, certificate: &Certificate) -> Option<String> {
    let local = endpoint::local_address(address);
    let names = certificate.tls.names_instead_of(local.ip())?;
    let host = names.first().map_or("HOST", String::as_str);
    Some(format!("https://{host}:{}", local.port()))
}

/// Returns the options with which a command on this machine reaches the server.
fn store_options(address: SocketAddr, certificate: Option<&Certificate>, dir: &Path) -> String {
    let url = certificate.and_then(|certificate| named_url(address, certificate));
    let endpoint = url.map_or_else(String::new, |url| format!(" --endpoint {url}"));
    format!("--dir {}{endpoint}", files::pasteable(dir))
}

/// Says where the credentials of root come from. Generated ones are shown once, and only to a terminal.
fn root_credentials(
    address: SocketAddr,
    certificate: Option<&Certificate>,
    dir: &Path,
    (root, origin): (&Credentials, Origin),
) {
    let file = dir.join(credentials::FILE);
    let saved = if file.exists() {
        format!("saved in {}", file.display())
    } else {
        "sealed with the master key".to_owned()
    };
    match origin {
        Origin::Environment => hold("root credentials: from the environment"),
        Origin::MinioVariables => hold("root credentials: from the variables of MinIO"),
        Origin::Kept => hold(format_args!("root credentials: as before, {saved}")),
        Origin::Edited => hold(format_args!(
            "root credentials: CHANGED to those in {}",
            dir.display()
        )),
        Origin::Generated => {
            others(address, certificate).iter().for_each(hold);
            if may_show_secrets() {
                hold(format_args!("\nroot credentials, {saved}:"));
                exports(
                    address,
                    certificate,
                    Some((&root.access_key, &root.secret_key)),
                );
            } else {
                hold(format_args!(
                    "root credentials: generated, {saved}. To show them: cairn profile {}",
                    store_options(address, certificate, dir)
                ));
                exports(address, certificate, None);
            }
        }
    }
}

/// How other machines reach a server that only this machine reaches.
fn others(address: SocketAddr, certificate: Option<&Certificate>) -> Option<String> {
    let tls = certificate.map_or(" --tls-self-signed", |_| "");
    let port = address.port();
    address
        .ip()
        .is_loopback()
        .then(|| format!("only local clients can connect. For others, use --listen :{port}{tls}"))
}

/// Prints the variables that connect a client. `keys` are the access key and the secret key.
fn exports(address: SocketAddr, certificate: Option<&Certificate>, keys: Option<(&str, &str)>) {
    let keys = keys.map_or_else(String::new, |(access_key, secret_key)| {
        format!("AWS_ACCESS_KEY_ID={access_key} AWS_SECRET_ACCESS_KEY={secret_key} ")
    });
    let endpoint = certificate
        .and_then(|certificate| named_url(address, certificate))
        .unwrap_or_else(|| endpoint::local(address, certificate.is_some()));
    let trust = match certificate {
        Some(own) if own.is_self_signed => {
            let path = std::path::absolute(&own.certificate).unwrap_or_default();
            let path = files::pasteable(&path);
            format!(
                "\n  export AWS_CA_BUNDLE={path} CURL_CA_BUNDLE={path} NODE_EXTRA_CA_CERTS={path} CAIRN_CACERT={path}"
            )
        }
        _ => String::new(),
    };
    hold(format_args!(
        "\n  export {keys}AWS_DEFAULT_REGION=us-east-1 AWS_REGION=us-east-1{trust}\
         \n  export AWS_ENDPOINT_URL={endpoint} CAIRN_ENDPOINT={endpoint}\n"
    ));
}

/// The parts of a store and its erasure-coding scheme, in words.
fn layout(store: &Survival) -> String {
    let (coding, parts) = (store.coding, store.part.count(store.parts));
    let protection = match (coding.data(), coding.parity()) {
        (_, 0) => "without redundancy".to_owned(),
        (1, parity) => format!("with {} copies of the data", parity + 1),
        (data, 1) => format!("with 1 parity shard for every {data} data shards"),
        (data, parity) => format!("with {parity} parity shards for every {data} data shards"),
    };
    format!("layout: {parts}, {protection} (erasure coding {coding})")
}

/// The layout of a store, what it survives, and what makes it less.
pub(crate) fn survives(store: &Survival) -> Vec<String> {
    let data = store
        .data()
        .replacen(&format!("{}: ", store.coding), "data: ", 1);
    let said = [layout(store), data].into_iter().chain(store.metadata());
    let warnings = store.warnings().into_iter();
    said.chain(warnings.map(|warning| format!("WARNING: {warning}")))
        .chain(
            store
                .codings
                .advice
                .iter()
                .map(|advice| format!("hint: {advice}")),
        )
        .collect()
}

/// What the operator needs to know about an erasure code before data is stored with it.
fn advice(coding: Coding, domain: DomainLevel) -> Vec<String> {
    let (data, parity, all) = (coding.data(), coding.parity(), coding.shards());
    let mut advice = Vec::new();
    if all > 1 {
        advice.push(format!(
            "objects can be written once there are {}, for {data}+{parity}",
            founding::needs(domain, coding)
        ));
    }
    if all > 1 && parity < 2 {
        advice.push(format!(
            "WARNING: with {data}+{parity} on {all} {domain}s larger objects cannot be written while one of them is offline, \
             as at every restart; with two parity shards they can"
        ));
    }
    advice
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_for_this_machine_says_how_others_reach_it() {
        let said = |address: &str| others(address.parse().unwrap(), None);
        assert!(said("127.0.0.1:9311").unwrap().contains("--listen :9311"));
        assert_eq!(said("0.0.0.0:9311"), None);
        assert!(
            all_addresses("[::]:9311".parse().unwrap())
                .unwrap()
                .contains("port 9311")
        );
    }

    #[test]
    fn a_founder_learns_how_many_disks_the_coding_needs() {
        let of = |data, parity| advice(Coding::new(data, parity).unwrap(), DomainLevel::Node);
        assert!(of(1, 0).is_empty());
        let needs = of(4, 2);
        assert!(
            needs.len() == 1 && needs[0].contains("6 nodes"),
            "{needs:?}"
        );
        assert!(of(2, 1)[1].contains("3 nodes larger objects"));
    }
}
