//! Prints the notices that a starting process has for its operator.
//!
//! The notices of a start arise between its log lines. They are held back and printed as one block when the process is
//! ready, when it has to wait for others, or when its start fails.

use std::net::SocketAddr;
use std::sync::Mutex;

use cairn_model::Coding;
use cairn_node::certificate::Certificate;
use cairn_node::credentials::{Credentials, Origin};
use cairn_node::endpoint;
use cairn_node::{ConsoleState, Notice};
use cairn_placement::{DomainLevel, Survival, founding};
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
        Notice::RootGenerated(_) | Notice::ClusterFounded { .. } => release(),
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

/// Like [`show`], without the addresses of a server. Generated credentials are printed, because no later start does it.
pub(crate) fn show_quietly(notice: &Notice<'_>) {
    match notice {
        Notice::ServerReady { origin, .. } if *origin != Origin::Generated => become_ready(),
        Notice::StorageNodeReady { .. } => release(),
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
                Some(root) => root_credentials(address, certificate, (root, origin)),
                None => hold("root credentials: those of the cluster"),
            }
        }
        Notice::GatewayReady {
            address,
            is_tls,
            console,
        } => {
            let scheme = scheme(is_tls);
            hold(format_args!("cairn gateway is on {scheme}://{address}"));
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
                "created a new store in {}. If you expected data there, stop now and mount the disks; --no-new-store refuses such a start",
                names.join(", ")
            ));
        }
        Notice::ClusterFounded { coding, domain } => {
            advice(coding, domain).iter().for_each(hold);
        }
        Notice::RootGenerated(root) => hold(format_args!(
            "root credentials, generated and shown this once:\n  access key {}\n  secret key {}",
            root.access_key, root.secret_key
        )),
        Notice::Survival(survival) => {
            hold(explanation(survival.coding));
            survives(survival).iter().for_each(hold);
        }
        Notice::DiskAdded(disk) => hold(format_args!(
            "disk {disk} is new: its share of the data is being moved to it"
        )),
        Notice::WithoutEffect(keys) => hold(format_args!(
            "bootstrap: stored, without effect yet: {}",
            keys.join(", ")
        )),
    }
}

fn scheme(is_tls: bool) -> &'static str {
    if is_tls { "https" } else { "http" }
}

/// Says how to reach the web console, or why there is none.
fn web_console(state: ConsoleState<'_>, is_tls: bool) {
    match state {
        ConsoleState::Off => {}
        ConsoleState::On(address) => {
            hold(format_args!(
                "the console is on {}://{address}",
                scheme(is_tls)
            ));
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
    let endpoint = format!("{scheme}://{address}");
    hold(format_args!("cairn is ready on {endpoint}"));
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
    }
}

/// Says where the credentials of root come from. Generated ones are shown only here.
fn root_credentials(
    address: SocketAddr,
    certificate: Option<&Certificate>,
    (root, origin): (&Credentials, Origin),
) {
    match origin {
        Origin::Environment => hold("root credentials: from the environment"),
        Origin::MinioVariables => hold("root credentials: from the variables of MinIO"),
        Origin::Kept => {
            hold("root credentials: as before (root-credentials in the first directory)");
        }
        Origin::Edited => hold(
            "root credentials: CHANGED to those in root-credentials (the old keys are in root-credentials.replaced)",
        ),
        Origin::Generated => {
            let endpoint = endpoint::local(address, certificate.is_some());
            first_steps(address, &endpoint, certificate, root);
        }
    }
}

/// How other machines reach a server that only this machine reaches.
fn others(address: SocketAddr) -> Option<String> {
    let port = address.port();
    address.ip().is_loopback().then(|| {
        format!(
            "only this machine reaches the server. For others, start it with --listen :{port} --tls-self-signed, or put a proxy in front"
        )
    })
}

fn first_steps(
    address: SocketAddr,
    endpoint: &str,
    certificate: Option<&Certificate>,
    root: &Credentials,
) {
    let Credentials {
        access_key,
        secret_key,
    } = root;
    let trust = match certificate {
        Some(own) if own.is_self_signed => {
            let path = std::path::absolute(&own.certificate).unwrap_or_default();
            let path = path.display();
            format!("\n  export AWS_CA_BUNDLE={path} CURL_CA_BUNDLE={path}")
        }
        _ => String::new(),
    };
    if let Some(advice) = others(address) {
        hold(advice);
    }
    hold(format_args!(
        "\nroot credentials, generated and shown this once:\n\
         \n  export AWS_ACCESS_KEY_ID={access_key} AWS_SECRET_ACCESS_KEY={secret_key} AWS_DEFAULT_REGION=us-east-1{trust}\n\
         \n  aws --endpoint-url {endpoint} s3 mb s3://first && aws --endpoint-url {endpoint} s3 cp README.md s3://first/\
         \n  curl --aws-sigv4 aws:amz:us-east-1:s3 --user $AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY {endpoint}/first/README.md\
         \n  echo $AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY > ~/.passwd-s3fs && chmod 600 ~/.passwd-s3fs && s3fs first /mnt -o url={endpoint},use_path_request_style\n"
    ));
}

/// What a store survives, and what makes it less.
pub(crate) fn survives(store: &Survival) -> Vec<String> {
    let said = std::iter::once(store.data()).chain(store.metadata());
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

/// Explains the name of an erasure-coding scheme, with which the next line begins.
fn explanation(coding: Coding) -> String {
    let meaning = match (coding.data(), coding.parity()) {
        (1, 0) => "one copy of the data, without redundancy".to_owned(),
        (1, _) => format!("{} copies of the data", coding.shards()),
        (data, parity) => format!("{data} data shards and {parity} for parity"),
    };
    format!("the erasure-coding scheme is {coding} ({meaning})")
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
        let said = |address: &str| others(address.parse().unwrap());
        assert!(said("127.0.0.1:9311").unwrap().contains("--listen :9311"));
        assert_eq!(said("0.0.0.0:9311"), None);
    }

    #[test]
    fn a_scheme_is_explained() {
        let of = |data, parity| explanation(Coding::new(data, parity).unwrap());
        assert!(of(1, 0).ends_with("1+0 (one copy of the data, without redundancy)"));
        assert!(of(1, 2).ends_with("1+2 (3 copies of the data)"));
        assert!(of(4, 2).ends_with("4+2 (4 data shards and 2 for parity)"));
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
