//! Prints the notices that a starting process has for its operator.

use std::net::SocketAddr;

use cairn_model::Coding;
use cairn_node::certificate::Certificate;
use cairn_node::credentials::{Credentials, Origin};
use cairn_node::endpoint;
use cairn_node::{ConsoleState, Notice};
use cairn_placement::{DomainLevel, Survival, founding};

use crate::{console, systemd};

/// Prints one notice. systemd learns when the process is ready.
pub(crate) fn show(notice: &Notice<'_>) {
    print(notice);
    if let Notice::ServerReady { .. }
    | Notice::GatewayReady { .. }
    | Notice::StorageNodeReady { .. } = notice
    {
        systemd::ready();
    }
}

/// Like [`show`], without the addresses of a server. Generated credentials are printed, because no later start does it.
pub(crate) fn show_quietly(notice: &Notice<'_>) {
    match notice {
        Notice::ServerReady { origin, .. } if *origin != Origin::Generated => systemd::ready(),
        Notice::StorageNodeReady { .. } => {}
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

fn print(notice: &Notice<'_>) {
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
                None => console::line("root credentials: those of the cluster"),
            }
        }
        Notice::GatewayReady {
            address,
            is_tls,
            console,
        } => {
            let scheme = scheme(is_tls);
            console::line(format_args!("cairn gateway is on {scheme}://{address}"));
            web_console(console, is_tls);
        }
        Notice::StorageNodeReady {
            node,
            address,
            advertised,
        } => console::line(format_args!(
            "cairn storage node {:016x} is ready on {address} (UDP), known as {advertised}",
            node.0
        )),
        Notice::StoreCreated(dirs) => {
            let names: Vec<_> = dirs.iter().map(|dir| dir.to_string_lossy()).collect();
            console::line(format_args!(
                "created a new store in {}. If you expected data there, stop now and mount the disks; --no-new-store refuses such a start",
                names.join(", ")
            ));
        }
        Notice::ClusterFounded { coding, domain } => {
            advice(coding, domain).iter().for_each(console::line);
        }
        Notice::RootGenerated(root) => console::line(format_args!(
            "root credentials, generated and shown this once:\n  access key {}\n  secret key {}",
            root.access_key, root.secret_key
        )),
        Notice::Survival(survival) => survives(survival).iter().for_each(console::line),
        Notice::DiskAdded(disk) => console::line(format_args!(
            "disk {disk} is new: its share of the data is being moved to it"
        )),
        Notice::WithoutEffect(keys) => console::line(format_args!(
            "bootstrap: stored, without effect yet: {}",
            keys.join(", ")
        )),
    }
}

fn scheme(is_tls: bool) -> &'static str {
    if is_tls { "https" } else { "http" }
}

/// Prints how to reach the web console, or why there is none.
fn web_console(state: ConsoleState<'_>, is_tls: bool) {
    match state {
        ConsoleState::Off => {}
        ConsoleState::On(address) => {
            console::line(format_args!(
                "the console is on {}://{address}",
                scheme(is_tls)
            ));
        }
        ConsoleState::Missing(address, reason) => console::line(format_args!(
            "there is no console, because {address} cannot be used ({reason}): choose another address with --console"
        )),
    }
}

/// Prints how to reach the server.
fn server_ready(
    address: SocketAddr,
    (domains, websites): (&[String], &[String]),
    certificate: Option<&Certificate>,
) {
    let scheme = scheme(certificate.is_some());
    let endpoint = format!("{scheme}://{address}");
    console::line(format_args!("cairn is ready on {endpoint}"));
    let port = address.port();
    for domain in domains {
        console::line(format_args!(
            "buckets are also at {scheme}://BUCKET.{domain}:{port}"
        ));
    }
    for domain in websites {
        console::line(format_args!(
            "websites are at {scheme}://BUCKET.{domain}:{port}"
        ));
    }
    if let Some(certificate) = certificate {
        console::line(format_args!(
            "certificate: {}\n  SHA-256 {}",
            certificate.certificate.display(),
            certificate.tls.fingerprint()
        ));
    }
}

/// Prints where the credentials of root come from. Generated ones are shown only here.
fn root_credentials(
    address: SocketAddr,
    certificate: Option<&Certificate>,
    (root, origin): (&Credentials, Origin),
) {
    match origin {
        Origin::Environment => console::line("root credentials: from the environment"),
        Origin::MinioVariables => console::line("root credentials: from the variables of MinIO"),
        Origin::Kept => {
            console::line("root credentials: as before (root-credentials in the first directory)");
        }
        Origin::Edited => console::line(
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
        console::line(advice);
    }
    console::line(format_args!(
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
            "WARNING: with {data}+{parity} on {all} {domain}s larger objects cannot be written while one of them is away, \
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
