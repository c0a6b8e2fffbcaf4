//! `cairn site`.

mod compare;
mod joining;
mod lacks;
mod unreadable;

use std::ops::ControlFlow;

use cairn_api::routes;
use cairn_api::sites::{
    Bandwidth, BucketOptions, DefaultsChange, ListedConflict, NewSite, OptionsChange, PeerReport,
    Policy, Report, ShareRequest, State,
};
use cairn_node::borrowed_identity::TokenAction;
use cairn_placement::amounts::size;

use super::{Client, jobs};
use crate::Fatal;
use crate::args::{
    AdminArgs, ConflictPolicy, SiteCommand, SiteOptionsArgs, SizeArgs, WaitArgs, Waiting,
};
use crate::console::{self, printable};

/// Runs one command.
pub(crate) fn run(args: AdminArgs<SiteCommand>) -> Result<(), Fatal> {
    args.format.select();
    let client = Client::new(&args.store)?;
    match args.command {
        SiteCommand::Token {
            name,
            addresses,
            call,
            buckets,
            action,
        } => {
            if let Some(action) = action.chosen() {
                return manage_tokens(&client, &action);
            }
            let site = NewSite {
                name,
                addresses,
                call,
                local: buckets.local,
                versioning: buckets.versioning,
            };
            console::restrict_output()?;
            let token = client.submit(routes::SiteToken, &site)?;
            console::report(&token, |token| console::line(&token.token));
        }
        SiteCommand::Share { bucket, waiting } => show(&share(&client, bucket, waiting)?),
        SiteCommand::Defaults { versioning, local } => return defaults(&client, versioning, local),
        SiteCommand::Join(args) => return joining::join(&client, args),
        SiteCommand::Leave { force } => return joining::leave(&client, force),
        SiteCommand::List => show(&client.request(routes::Sites)?),
        SiteCommand::Remove { site, force } => {
            let before = client.request(routes::Sites)?;
            let mut after = client.request(routes::RemoveSite::new(&site).force(force))?;
            // The owed versions of this site follow below.
            after.lost.clone_from(&before.lost);
            show(&after);
            lacks::show_parted(&before, &after.peers);
        }
        SiteCommand::Address { site, addresses } => {
            let request = NewSite {
                addresses,
                ..NewSite::default()
            };
            show(&client.submit(routes::RelocateSite::new(&site), &request)?);
        }
        SiteCommand::Compare {
            buckets,
            with,
            repair,
            waiting,
        } => return compare::run(&client, buckets, with, repair.then_some(waiting)),
        SiteCommand::Conflicts { bucket } => return conflicts(&client, &bucket),
        SiteCommand::Options(args) => return options(&client, args),
        SiteCommand::Bandwidth { limit, schedule } => {
            let bandwidth = match limit {
                Some(_) => client.submit(routes::LimitSite, &Bandwidth { limit, schedule })?,
                None => client.request(routes::Sites)?.bandwidth,
            };
            console::report(&bandwidth, print_bandwidth);
        }
    }
    Ok(())
}

fn manage_tokens(client: &Client, action: &TokenAction) -> Result<(), Fatal> {
    let revoke = routes::RevokeSiteToken::new();
    let left = match action {
        TokenAction::List => client.request(routes::SiteTokens)?,
        TokenAction::Revoke(id) => client.request(revoke.id(id))?,
        TokenAction::RevokeAll => client.request(revoke)?,
    };
    crate::token::show_tokens(&left);
    Ok(())
}

fn print_bandwidth(bandwidth: &Bandwidth) {
    for period in &bandwidth.schedule {
        console::line(printable(period.trim()));
    }
    console::line(printable(
        bandwidth.limit.as_deref().map_or("none", str::trim),
    ));
}

fn share(client: &Client, bucket: String, waiting: WaitArgs) -> Result<Report, Fatal> {
    let request = ShareRequest { bucket };
    let report = client.submit(routes::ShareBucket, &request)?;
    if !waiting.waits(Waiting::NoWait) {
        return Ok(report);
    }
    wait_while(client, |report| {
        report.sharing_buckets.contains(&request.bucket)
    })
}

