//! `cairn bench`: puts load on an S3 endpoint and measures it from outside.
//!
//! ```text
//!   bucket ─> objects for reads (once) ─> warm-up ─> measured seconds ─> figures ─> clean up
//!                                                     └ /proc/PID of the server, before and after ┘
//! ```
//!
//! The load also takes processor time on a machine that it shares with the server. The cost of the server is therefore
//! its own processor time for each request and byte, not the elapsed time.

mod address;
mod bodies;
mod connection;
mod latency;
mod load;
mod plan;
mod processes;
mod report;
mod signer;
mod sizes;

use std::num::NonZero;
use std::time::Duration;

use cairn_world::Clock as _;
use cairn_world::real::RealClock;

use self::address::StoreAddress;
use self::load::{BodySigning, Load, Tally, Target, Window};
use self::plan::{Each, KeyOrder, Plan};
use self::processes::Usage;
use self::report::{Measured, Report};
use self::sizes::ObjectSizes;
use crate::args::{BenchArgs, Work};
use crate::client::{AwsUse, StoreSettings};
use crate::{Fatal, console};

/// Runs the chosen kinds of work one after another.
pub(crate) fn run(args: &BenchArgs) -> Result<(), Fatal> {
    let bench = Bench::new(args)?;
    bench.bucket()?;
    if !args.json {
        console::line(Report::header());
    }
    let mut all = Ok(());
    for work in &args.work {
        all = all.and(must(bench.measure(*work)?));
    }
    all
}

/// Size of the objects that show whether a new bucket accepts any.
const FIRST_SIZE: ObjectSizes = ObjectSizes::fixed(4 << 10);

struct Bench<'a> {
    args: &'a BenchArgs,
    sizes: ObjectSizes,
    order: KeyOrder,
    target: Target,
    clock: RealClock,
}

impl<'a> Bench<'a> {
    fn new(args: &'a BenchArgs) -> Result<Self, Fatal> {
        let mut settings = StoreSettings::of_command(&args.store, AwsUse::WithoutCredentials)?;
        let urls = settings.endpoint.url.clone();
        // A role is assumed at the first address.
        settings
            .endpoint
            .url
            .truncate(urls.find(',').unwrap_or(urls.len()));
        let keys = settings.keys()?;
        let addresses = urls
            .split(',')
            .map(|url| StoreAddress::new(url, settings.trust(url)?));
        let cpus = || std::thread::available_parallelism().map_or(1, NonZero::get);
        Ok(Self {
            args,
            sizes: ObjectSizes::new(args)?,
            order: if args.random_keys {
                KeyOrder::Random
            } else {
                KeyOrder::Ascending
            },
            target: Target {
                addresses: addresses.collect::<Result<_, _>>()?,
                region: args.region.as_ref().unwrap_or(&settings.region).clone(),
                keys,
                clients: args.clients,
                threads: args.threads.map_or_else(cpus, usize::from),
                signing: if args.signed_chunks {
                    BodySigning::Chunks
                } else if args.signed {
                    BodySigning::Whole
                } else {
                    BodySigning::Unsigned
                },
            },
            clock: RealClock::new(),
        })
    }

    /// Creates the bucket if it does not exist, and waits until every client can write to it. Some stores refuse the
    /// first objects of a new bucket.
    fn bucket(&self) -> Result<(), Fatal> {
        let bucket = &self.args.bucket;
        if self.one("HEAD", "")?.failed == 0 {
            return Ok(());
        }
        let made = self.one("PUT", "")?;
        must(made).map_err(|why| Fatal::new(format!("bucket {bucket}"), why))?;
        let clients = u64::from(self.args.clients);
        let first = |what| Plan::each(bucket, what, "first", clients, FIRST_SIZE);
        must(self.prepared(first(Each::Put))?)?;
        must(self.prepared(first(Each::Delete))?)
    }

    /// Sends one request. A refusal counts as a failure and is no error.
    fn one(&self, method: &'static str, key: &str) -> Result<Tally, Fatal> {
        let plan = Plan::once(&self.args.bucket, method, key);
        self.prepared(plan)
    }

    /// Sends one request for every object of a folder.
    fn each(&self, what: Each, folder: &str, objects: u64) -> Result<Tally, Fatal> {
        let plan = Plan::each(&self.args.bucket, what, folder, objects, self.sizes);
        self.prepared(plan.in_order(self.order))
    }

    /// Sends all requests of a plan, before or after a measurement.
    fn prepared(&self, plan: Plan) -> Result<Tally, Fatal> {
        let load = Load::start(&self.target, plan, Window::OPEN, self.clock)?;
        Ok(load.finish()?.tally)
    }

    /// Creates the objects of a folder, unless an earlier run has left them.
    fn prepare(&self, folder: &str) -> Result<(), Fatal> {
        if self.one("HEAD", &all_there(folder))?.failed == 0 {
            return Ok(());
        }
        must(self.each(Each::Put, folder, self.args.objects)?)?;
        must(self.one("PUT", &all_there(folder))?)
    }

