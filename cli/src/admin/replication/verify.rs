//! `cairn admin replication verify`.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Deserialize;

use super::{Client, Rule, Rules, encoded, path, printable, read};
use crate::{Fatal, console};

/// The time between two looks at a repair.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The looks at a repair, or the pages of a comparison, between two lines about the progress.
const STEPS_PER_NOTICE: u64 = 100;
/// The seconds before the repetitions of a request. A run of hours should survive a restart of either store.
const PAUSES: [u64; 4] = [1, 5, 20, 60];

#[derive(Debug, Deserialize)]
struct Difference {
    key: String,
    version_id: String,
    kind: String,
    message: String,
}

#[derive(Debug, Deserialize)]
struct Page {
    equal: u64,
    pending: u64,
    not_selected: u64,
    differences: Vec<Difference>,
    /// An older server does not look for damage in the source, and does not send this.
    destination_damage_unknown: Option<bool>,
    next: Option<String>,
}

#[derive(Debug, Default)]
struct Totals {
    pages: u64,
    equal: u64,
    different: u64,
    pending: u64,
    not_selected: u64,
    /// The differences that no repair of the destination removes.
    unreadable: u64,
    is_source_unchecked: bool,
    is_destination_unchecked: bool,
}

impl Totals {
    fn add(&mut self, page: &Page) {
        self.pages += 1;
        self.equal += page.equal;
        self.different += page.differences.len() as u64;
        self.pending += page.pending;
        self.not_selected += page.not_selected;
        let differences = page.differences.iter();
        let unreadable = differences.filter(|one| one.kind.ends_with("unreadable"));
        self.unreadable += unreadable.count() as u64;
        self.is_source_unchecked |= page.destination_damage_unknown.is_none();
        self.is_destination_unchecked |= page.destination_damage_unknown == Some(true);
    }

    /// Says how much the equality proves.
    fn scope(&self, bucket: &str) -> String {
        let damage = match (self.is_source_unchecked, self.is_destination_unchecked) {
            (true, _) => "This server runs an older release, which does not check for known damage",
            (false, true) => {
                "The destination does not report damage, so its replicas may be unreadable"
            }
            (false, false) => "Only damage that either store has already noticed is found",
        };
        format!(
            "Metadata was compared, and contents were not read. {damage}. `cairn admin job submit verify s3://{bucket} \
             --versions all --wait` reads the source."
        )
    }

    fn describe(&self) -> String {
        format!(
            "{} equal, {} different, {} pending, {} not selected",
            self.equal, self.different, self.pending, self.not_selected
        )
    }
}

/// A destination of a bucket.
struct Destination<'a> {
    client: &'a Client,
    bucket: &'a str,
    arn: &'a str,
}

pub(super) fn run(
    client: &Client,
    bucket: &str,
    repairs: bool,
    only: Option<String>,
    after: Option<String>,
) -> Result<(), Fatal> {
    let enabled = rules(client, bucket)?
        .into_iter()
        .filter(|rule| rule.enabled);
    let mut arns: BTreeSet<String> = enabled.map(|rule| rule.destination).collect();
    arns.retain(|arn| only.as_ref().is_none_or(|only| only == arn));
    if arns.is_empty() {
        let wanted = only.as_deref().unwrap_or("a destination");
        return Err(Fatal::new(
            bucket,
            format_args!("no enabled replication rule names {wanted}"),
        ));
    }
    console::columns(&["destination", "key", "version", "difference", "message"]);
    let (mut different, mut unreadable) = (0, 0);
    for arn in &arns {
        let destination = Destination {
            client,
            bucket,
            arn,
        };
        if repairs {
            destination.repair()?;
        }
        let totals = destination.compare(after.clone())?;
        console::notice(format_args!("{arn}: {}", totals.describe()));
        console::notice(format_args!("{}", totals.scope(bucket)));
        different += totals.different;
        unreadable += totals.unreadable;
    }
    if different == 0 {
        return Ok(());
    }
    let advice = if unreadable != 0 {
        "The lines of unreadable versions say how to heal them"
    } else if repairs {
        "They cannot be sent, or would hide something in the destination"
    } else {
        "--repair sends what is missing"
    };
    Err(Fatal::new(
        bucket,
        format_args!("versions that differ: {different}. {advice}"),
    ))
}

fn rules(client: &Client, bucket: &str) -> Result<Vec<Rule>, Fatal> {
    let Rules { rules } = read(&client.call("GET", &path(bucket, ""), Vec::new())?)?;
    Ok(rules)
}

fn with_repetitions<T>(request: impl Fn() -> Result<T, Fatal>) -> Result<T, Fatal> {
    for seconds in PAUSES {
        match request() {
            Ok(answer) => return Ok(answer),
            Err(error) => console::notice(format_args!("Trying again in {seconds} s: {error}")),
        }
        std::thread::sleep(Duration::from_secs(seconds));
    }
    request()
}

impl Destination<'_> {
    fn page(&self, after: &str) -> Result<Page, Fatal> {
        let query = format!("after={}&destination={}", encoded(after), encoded(self.arn));
        let path = path(self.bucket, &format!("/differences?{query}"));
        read(&self.client.call("GET", &path, Vec::new())?)
    }

    /// Prints the differences, and keeps only their number.
    fn compare(&self, after: Option<String>) -> Result<Totals, Fatal> {
        let mut totals = Totals::default();
        let mut page = self.page(&after.unwrap_or_default())?;
        loop {
            totals.add(&page);
            for one in &page.differences {
                console::line(format_args!(
                    "{}\t{}\t{}\t{}\t{}",
                    self.arn,
                    printable(&one.key),
                    one.version_id,
                    one.kind,
                    one.message
                ));
            }
            let Some(next) = page.next else {
                return Ok(totals);
            };
            let place = format!(
                "{} so far (to continue: --destination {} --after {next})",
                totals.describe(),
                self.arn
            );
            if totals.pages.is_multiple_of(STEPS_PER_NOTICE) {
                console::notice(format_args!("{place}"));
            }
            page =
                with_repetitions(|| self.page(&next)).map_err(|error| Fatal::new(place, error))?;
        }
    }

    /// Begins a repair, and waits for its end.
    fn repair(&self) -> Result<(), Fatal> {
        // The pass would wait without an end for a destination that is away.
        self.page("")?;
        let route = format!("/repair?destination={}", encoded(self.arn));
        self.client
            .call("POST", &path(self.bucket, &route), Vec::new())?;
        console::notice(format_args!(
            "{}: the repair has begun. It goes on if this command is interrupted.",
            self.arn
        ));
        for look in 1_u64.. {
            std::thread::sleep(LOOK_EVERY);
            let rules = with_repetitions(|| rules(self.client, self.bucket))?;
            let is_open = |rule: &&Rule| {
                rule.destination == self.arn
                    && rule.pass.as_ref().is_some_and(|pass| pass.ended.is_none())
            };
            let Some(rule) = rules.iter().find(is_open) else {
                break;
            };
            if look.is_multiple_of(STEPS_PER_NOTICE) {
                console::notice(format_args!("{}", rule.line()));
            }
        }
        Ok(())
    }
}
