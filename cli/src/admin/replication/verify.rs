//! `cairn admin replication verify`.

use std::collections::BTreeSet;
use std::time::Duration;

use cairn_api::replication::{DifferenceKind, ReplicaDifference, VerifiedPage};
use cairn_api::routes;
use serde::Serialize;

use super::{Client, has_open_pass, leave, rules, wait};
use crate::Fatal;
use crate::args::{VerifyReplicationArgs, Waiting};
use crate::console::{self, printable};

/// The pages of a comparison between two lines about where to continue.
const PAGES_PER_NOTICE: u64 = 100;
/// The seconds before the repetitions of a request. A run of hours should survive a restart of either store.
const PAUSES: [u64; 4] = [1, 5, 20, 60];

/// What the command reports about a destination.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum Finding<'a> {
    Difference {
        destination: &'a str,
        #[serde(flatten)]
        difference: &'a ReplicaDifference,
    },
    Summary {
        destination: &'a str,
        #[serde(flatten)]
        totals: &'a Totals,
    },
}

#[derive(Debug, Default, Serialize)]
struct Totals {
    #[serde(skip)]
    pages: u64,
    equal: u64,
    different: u64,
    pending: u64,
    not_selected: u64,
    /// The differences that no repair of the destination removes.
    unreadable: u64,
    /// The replicas that a repair replaces only after they have been deleted.
    other_metadata: u64,
    destination_damage_unknown: bool,
}

impl Totals {
    fn add(&mut self, page: &VerifiedPage) {
        self.pages += 1;
        self.equal += page.equal;
        self.different += page.differences.len() as u64;
        self.pending += page.pending;
        self.not_selected += page.not_selected;
        let differences = page.differences.iter();
        let unreadable = differences.filter(|one| {
            matches!(
                one.kind,
                DifferenceKind::Unreadable | DifferenceKind::SourceUnreadable
            )
        });
        self.unreadable += unreadable.count() as u64;
        let has_other_metadata =
            |one: &&ReplicaDifference| one.kind == DifferenceKind::OtherMetadata;
        self.other_metadata += page.differences.iter().filter(has_other_metadata).count() as u64;
        self.destination_damage_unknown |= page.destination_damage_unknown != Some(false);
    }

    /// Says how much the equality proves.
    fn scope(&self, bucket: &str) -> String {
        let damage = if self.destination_damage_unknown {
            "The destination does not report damage, so its replicas may be unreadable"
        } else {
            "Only damage that either store has already noticed is found"
        };
        format!(
            "Versions and user metadata were compared; contents, tags and locks were not read. {damage}. `cairn admin job submit verify s3://{bucket} \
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

pub(super) fn run(client: &Client, args: &VerifyReplicationArgs) -> Result<(), Fatal> {
    let (bucket, only) = (args.bucket.as_str(), &args.destination);
    let enabled = rules(client, bucket)?
        .rules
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
    let destinations = arns.iter().map(|arn| Destination {
        client,
        bucket,
        arn,
    });
    if !args.waiting.waits(Waiting::Wait) {
        for destination in destinations {
            destination.begin_repair()?;
        }
        return leave(client, bucket, "The repair has begun.");
    }
    console::columns(&["destination", "key", "version", "difference", "message"]);
    let (mut different, mut needing_steps) = (0, 0);
    for destination in destinations {
        let arn = destination.arn;
        if args.repair {
            destination.begin_repair()?;
            console::notice(format_args!(
                "{arn}: the repair has begun. It goes on if this command is interrupted."
            ));
            wait(client, bucket, |rule| {
                rule.destination == arn && has_open_pass(rule)
            })?;
        }
        let totals = destination.compare(args.after.as_deref())?;
        console::report(
            &Finding::Summary {
                destination: arn,
                totals: &totals,
            },
            |_| (),
        );
        console::notice(format_args!("{arn}: {}", totals.describe()));
        console::notice(format_args!("{}", totals.scope(bucket)));
        different += totals.different;
        needing_steps += totals.unreadable + totals.other_metadata;
    }
    if different == 0 {
        return Ok(());
    }
    let advice = if needing_steps != 0 {
        "The lines above say how to heal unreadable or changed replicas"
    } else if args.repair {
        "They cannot be sent, or would hide something in the destination"
    } else {
        "The lines above give the causes. --repair sends replicas that the destination has lost"
    };
    Err(Fatal::new(
        bucket,
        format_args!("versions that differ: {different}. {advice}"),
    ))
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
    fn page(&self, after: &str) -> Result<VerifiedPage, Fatal> {
        let route = routes::ReplicationDifferences::new(self.bucket);
        self.client
            .request(route.after(after).destination(self.arn))
    }

    /// Prints the differences, and keeps only their number.
    fn compare(&self, after: Option<&str>) -> Result<Totals, Fatal> {
        let mut totals = Totals::default();
        let mut page = self.page(after.unwrap_or_default())?;
        loop {
            totals.add(&page);
            console::status("");
            for difference in &page.differences {
                let destination = self.arn;
                console::report(
                    &Finding::Difference {
                        destination,
                        difference,
                    },
                    |_| {
                        console::line(format_args!(
                            "{destination}\t{}\t{}\t{}\t{}",
                            printable(&difference.key),
                            difference.version_id,
                            difference.kind.name(),
                            difference.message
                        ));
                    },
                );
            }
            let Some(next) = page.next else {
                return Ok(totals);
            };
            let place = format!(
                "{} so far (to continue: --destination {} --after {next})",
                totals.describe(),
                self.arn
            );
            if totals.pages.is_multiple_of(PAGES_PER_NOTICE) {
                console::notice(format_args!("{place}"));
            }
            console::status(format_args!("{} so far", totals.describe()));
            page =
                with_repetitions(|| self.page(&next)).map_err(|error| Fatal::new(place, error))?;
        }
    }

    fn begin_repair(&self) -> Result<(), Fatal> {
        // The pass would wait without an end for a destination that is away.
        self.page("")?;
        let route = routes::RepairReplication::new(self.bucket).destination(self.arn);
        self.client.request(route).map(drop)
    }
}