    /// Measures one kind of work and shows the figures. Requests may have failed.
    fn measure(&self, work: Work) -> Result<Tally, Fatal> {
        let BenchArgs {
            bucket, objects, ..
        } = self.args;
        let now = self.clock.wall();
        let folder = match (work, self.order) {
            (Work::Delete, _) => format!("delete-{now}"),
            (_, KeyOrder::Ascending) => self.sizes.folder(*objects),
            (_, KeyOrder::Random) => format!("random-{}", self.sizes.folder(*objects)),
        };
        let fresh = format!("new-{now}");
        if work != Work::Put {
            self.prepare(&folder)?;
        }
        let plan = match work {
            Work::Delete => Plan::each(bucket, Each::Delete, &folder, *objects, self.sizes),
            _ => Plan::work(bucket, work, &folder, &fresh, *objects, self.sizes),
        };
        let window = self.window(work);
        let plan = plan.in_order(self.order).limited_to(self.args.requests);
        let load = Load::start(&self.target, plan, window, self.clock)?;
        let mut tally = self.show_intervals(work, window, &load)?;
        let outcome = load.finish()?;
        tally.add(outcome.tally);
        if !self.args.keep {
            if work != Work::Put {
                must(self.one("DELETE", &all_there(&folder))?)?;
                must(self.each(Each::Delete, &folder, *objects)?)?;
            }
            must(self.prepared(outcome.clean_up)?)?;
        }
        Ok(tally)
    }

    /// The time in which answers count.
    fn window(&self, work: Work) -> Window {
        let (warm_up, length) = match (self.args.requests, work) {
            (Some(_), _) => (0, Duration::MAX),
            // Deletes have no warm-up, because every object can be deleted only once.
            (None, Work::Delete) => (0, Duration::from_secs(self.args.seconds)),
            (None, _) => (self.args.warm_up, Duration::from_secs(self.args.seconds)),
        };
        let begin = self.clock.monotonic() + Duration::from_secs(warm_up);
        Window {
            begin,
            end: begin.saturating_add(length),
            patience: Duration::ZERO,
        }
    }

    /// Shows the figures of each interval until the window or the plan has ended. Returns the sum of all intervals.
    fn show_intervals(&self, work: Work, window: Window, load: &Load) -> Result<Tally, Fatal> {
        let interval = self
            .args
            .interval
            .map_or(Duration::MAX, Duration::from_secs);
        let mut sum = Tally::new();
        let mut begin = window.begin;
        load.wait_until(begin);
        let mut before = self.costs()?;
        loop {
            let planned_end = begin.saturating_add(interval).min(window.end);
            load.wait_until(planned_end);
            let has_plan_ended = self.clock.monotonic() < planned_end;
            let (tally, after) = (load.take(), self.costs()?);
            let end = if has_plan_ended {
                tally.last
            } else {
                planned_end
            };
            self.show(work, end.saturating_sub(begin), &tally, after.since(before));
            sum.add(tally);
            if has_plan_ended || end == window.end {
                return Ok(sum);
            }
            (begin, before) = (end, after);
        }
    }

    /// The cost of the server and of the load so far.
    fn costs(&self) -> Result<Costs, Fatal> {
        Ok(Costs {
            server: processes::usage(&self.args.server_pid)?,
            load: processes::own_cpu(),
        })
    }

    fn show(&self, work: Work, took: Duration, tally: &Tally, costs: Costs) {
        let report = Report::of(&Measured {
            work: work.name(),
            size: self.args.size,
            max_size: self.args.max_size,
            range_size: (work == Work::Range).then_some(self.sizes.range),
            clients: self.args.clients,
            objects: self.args.objects,
            took,
            tally,
            server: (!self.args.server_pid.is_empty()).then_some(costs.server),
            load: costs.load,
        });
        if self.args.json {
            console::line(serde_json::json!(report))
        } else {
            console::line(report.line())
        }
    }
}

/// The cost of a measurement.
#[derive(Clone, Copy, Debug)]
struct Costs {
    server: Usage,
    load: Duration,
}

impl Costs {
    fn since(self, earlier: Self) -> Self {
        Self {
            server: Usage {
                cpu: self.server.cpu.saturating_sub(earlier.server.cpu),
                peak: self.server.peak,
            },
            load: self.load.saturating_sub(earlier.load),
        }
    }
}

/// The key of an object that is created after all others of a folder and shows that the folder is complete.
fn all_there(folder: &str) -> String {
    format!("{folder}-all-there")
}

/// Returns an error if a request failed.
fn must(tally: Tally) -> Result<(), Fatal> {
    match &tally.first {
        Some(first) => Err(Fatal::new(
            format!("{} requests failed", tally.failed),
            first,
        )),
        None => Ok(()),
    }
}
