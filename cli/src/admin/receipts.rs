//! `cairn admin receipts` and `cairn admin witness`.

use cairn_api::receipts::{
    AllReceiptLogs, EraseEntries, LogReport, LogSettings, NewWitness, ReceiptLogs, ResumeLog,
    TrustLog, WitnessedLog, Witnesses,
};
use cairn_api::routes;
use cairn_host::text;

use super::Client;
use crate::Fatal;
use crate::args::{ReceiptsCommand, WitnessCommand};
use crate::console::{self, printable};
use crate::log_files::read_statement;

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
            let logs = match &log.bucket {
                Some(bucket) => client.submit(routes::EnableReceipts::new(bucket), &settings)?,
                None => client.submit(routes::EnableReceiptsOfCluster, &settings)?,
            };
            console::report(&logs, show_key);
        }
        ReceiptsCommand::Show(log) => {
            let logs = match &log.bucket {
                Some(bucket) => client.request(routes::ReceiptLogs::new(bucket))?,
                None => client.request(routes::ReceiptLogsOfCluster)?,
            };
            console::report(&logs, show);
        }
        ReceiptsCommand::List => console::report(&client.request(routes::AllReceiptLogs)?, list),
        ReceiptsCommand::Disable(log) => {
            let logs = match &log.bucket {
                Some(bucket) => client.request(routes::DisableReceipts::new(bucket))?,
                None => client.request(routes::DisableReceiptsOfCluster)?,
            };
            console::report(&logs, show);
        }
        ReceiptsCommand::Erase { bucket, key } => {
            let route = routes::EraseEntries::new(&bucket);
            console::report(&client.submit(route, &EraseEntries { key })?, show);
        }
        ReceiptsCommand::Resume { log, checkpoint } => {
            let given = checkpoint.as_deref().map(read_statement).transpose()?;
            let checkpoint = given.map(|given| given.checkpoint().to_string());
            let request = ResumeLog { checkpoint };
            let logs = match &log.bucket {
                Some(bucket) => client.submit(routes::ResumeReceipts::new(bucket), &request)?,
                None => client.submit(routes::ResumeReceiptsOfCluster, &request)?,
            };
            console::report(&logs, show_key);
        }
        ReceiptsCommand::Witnesses { policy } => {
            let chosen: Witnesses = match policy.as_deref().map(text::read).transpose()? {
                Some(policy) => client.submit(routes::ChooseWitnesses, &Witnesses { policy })?,
                None => client.request(routes::Witnesses)?,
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
        client.submit(routes::TrustLog, &TrustLog { key, trusted })
    };
    match command {
        WitnessCommand::Enable { name } => {
            let new = NewWitness { name: name.clone() };
            let report = client.submit(routes::EnableWitness, &new)?;
            console::report(&report, |report| {
                console::line(report.key.as_deref().unwrap_or_default())
            });
        }
        WitnessCommand::Show => {
            let report = client.request(routes::Witness)?;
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
