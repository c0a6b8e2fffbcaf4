//! `cairn site`.

mod compare;
mod joining;
mod lacks;
mod unreadable;

use cairn_exchange::{
    Bandwidth, BucketOptions, ConflictPage, OptionsChange, PeerReport, Policy, Report, State,
};
use serde_json::{Value, json};

use super::Client;
use super::replication::printable;
use super::usage::{encoded, read};
use crate::args::{AdminArgs, ConflictPolicy, FirstBuckets, SiteCommand, SiteOptionsArgs};
use crate::{Fatal, console};

fn of_bucket(bucket: &str, rest: &str) -> String {
    format!("/v1/buckets/{}/{rest}", encoded(bucket))
}

/// Runs one command.
pub(crate) fn run(args: AdminArgs<SiteCommand>) -> Result<(), Fatal> {
    args.format.select();
    let client = Client::new(&args.store)?;
    let of_site = |site: &str| format!("/v1/sites/{}", encoded(site));
    match args.command {
        SiteCommand::Token {
            name,
            addresses,
            call,
            buckets,
        } => return print_token(&client, name, addresses, &call, buckets),
        SiteCommand::Share { bucket } => {
            show(&client.submit("POST", "/v1/site/share", &json!({ "bucket": bucket }))?)
        }
        SiteCommand::Defaults { versioning, local } => return defaults(&client, versioning, local),
        SiteCommand::Join(args) => return joining::join(&client, args),
        SiteCommand::Leave { force } => return joining::leave(&client, force),
        SiteCommand::List => show(&client.fetch("/v1/sites")?),
        SiteCommand::Remove { site } => {
            let before: Report = client.fetch("/v1/sites")?;
            let mut after: Report = read(&client.call("DELETE", &of_site(&site), Vec::new())?)?;
            // The owed versions of this site follow below.
            after.lost.clone_from(&before.lost);
            show(&after);
            lacks::show_parted(&before, &after.peers);
            unreadable::warn_of_parting(&before, Some(&site));
        }
        SiteCommand::Address { site, addresses } => {
            show(&client.submit("PUT", &of_site(&site), &json!({ "addresses": addresses }))?)
        }
        SiteCommand::Compare {
            buckets,
            with,
            repair,
        } => return compare::run(&client, buckets, with, repair),
        SiteCommand::Conflicts { bucket } => return conflicts(&client, &bucket),
        SiteCommand::Options(args) => return options(&client, args),
        SiteCommand::Bandwidth { limit, schedule } => {
            let Bandwidth { limit, schedule } = match limit {
                Some(_) => client.submit(
                    "PUT",
                    "/v1/site/bandwidth",
                    &json!(Bandwidth { limit, schedule }),
                )?,
                None => client.fetch::<Report>("/v1/sites")?.bandwidth,
            };
            schedule
                .iter()
                .for_each(|period| console::line(printable(period.trim())));
            console::line(printable(limit.as_deref().map_or("none", str::trim)));
        }
    }
    Ok(())
}

fn print_token(
    client: &Client,
    name: Option<String>,
    addresses: Vec<String>,
    call: &[String],
    buckets: FirstBuckets,
) -> Result<(), Fatal> {
    let mut site = serde_json::Map::new();
    site.insert("name".to_owned(), name.into());
    site.insert("addresses".to_owned(), addresses.into());
    // Older servers refuse fields that they do not know.
    if !call.is_empty() {
        site.insert("call".to_owned(), call.into());
    }
    if !buckets.local.is_empty() {
        site.insert("local".to_owned(), buckets.local.into());
    }
    if let Some(versioning) = buckets.versioning {
        site.insert("versioning".to_owned(), versioning.into());
    }
    let answer: Value = client.submit("POST", "/v1/site/token", &Value::Object(site))?;
    console::line(
        answer
            .get("token")
            .and_then(Value::as_str)
            .unwrap_or_default(),
    );
    Ok(())
}

fn defaults(client: &Client, versioning: Option<bool>, local: Option<bool>) -> Result<(), Fatal> {
    let report: Report = if versioning.or(local).is_some() {
        client.submit(
            "PUT",
            "/v1/site/defaults",
            &json!({ "versioning": versioning, "local": local }),
        )?
    } else {
        client.fetch("/v1/sites")?
    };
    let new = report.new_buckets.ok_or_else(|| {
        Fatal::new(
            "defaults",
            "this cluster is no site, or runs an older release",
        )
    })?;
    console::columns(&["versioning", "local"]);
    console::line(
        [new.versioning, new.local]
            .map(|is_on| if is_on { "on" } else { "off" })
            .join("\t"),
    );
    Ok(())
}

fn show(report: &Report) {
    if let Some(why) = &report.cut_off {
        console::notice(format_args!("WARNING: {}.", printable(why)));
    }
    let Some(own) = &report.site else {
        return console::notice(
            "This cluster is no site. `cairn site token` or `cairn site join` makes it one.",
        );
    };
    console::columns(&[
        "site",
        "id",
        "addresses",
        "lacks changes",
        "lacks bytes",
        "lag",
        "clock",
        "received bytes",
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
        number(peer.pending_bytes),
        known(peer.lag_seconds.map(|seconds| format!("{seconds}s"))),
        known(peer.clock_offset_ms.map(|millis| format!("{millis:+}ms"))),
        peer.received_bytes.to_string(),
        state,
    ];
    fields.join("\t")
}

fn conflicts(client: &Client, bucket: &str) -> Result<(), Fatal> {
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page: ConflictPage =
            client.fetch(&of_bucket(bucket, &format!("conflicts?after={after}")))?;
        if after.is_empty() {
            console::columns(&[
                "key",
                "older version",
                "its site",
                "current version",
                "its site",
                "state",
            ]);
        }
        for one in page.conflicts {
            let [older, current] = [one.older, one.current]
                .map(|one| format!("{}\t{}", one.version_id, one.site.as_deref().unwrap_or("-")));
            let state = if one.open {
                "open"
            } else if one.same_content {
                "same content"
            } else {
                "written since"
            };
            console::line(format_args!(
                "{}\t{older}\t{current}\t{state}",
                printable(&one.key)
            ));
        }
        next = page.next;
    }
    Ok(())
}

fn options(client: &Client, args: SiteOptionsArgs) -> Result<(), Fatal> {
    let path = of_bucket(&args.bucket, "site-options");
    let conflicts = args.conflicts.map(|policy| match policy {
        ConflictPolicy::LastWriter => Policy::LastWriter,
        ConflictPolicy::Manual => Policy::Manual,
    });
    let options: BucketOptions = match (args.ordered, conflicts, args.prefer) {
        (None, None, None) => client.fetch(&path)?,
        (ordered, conflicts, preferred_site) => client.submit(
            "PUT",
            &path,
            &json!(OptionsChange {
                ordered,
                conflicts,
                preferred_site
            }),
        )?,
    };
    let conflicts = match (options.conflicts, options.preferred_site) {
        (_, Some(site)) => format!("prefer {site}"),
        (Policy::Manual, None) => "manual".to_owned(),
        (Policy::LastWriter | Policy::PreferredSite, None) => "last-writer".to_owned(),
    };
    console::columns(&["bucket", "ordered", "conflicts"]);
    console::line(format_args!(
        "{}\t{}\t{conflicts}",
        args.bucket,
        if options.ordered { "on" } else { "off" }
    ));
    Ok(())
}