/// Shows the transfers from the other sites for as long as `is_busy` holds, and returns the last status.
fn wait_while(client: &Client, is_busy: impl Fn(&Report) -> bool) -> Result<Report, Fatal> {
    jobs::poll(|| {
        let report = client.request(routes::Sites)?;
        Ok(if is_busy(&report) {
            ControlFlow::Continue(progress(&report))
        } else {
            ControlFlow::Break(report)
        })
    })
}

fn progress(report: &Report) -> String {
    let of_peer = |peer: &PeerReport| match &peer.problem {
        Some(problem) => format!("{}: {problem}", peer.site.name),
        None => format!(
            "{}: {} received, {} versions in transit",
            peer.site.name,
            size(peer.received_bytes),
            peer.waiting_versions
        ),
    };
    printable(
        &report
            .peers
            .iter()
            .map(of_peer)
            .collect::<Vec<_>>()
            .join("; "),
    )
}

fn defaults(client: &Client, versioning: Option<bool>, local: Option<bool>) -> Result<(), Fatal> {
    let report: Report = if versioning.or(local).is_some() {
        client.submit(
            routes::ChangeSiteDefaults,
            &DefaultsChange { versioning, local },
        )?
    } else {
        client.request(routes::Sites)?
    };
    let new = report
        .new_buckets
        .ok_or_else(|| Fatal::new("defaults", "this cluster is not a site"))?;
    console::report(&new, |new| {
        console::columns(&["versioning", "local"]);
        let switches = [new.versioning, new.local].map(|is_on| if is_on { "on" } else { "off" });
        console::line(switches.join("\t"));
    });
    Ok(())
}

fn show(report: &Report) {
    console::report(report, print_sites);
}

fn print_sites(report: &Report) {
    if let Some(why) = &report.cut_off {
        console::notice(format_args!("WARNING: {}.", printable(why)));
    }
    let Some(own) = &report.site else {
        return console::notice(
            "Multi-site replication is not configured. Set it up with `cairn site token` or `cairn site join`.",
        );
    };
    console::columns(&[
        "site",
        "id",
        "addresses",
        "pending",
        "pending data",
        "lag",
        "clock",
        "received",
        "state",
    ]);
    let state = match report.state {
        State::Joining => "joining: it answers no clients until it has everything",
        State::Uniting => {
            "uniting: it serves its own buckets, while the sites copy those of each other"
        }
        State::CatchingUp => {
            "restored: it accepts no writes until it has heard from all other sites"
        }
        State::Removed => "removed: it accepts no writes, and gets no changes",
        State::Ready | State::Alone if report.cut_off.is_some() => {
            "cut off: it accepts writes, but replicates nothing"
        }
        State::Ready | State::Alone if report.unready.is_some() => {
            "returning: it answers requests, but is not ready until it has caught up"
        }
        State::Ready | State::Alone => "ready",
    };
    console::line(format_args!(
        "{}\t{}\t{}\t-\t-\t-\t-\t-\tthis site, {state}",
        own.name,
        own.id,
        addresses_of(&own.addresses)
    ));
    report
        .peers
        .iter()
        .for_each(|peer| console::line(line_of(peer)));
    if report.undecided_conflicts > 0 {
        console::notice(format_args!(
            "Undecided conflicts: {}. `cairn site conflicts BUCKET` lists them.",
            report.undecided_conflicts
        ));
    }
    for restriction in &report.restrictions {
        let message = printable(&restriction.message);
        console::notice(format_args!("{}: {message}", restriction.time));
    }
    lacks::show(report);
    unreadable::show(report);
    show_buckets(report);
}

/// Names the buckets that not all sites have.
fn show_buckets(report: &Report) {
    for buckets in report
        .local_buckets
        .chunk_by(|one, next| one.site == next.site)
    {
        let names: Vec<&str> = buckets.iter().map(|bucket| bucket.name.as_str()).collect();
        let site = buckets.first().map_or("", |bucket| &bucket.site);
        console::notice(format_args!(
            "Local buckets of {site}: {}",
            printable(&names.join(", "))
        ));
    }
    for name in &report.sharing_buckets {
        console::notice(format_args!(
            "The bucket {name} is being shared. The lag is unknown until all of its versions are counted."
        ));
    }
    for bucket in &report.shadowed_buckets {
        let (name, owner) = (&bucket.name, printable(&bucket.owner));
        console::notice(format_args!(
            "The shared bucket {name} of {owner} cannot be reached at this site until the other bucket with its name is deleted."
        ));
    }
}

