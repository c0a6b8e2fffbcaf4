//! `cairn admin receipts` and `cairn admin witness`.

use cairn_node::text;
use cairn_receipts::{LogReport, Report, WitnessReport, WitnessedLog, Witnesses};
use serde::Deserialize;
use serde_json::json;

use super::usage::encoded;
use super::{Client, printable};
use crate::args::{LogArgs, ReceiptsCommand, WitnessCommand};
use crate::log_files::read_statement;
use crate::{Fatal, console};

const WITNESSES: &str = "/v1/receipts/witnesses";

#[derive(Deserialize)]
struct Logs {
    logs: Vec<Report>,
}

fn path(log: &LogArgs) -> String {
    match &log.bucket {
        Some(bucket) => format!("/v1/buckets/{}/receipts", encoded(bucket)),
        None => "/v1/cluster/receipts".to_owned(),
    }
}

pub(super) fn run(client: &Client, command: ReceiptsCommand) -> Result<(), Fatal> {
    match command {
        ReceiptsCommand::Enable {
            log,
            to,
            every,
            keep,
        } => {
            let settings = json!({ "to": to, "every_seconds": every, "keep_days": keep });
            show_key(&client.submit("PUT", &path(&log), &settings)?);
        }
        ReceiptsCommand::Show(log) => show(&client.fetch(&path(&log))?),
        ReceiptsCommand::List => {
            let Logs { logs } = client.fetch("/v1/receipts/logs")?;
            console::columns(&["bucket", "state", "entries", "files", "key", "problems"]);
            for one in logs {
                let problems = printable(&one.problems.join("; "));
                console::line(format_args!(
                    "{}\t{}\t{}\t{problems}",
                    one.bucket,
                    state(&one),
                    columns(&one.log)
                ));
            }
        }
        ReceiptsCommand::Disable(log) => show(&client.submit("DELETE", &path(&log), &json!({}))?),
        ReceiptsCommand::Erase { bucket, key } => {
            let log = LogArgs {
                bucket: Some(bucket),
                cluster: false,
            };
            show(&client.submit("POST", &(path(&log) + "/erase"), &json!({ "key": key }))?);
        }
        ReceiptsCommand::Resume { log, checkpoint } => {
            let given = checkpoint.as_deref().map(read_statement).transpose()?;
            let document =
                json!({ "checkpoint": given.map(|given| given.checkpoint().to_string()) });
            show_key(&client.submit("POST", &(path(&log) + "/resume"), &document)?);
        }
        ReceiptsCommand::Witnesses { policy } => {
            let chosen: Witnesses = match policy {
                Some(file) => {
                    client.submit("PUT", WITNESSES, &json!({ "policy": text::read(&file)? }))?
                }
                None => client.fetch(WITNESSES)?,
            };
            console::line(chosen.policy.trim_end());
        }
    }
    Ok(())
}

fn state(report: &Report) -> String {
    format!("{:?}", report.state).to_lowercase()
}

fn columns(log: &LogReport) -> String {
    format!(
        "{}\ts3://{}/{}\t{}",
        log.entries, log.to, log.prefix, log.key
    )
}

fn show_key(report: &Report) {
    let LogReport {
        key, to, prefix, ..
    } = &report.log;
    console::notice(format_args!(
        "The log is written to s3://{to}/{prefix}. Its public key is:"
    ));
    console::line(key);
}

fn show(report: &Report) {
    console::line(format_args!("state\t{}", state(report)));
    console::line(format_args!("every\t{} seconds", report.every_seconds));
    match report.keep_days {
        0 => console::line("keeps\tall entries"),
        days => console::line(format_args!("keeps\t{days} days")),
    }
    if report.erasing != 0 {
        console::line(format_args!("erasing\t{} keys", report.erasing));
    }
    console::line(format_args!("log\t{}", columns(&report.log)));
    for log in &report.earlier {
        console::line(format_args!("earlier\t{}", columns(log)));
    }
    for problem in &report.problems {
        console::line(format_args!("problem\t{}", printable(problem)));
    }
}

pub(super) fn witness(client: &Client, command: &WitnessCommand) -> Result<(), Fatal> {
    let show_log =
        |log: &WitnessedLog| console::line(format_args!("log\t{}\t{}", log.entries, log.key));
    let trust = |key: &str, trusted: bool| {
        client.submit(
            "POST",
            "/v1/witness/logs",
            &json!({ "key": key, "trusted": trusted }),
        )
    };
    match command {
        WitnessCommand::Enable { name } => {
            let report: WitnessReport =
                client.submit("PUT", "/v1/witness", &json!({ "name": name }))?;
            console::line(report.key.unwrap_or_default());
        }
        WitnessCommand::Show => {
            let report: WitnessReport = client.fetch("/v1/witness")?;
            let none = "none: the witness signs nothing until `cairn admin witness enable`";
            console::line(format_args!(
                "key\t{}",
                report.key.as_deref().unwrap_or(none)
            ));
            report.logs.iter().for_each(show_log);
        }
        WitnessCommand::Add { key } => show_log(&trust(key, true)?),
        WitnessCommand::Remove { key } => drop::<WitnessedLog>(trust(key, false)?),
    }
    Ok(())
}
