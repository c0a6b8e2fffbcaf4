//! Prometheus reads a server, evaluates the alert rules, and has data for every panel of the dashboard.

use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_compat_suite::{Call, Client, Signing};
use cairn_harness::ServerProcess;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Site, free_port};
use cairn_tests::skip;
use cairn_tests::tools::must_run;
use serde_json::Value;

use crate::sites::pair::{Pair, Place};

const PROMETHEUS: &str = "/usr/bin/prometheus";
const PROMTOOL: &str = "/usr/bin/promtool";
const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../monitoring");
/// Metrics of the metadata audit. A server has them after the first one, an hour after its start.
const AUDIT: &str = "cairn_mark_";
/// Metrics that need a port for other sites, and another site.
const SITES: &str = "cairn_site_";

/// Returns whether a program is installed. Otherwise, the running test is marked as skipped.
fn is_installed(program: &str) -> bool {
    let is_installed = Path::new(program).exists();
    if !is_installed {
        skip::missing_tool(program);
    }
    is_installed
}

#[test]
fn the_alert_rules_fire_when_they_should() {
    if is_installed(PROMTOOL) {
        let mut tests = Command::new(PROMTOOL);
        must_run(
            tests
                .args(["test", "rules", "prometheus-alerts-test.yaml"])
                .current_dir(FOLDER),
        );
    }
}

/// A running Prometheus. It is killed when the value is dropped.
struct Prometheus {
    _process: ServerProcess,
    client: Client,
}

impl Prometheus {
    /// Starts a Prometheus that reads the metrics of `target` every second.
    fn start(home: &Path, target: &str) -> Self {
        let settings = format!(
            "global: {{scrape_interval: 1s, evaluation_interval: 1s}}\n\
             rule_files: ['{FOLDER}/prometheus-alerts.yaml']\n\
             scrape_configs:\n  - job_name: cairn\n    static_configs: [{{targets: ['{target}']}}]\n"
        );
        let file = home.join("prometheus.yml");
        std::fs::write(&file, settings).expect("the file is written");
        let listen = format!("127.0.0.1:{}", free_port());
        let mut command = Command::new(PROMETHEUS);
        command.arg("--config.file").arg(file);
        command
            .arg("--storage.tsdb.path")
            .arg(home.join("prometheus"));
        command.args(["--web.listen-address", &listen, "--log.level", "error"]);
        let log = home.join("prometheus.log");
        Self {
            _process: ServerProcess::start(&mut command, &log).expect("Prometheus starts"),
            client: Client::new(&format!("http://{listen}"), "", "").expect("the URL is valid"),
        }
    }

    /// Returns the `data` of an answer.
    fn ask(&self, path: &str, query: &[(&str, &str)]) -> Result<Value, String> {
        let call = Call::new("GET", path).signing(Signing::None);
        let call = query
            .iter()
            .fold(call, |call, (name, value)| call.query(name, value));
        let answer = self.client.send(&call).map_err(|why| why.to_string())?;
        let answer: Value = serde_json::from_str(&answer.text()).map_err(|why| why.to_string())?;
        let data = answer.get("data").cloned();
        data.ok_or_else(|| answer.to_string())
    }

    /// Checks that all rules were evaluated without an error.
    fn rules_work(&self) -> Result<(), String> {
        let rules = self.ask("api/v1/rules", &[])?;
        let rules = rules.pointer("/groups/0/rules").and_then(Value::as_array);
        let mut rules = rules.ok_or("no rules")?.iter();
        let wrong = rules.find(|rule| rule.get("health").is_none_or(|health| health != "ok"));
        wrong.map_or(Ok(()), |rule| Err(rule.to_string()))
    }

    /// Checks that a query finds something.
    fn finds(&self, query: &str) -> Result<(), String> {
        let found = self.ask("api/v1/query", &[("query", query)])?;
        match found.get("result").and_then(Value::as_array) {
            Some(series) if !series.is_empty() => Ok(()),
            _ => Err(format!("nothing for {query}")),
        }
    }
}

/// Returns the queries of the dashboard as Grafana sends them.
fn queries() -> Vec<String> {
    let file = PathBuf::from(FOLDER).join("grafana-dashboard.json");
    let text = std::fs::read_to_string(file).expect("the dashboard exists");
    let dashboard: Value = serde_json::from_str(&text).expect("the dashboard is JSON");
    let panels = dashboard.get("panels").and_then(Value::as_array);
    let panels = panels.expect("it has panels").iter();
    let targets = panels.filter_map(|panel| panel.get("targets")?.as_array());
    let queries = targets
        .flatten()
        .filter_map(|target| target.get("expr")?.as_str());
    let sent = |query: &str| {
        let query = query.replace("$job", "cairn").replace("$instance", ".*");
        query.replace("$__rate_interval", "10s")
    };
    queries.map(sent).collect()
}

#[test]
fn prometheus_has_data_for_every_panel_of_the_dashboard() {
    if !is_installed(PROMETHEUS) {
        return;
    }
    let mut site = Site::new(2);
    site.arguments = vec![
        "--notify".to_owned(),
        "orders=http://127.0.0.1:1".to_owned(),
    ];
    let server = site.start();
    make_bucket(&server.client, "first");
    must_put(&server.client, "first/key", &[7; 10_000]);
    let missing = server.client.send(&Call::new("GET", "first/other"));
    assert_eq!(missing.expect("the server answers").status, 404);

    let target = server.endpoint.trim_start_matches("http://");
    let prometheus = Prometheus::start(site.home(), target);
    eventually("the alert rules work", HANG_LIMIT, || {
        prometheus.rules_work()
    });
    let queries = queries();
    assert!(queries.len() > 30, "{queries:?}");
    let is_exported = |query: &&String| !query.contains(AUDIT) && !query.contains(SITES);
    for query in queries.iter().filter(is_exported) {
        eventually("a panel has data", HANG_LIMIT, || prometheus.finds(query));
    }
    server.stop();
}

#[test]
fn a_site_has_the_series_of_its_panels_and_alerts() {
    if !is_installed(PROMETHEUS) {
        return;
    }
    let places = Place::two();
    let pair = Pair::joined(&places);
    let [east, _] = &places;
    let target = pair.east.endpoint.trim_start_matches("http://");
    let prometheus = Prometheus::start(east.site.home(), target);
    let rules = std::fs::read_to_string(format!("{FOLDER}/prometheus-alerts.yaml")).unwrap();
    let words = rules.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let mut queries = queries();
    queries.extend(words.map(str::to_owned));
    queries.retain(|query| query.contains(SITES));
    assert!(queries.len() > 10, "{queries:?}");
    for query in &queries {
        eventually("a query has data", HANG_LIMIT, || prometheus.finds(query));
    }
}
