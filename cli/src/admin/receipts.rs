//! `cairn admin receipts` and `cairn admin witness`.

use cairn_api::receipts::{
    AllReceiptLogs, EraseEntries, LogReport, LogSettings, NewWitness, ReceiptLogs, ResumeLog,
    TrustLog, WitnessReport, WitnessedLog, Witnesses,
};
use cairn_host::text;

use super::Client;
use super::usage::{encoded, read};
use crate::Fatal;
use crate::args::{LogArgs, ReceiptsCommand, WitnessCommand};
use crate::console::{self, printable};
use crate::log_files::read_statement;

const WITNESSES: &str = "/v1/receipts/witnesses";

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
            let settings = LogSettings {
                to,
                every_seconds: every,
                keep_days: keep,
            };
            console::report(&client.submit("PUT", &path(&log), &settings)?, show_key);
        }
        ReceiptsCommand::Show(log) => console::report(&client.fetch(&path(&log))?, show),
        ReceiptsCommand::List => console::report(&client.fetch("/v1/receipts/logs")?, list),
        ReceiptsCommand::Disable(log) => {
            console::report(
                &read(&client.call("DELETE", &path(&log), Vec::new())?)?,
                show,
            );
        }
        ReceiptsCommand::Erase { bucket, key } => {
            let path = format!("/v1/buckets/{}/receipts/erase", encoded(&bucket));
            console::report(&client.submit("POST", &path, &EraseEntries { key })?, show);
        }
        ReceiptsCommand::Resume { log, checkpoint } => {
            let given = checkpoint.as_deref().map(read_statement).transpose()?;
            let checkpoint = given.map(|given| given.checkpoint().to_string());
            let path = path(&log) + "/resume";
            console::report(
                &client.submit("POST", &path, &ResumeLog { checkpoint })?,
                show_key,
            );
        }
        ReceiptsCommand::Witnesses { policy } => {
            let chosen: Witnesses = match policy.as_deref().map(text::read).transpose()? {
                Some(policy) => client.submit("PUT", WITNESSES, &Witnesses { policy })?,
                None => client.fetch(WITNESSES)?,
            };
            console::report(&chosen, |chosen| console::line(chosen.policy.trim_end()));
        }
    }
    Ok(())
}

fn list(all: &AllReceiptLogs) {
    console::table(
        &["bucket", "state", "entries", "files", "key", "problems"],
        "No bucket has a transparency log.",
    );
    for one in &all.logs {
        let problems = printable(&one.problems.join("; "));
        console::line(format_args!(
            "{}\t{}\t{}\t{problems}",
            one.bucket,
            one.state.name(),
            columns(&one.log)
        ));
    }
}

fn columns(log: &LogReport) -> String {
    format!(
        "{}\ts3://{}/{}\t{}",
        log.entries, log.to, log.prefix, log.key
    )
}

fn show_key(report: &ReceiptLogs) {
    let LogReport {
        key, to, prefix, ..
    } = &report.log;
    console::notice(format_args!(
        "The log is written to s3://{to}/{prefix}. Its public key is:"
    ));
    console::line(key);
}

fn show(report: &ReceiptLogs) {
    console::line(format_args!("state\t{}", report.state.name()));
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
    let trust = |key: &str, trusted: bool| -> Result<WitnessedLog, Fatal> {
        let key = key.to_owned();
        client.submit("POST", "/v1/witness/logs", &TrustLog { key, trusted })
    };
    match command {
        WitnessCommand::Enable { name } => {
            let new = NewWitness { name: name.clone() };
            let report: WitnessReport = client.submit("PUT", "/v1/witness", &new)?;
            console::report(&report, |report| {
                console::line(report.key.as_deref().unwrap_or_default())
            });
        }
        WitnessCommand::Show => {
            let report: WitnessReport = client.fetch("/v1/witness")?;
            let none = "none: the witness signs nothing until `cairn admin witness enable`";
            console::report(&report, |report| {
                console::line(format_args!(
                    "key\t{}",
                    report.key.as_deref().unwrap_or(none)
                ));
                report.logs.iter().for_each(show_log);
            });
        }
        WitnessCommand::Add { key } => console::report(&trust(key, true)?, show_log),
        WitnessCommand::Remove { key } => console::report(&trust(key, false)?, |_| ()),
    }
    Ok(())
}