fn addresses_of(addresses: &[String]) -> String {
    if addresses.is_empty() {
        return "none".to_owned();
    }
    addresses.join(",")
}

fn line_of(peer: &PeerReport) -> String {
    let known = |text: Option<String>| text.unwrap_or_else(|| "unknown".to_owned());
    let number = |number: Option<u64>| known(number.map(|number| number.to_string()));
    let mut state = match (&peer.problem, &peer.last_contact) {
        (Some(problem), Some(contact)) => format!("last heard at {contact}; {problem}"),
        (Some(problem), None) => format!("not heard yet; {problem}"),
        (None, None) => "not heard yet".to_owned(),
        (None, Some(contact)) if peer.is_silent => format!("last heard at {contact}"),
        (None, Some(_)) if peer.waiting_versions > 0 => format!(
            "connected; receiving {} versions with {} bytes",
            peer.waiting_versions, peer.waiting_bytes
        ),
        (None, Some(_)) => "connected".to_owned(),
    };
    if let Some(relay) = &peer.relay {
        state = format!("{state}; through {relay}");
    }
    if peer.different_buckets > 0 {
        state = format!("{state}; buckets that differ: {}", peer.different_buckets);
    }
    if peer.accounts_differ {
        state.push_str("; accounts differ");
    }
    if peer.repairing {
        state.push_str("; repairing");
    }
    if !peer.different_options.is_empty() {
        state.push_str("; other options: ");
        state.push_str(&peer.different_options.join(", "));
    }
    state.push_str(&lacks::summary(peer));
    let fields = [
        peer.site.name.clone(),
        peer.site.id.clone(),
        addresses_of(&peer.site.addresses),
        number(peer.pending_changes),
        known(
            peer.pending_bytes
                .map(|bytes| SizeArgs::default().format(bytes)),
        ),
        known(peer.lag_seconds.map(|seconds| format!("{seconds}s"))),
        known(peer.clock_offset_ms.map(|millis| format!("{millis:+}ms"))),
        SizeArgs::default().format(peer.received_bytes),
        state,
    ];
    fields.join("\t")
}

fn conflicts(client: &Client, bucket: &str) -> Result<(), Fatal> {
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = client.request(routes::BucketConflicts::new(bucket).after(&after))?;
        if after.is_empty() {
            console::table(
                &[
                    "key",
                    "older version",
                    "its site",
                    "current version",
                    "its site",
                    "state",
                ],
                "The bucket has no conflicts.",
            );
        }
        for conflict in &page.conflicts {
            console::report(conflict, print_conflict);
        }
        next = page.next;
    }
    Ok(())
}

fn print_conflict(conflict: &ListedConflict) {
    let [older, current] = [&conflict.older, &conflict.current]
        .map(|one| format!("{}\t{}", one.version_id, one.site.as_deref().unwrap_or("-")));
    let state = if conflict.open {
        "open"
    } else if conflict.same_content {
        "same content"
    } else {
        "written since"
    };
    let key = printable(&conflict.key);
    console::line(format_args!("{key}\t{older}\t{current}\t{state}"));
}

fn options(client: &Client, args: SiteOptionsArgs) -> Result<(), Fatal> {
    let conflicts = args.conflicts.map(|policy| match policy {
        ConflictPolicy::LastWriter => Policy::LastWriter,
        ConflictPolicy::Manual => Policy::Manual,
    });
    let options: BucketOptions = match (conflicts, args.prefer) {
        (None, None) => client.request(routes::SiteOptions::new(&args.bucket))?,
        (conflicts, preferred_site) => client.submit(
            routes::ChangeSiteOptions::new(&args.bucket),
            &OptionsChange {
                ordered: None,
                conflicts,
                preferred_site,
            },
        )?,
    };
    let conflicts = match (options.conflicts, &options.preferred_site) {
        (_, Some(site)) => format!("prefer {site}"),
        (Policy::Manual, None) => "manual".to_owned(),
        (Policy::LastWriter | Policy::PreferredSite, None) => "last-writer".to_owned(),
    };
    console::report(&options, |options| {
        let ordered = if options.ordered { "on" } else { "off" };
        console::columns(&["bucket", "ordered", "conflicts"]);
        console::line(format_args!("{}\t{ordered}\t{conflicts}", args.bucket));
    });
    Ok(())
}
