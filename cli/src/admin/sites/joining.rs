//! `cairn site join` and `cairn site leave`.

use std::io::Read as _;

use cairn_api::routes;
use cairn_api::sites::{JoinCheck, JoinKind, Joining, LeaveRequest, Report, State};

use super::{Client, printable};
use crate::args::{SiteJoinArgs, Waiting};
use crate::{Fatal, console};

/// A token is much shorter than this.
const TOKEN_LEN_MAX: u64 = 16 << 10;

pub(super) fn join(client: &Client, args: SiteJoinArgs) -> Result<(), Fatal> {
    let request = Joining {
        token: args.token.map_or_else(token_from_input, Ok)?,
        name: args.name,
        addresses: args.addresses,
        local: args.local,
        allow_access: args.allow_access,
        drop_forgotten: args.drop_forgotten,
        renumber: args.renumber,
        after: None,
    };
    if args.dry_run {
        return dry_run(client, request);
    }
    let mut report = client.submit(routes::JoinSites, &request)?;
    console::notice(if report.state == State::Uniting {
        "This store has joined, and goes on serving the buckets that only it has. Use them at other sites when `cairn site list` here shows it as ready, with a lag of 0."
    } else {
        "This cluster has joined and copies the other sites. Send clients to it when `cairn site list` shows it as ready."
    });
    for warning in &report.join_warnings {
        console::notice(printable(warning));
    }
    if args.waiting.waits(Waiting::NoWait) {
        report = Report {
            join_warnings: report.join_warnings,
            ..await_readiness(client)?
        };
    }
    console::report(&report, |_| {});
    Ok(())
}

fn await_readiness(client: &Client) -> Result<Report, Fatal> {
    let report = super::wait_while(client, |report| match report.state {
        State::Joining | State::Uniting | State::CatchingUp => true,
        State::Ready => report.unready.is_some(),
        State::Alone | State::Removed => false,
    })?;
    if report.state != State::Ready {
        return Err(Fatal::new(
            "join",
            "this site was removed or has left before it was ready",
        ));
    }
    console::notice("This site is ready.");
    Ok(report)
}

fn dry_run(client: &Client, mut request: Joining) -> Result<(), Fatal> {
    loop {
        let check = client.submit(routes::CheckJoin, &request)?;
        console::report(&check, |check| {
            for row in &check.dropped {
                console::line(format_args!("drop\t{}", printable(row)));
            }
        });
        if check.next.is_none() {
            return show_check(check);
        }
        request.after = check.next;
    }
}

fn show_check(check: JoinCheck) -> Result<(), Fatal> {
    for change in &check.renumbered {
        let text = format!(
            "the account {} needs {} instead of {}",
            change.account, change.new, change.old
        );
        console::line(format_args!("number\t{}", printable(&text)));
    }
    for bucket in &check.merged_buckets {
        console::line(format_args!("merge\t{}", printable(bucket)));
    }
    for collision in &check.collisions {
        console::line(format_args!("collision\t{}", printable(collision)));
    }
    for access in &check.new_access {
        console::line(format_args!("access\t{}", printable(access)));
    }
    if let Some(why) = check.refusal {
        return Err(Fatal::new("the join would be refused", printable(&why)));
    }
    console::notice(match check.kind {
        JoinKind::Empty => "This empty cluster can join. Nothing was changed.",
        JoinKind::WithData => "This store can join with its data. Nothing was changed.",
        JoinKind::Return => "This site can return. Nothing was changed.",
    });
    Ok(())
}

fn token_from_input() -> Result<String, Fatal> {
    if console::is_attended() {
        console::notice("Paste the token, and end with Ctrl-D.");
    }
    let mut token = String::new();
    let read = std::io::stdin()
        .take(TOKEN_LEN_MAX)
        .read_to_string(&mut token);
    read.map(|_| token)
        .map_err(|error| Fatal::new("the token on standard input", error))
}

pub(super) fn leave(client: &Client, force: bool) -> Result<(), Fatal> {
    let before = client.request(routes::Sites)?;
    let departure = client.submit(routes::LeaveSites, &LeaveRequest { force })?;
    console::report(&departure, |_| {});
    console::notice(
        "This cluster is an ordinary store again. It keeps its buckets, and all access keys go on working here.",
    );
    if force {
        console::notice("Its buckets lack what had not arrived from the other sites.");
        super::lacks::show_parted(&before, &[]);
    }
    if departure.needs_removal {
        console::notice(format_args!(
            "No other site has heard of it. Run `cairn site remove {}` at one of them.",
            printable(&departure.name)
        ));
    }
    Ok(())
}
