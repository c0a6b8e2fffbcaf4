//! HAProxy with the configuration of the manual, and Prometheus with the alert rules of the repository.

use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_compat_suite::{Call, Client, Signing};
use cairn_harness::ServerProcess;
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY};
use serde::Deserialize;
use serde_json::json;

use super::{HOSTS, Rig, output, write};
use crate::sandbox::HOME;

const MANUAL: &str = include_str!("../../../../../docs/deployment/proxies.md");
const RULES: &str = include_str!("../../../../../monitoring/prometheus-alerts.yaml");
const BALANCER: &str = "127.0.0.1:8000";
const PROMETHEUS: &str = "127.0.0.1:9090";
/// An alert of the run itself. Until it holds, the absence of other alerts means nothing.
const SCRAPED: &str = "Scraped";

fn client(authority: &str) -> Result<Client, String> {
    Client::new(&format!("http://{authority}"), ACCESS_KEY, SECRET_KEY)
}

fn spawn(command: &mut Command, log: &Path) -> Result<ServerProcess, String> {
    let command = command
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap_or_default());
    ServerProcess::start(command, log)
}

/// The configuration in the manual, without TLS and with these servers.
fn balancer_configuration(manual: &str, servers: &[String]) -> Option<String> {
    let (block, _) = manual.split_once("```haproxy\n")?.1.split_once("```")?;
    let mut text = "global\n    nbthread 1\n    maxconn 500\n".to_owned();
    let mut servers = servers.iter().enumerate();
    for line in block.lines() {
        match line.split_whitespace().collect::<Vec<_>>().as_slice() {
            ["bind", ..] => text += &format!("    bind {BALANCER}\n"),
            ["server", _, _, options @ ..] => {
                for (number, server) in servers.by_ref() {
                    text += &format!("    server host{number} {server} {}\n", options.join(" "));
                }
            }
            _ => text += &format!("{line}\n"),
        }
    }
    servers.next().is_none().then_some(text)
}

/// Starts HAProxy, and returns its process and a client.
pub(crate) fn start_balancer(rig: &Rig) -> Result<(ServerProcess, Client), String> {
    let servers = (0..HOSTS).map(|host| format!("{}:9000", rig.network.address(host)));
    let text = balancer_configuration(MANUAL, &Vec::from_iter(servers));
    let file = rig.logs.join("haproxy.cfg");
    write(&file, &text.ok_or("the manual has no servers for HAProxy")?)?;
    output(Command::new("haproxy").args(["-c", "-f"]).arg(&file))?;
    let log = rig.logs.join("haproxy.log");
    let process = spawn(Command::new("haproxy").args(["-db", "-f"]).arg(file), &log)?;
    Ok((process, client(BALANCER)?))
}

/// An alert rule whose condition holds.
#[derive(Debug, Deserialize)]
pub(crate) struct Alert {
    pub(crate) name: String,
    /// `inactive`, `pending` or `firing`.
    state: String,
    /// The seconds for which the condition must hold until the alert fires.
    pub(crate) duration: f64,
}

impl Alert {
    pub(crate) fn fires(&self) -> bool {
        self.state == "firing"
    }
}

#[derive(Deserialize)]
struct Rules {
    data: Groups,
}

#[derive(Deserialize)]
struct Groups {
    groups: Vec<Group>,
}

#[derive(Deserialize)]
struct Group {
    rules: Vec<Alert>,
}

/// A running Prometheus.
#[derive(Debug)]
pub(crate) struct Monitor {
    rules: PathBuf,
    process: Option<ServerProcess>,
}

impl Monitor {
    pub(crate) fn new(rules: Option<&Path>) -> Result<Self, String> {
        let own = Path::new(HOME).join("alerts.yaml");
        write(&own, RULES)?;
        let rules = std::path::absolute(rules.unwrap_or(&own)).map_err(|why| why.to_string())?;
        output(
            Command::new("promtool")
                .args(["check", "rules"])
                .arg(&rules),
        )?;
        Ok(Self {
            rules,
            process: None,
        })
    }

    /// Starts Prometheus without samples, for the present machines. This also ends conditions that look back in time.
    pub(crate) fn restart(&mut self, rig: &Rig) -> Result<(), String> {
        self.process = None;
        let folder = Path::new(HOME).join("prometheus");
        let _ = std::fs::remove_dir_all(&folder);
        std::fs::create_dir(&folder).map_err(|why| why.to_string())?;
        let targets = Vec::from_iter(rig.machines.iter().map(|one| one.client.authority()));
        let scraped = format!("count(count_over_time(up[1m]) > 1) == {}", targets.len());
        let rule = json!({"alert": SCRAPED, "expr": scraped});
        let own = json!({"groups": [{"name": "chaos", "rules": [rule]}]});
        let settings = json!({
            "global": {"scrape_interval": "5s", "scrape_timeout": "5s", "evaluation_interval": "3s"},
            "rule_files": [self.rules, "own.yaml"],
            "scrape_configs": [{"job_name": "cairn", "static_configs": [{"targets": targets}]}],
        });
        write(&folder.join("own.yaml"), &own.to_string())?;
        write(&folder.join("prometheus.yml"), &settings.to_string())?;
        let mut command = Command::new("prometheus");
        command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
        command.arg(format!("--web.listen-address={PROMETHEUS}"));
        let log = rig.logs.join("prometheus.log");
        self.process = Some(spawn(command.current_dir(folder), &log)?);
        Ok(())
    }

    /// The alerts whose conditions hold, or `None` until Prometheus has tried every server twice.
    pub(crate) fn alerts(&mut self) -> Result<Option<Vec<Alert>>, String> {
        if let Some(status) = self.process.as_mut().and_then(ServerProcess::exited) {
            return Err(format!("Prometheus has ended with {status}"));
        }
        let call = Call::new("GET", "api/v1/rules").query("type", "alert");
        let response = client(PROMETHEUS)?.send(&call.signing(Signing::None));
        let Some(response) = response.ok().filter(|response| response.status == 200) else {
            return Ok(None);
        };
        let rules: Rules = serde_json::from_slice(&response.body).map_err(|why| why.to_string())?;
        let rules = rules.data.groups.into_iter().flat_map(|group| group.rules);
        let holding = rules.filter(|rule| rule.state != "inactive");
        let (own, alerts): (Vec<_>, Vec<_>) = holding.partition(|rule| rule.name == SCRAPED);
        Ok((!own.is_empty()).then_some(alerts))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_balancer_of_the_manual_gets_each_server_once() {
        let servers = ["a:1".to_owned(), "b:1".to_owned(), "c:1".to_owned()];
        let text = balancer_configuration(MANUAL, &servers).unwrap();
        assert!(text.contains("/health/ready") && text.contains(BALANCER));
        assert_eq!(text.matches(":1 check").count(), 3, "{text}");
        assert_eq!(balancer_configuration("```haproxy\n```", &servers), None);
    }
}
