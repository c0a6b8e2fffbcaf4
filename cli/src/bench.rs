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
mod connection;
mod latency;
mod load;
mod plan;
mod processes;
mod report;
mod signer;
mod sizes;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use tokio::sync::Notify;

use self::address::StoreAddress;
use self::load::{Tally, Target, Window};
use self::plan::{Each, Plan};
use self::processes::Usage;
use self::report::{Measured, Report};
use self::sizes::ObjectSizes;
use crate::args::{BenchArgs, Work};
use crate::client::{AwsUse, StoreSettings};
use crate::{Fatal, console};

/// Runs the chosen kinds of work one after another.
pub(crate) fn run(args: &BenchArgs) -> Result<(), Fatal> {
    let bench = Bench::new(args)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Fatal::new("runtime", error))?;
    let tasks = tokio::task::LocalSet::new();
    tasks.block_on(&runtime, async {
        bench.bucket().await?;
        if !args.json {
            console::line(Report::header());
        }
        let mut all = Ok(());
        for work in &args.work {
            all = all.and(must(bench.measure(*work).await?));
        }
        all
    })
}

/// Size of the objects that show whether a new bucket accepts any.
const FIRST_SIZE: ObjectSizes = ObjectSizes::fixed(4 << 10);

struct Bench<'a> {
    args: &'a BenchArgs,
    sizes: ObjectSizes,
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
        Ok(Self {
            args,
            sizes: ObjectSizes::new(args)?,
            target: Target {
                addresses: addresses.collect::<Result<_, _>>()?,
                region: args.region.as_ref().unwrap_or(&settings.region).clone(),
                keys,
                clients: args.clients,
                signed: args.signed,
            },
            clock: RealClock::new(),
        })
    }

    /// Creates the bucket if it does not exist, and waits until every client can write to it. Some stores refuse the
    /// first objects of a new bucket.
    async fn bucket(&self) -> Result<(), Fatal> {
        let bucket = &self.args.bucket;
        if self.one("HEAD", "").await?.failed == 0 {
            return Ok(());
        }
        let made = self.one("PUT", "").await?;
        must(made).map_err(|why| Fatal::new(format!("bucket {bucket}"), why))?;
        let clients = u64::from(self.args.clients);
        let first = |what| Plan::each(bucket, what, "first", clients, FIRST_SIZE);
        must(self.prepared(first(Each::Put)).await?)?;
        must(self.prepared(first(Each::Delete)).await?)
    }

    /// Sends one request. A refusal counts as a failure and is no error.
    async fn one(&self, method: &'static str, key: &str) -> Result<Tally, Fatal> {
        let plan = Plan::once(&self.args.bucket, method, key);
        self.prepared(plan).await
    }

    /// Sends one request for every object of a folder.
    async fn each(&self, what: Each, folder: &str, objects: u64) -> Result<Tally, Fatal> {
        let plan = Plan::each(&self.args.bucket, what, folder, objects, self.sizes);
        self.prepared(plan).await
    }

    /// Sends all requests of a plan, before or after a measurement.
    async fn prepared(&self, plan: Plan) -> Result<Tally, Fatal> {
        load::run(&self.target, Rc::new(plan), Window::OPEN, &self.clock).await
    }

    /// Creates the objects of a folder, unless an earlier run has left them.
    async fn prepare(&self, folder: &str) -> Result<(), Fatal> {
        if self.one("HEAD", &all_there(folder)).await?.failed == 0 {
            return Ok(());
        }
        must(self.each(Each::Put, folder, self.args.objects).await?)?;
        must(self.one("PUT", &all_there(folder)).await?)
    }

    /// Measures one kind of work and shows the figures. Requests may have failed.
    async fn measure(&self, work: Work) -> Result<Tally, Fatal> {
        let BenchArgs {
            bucket, objects, ..
        } = self.args;
        let now = self.clock.wall();
        let folder = match work {
            Work::Delete => format!("delete-{now}"),
            _ => self.sizes.folder(*objects),
        };
        let fresh = format!("new-{now}");
        if work != Work::Put {
            self.prepare(&folder).await?;
        }
        let plan = match work {
            Work::Delete => Plan::each(bucket, Each::Delete, &folder, *objects, self.sizes),
            _ => Plan::work(bucket, work, &folder, &fresh, *objects, self.sizes),
        };
        let plan = Rc::new(plan);
        let window = self.window(work);
        let done = Notify::new();
        let load = async {
            let tally = load::run(&self.target, Rc::clone(&plan), window, &self.clock).await;
            done.notify_one();
            tally
        };
        let (tally, costs) = tokio::join!(load, self.costs(window, &done));
        let (tally, costs) = (tally?, costs?);
        self.show(work, window, &tally, costs);
        if !self.args.keep {
            self.clean_up(work, &folder, &fresh, &plan.put_by_client())
                .await?;
        }
        Ok(tally)
    }

    /// The time in which answers count.
    fn window(&self, work: Work) -> Window {
        let warm_up = match work {
            // Deletes have no warm-up, because every object can be deleted only once.
            Work::Delete => 0,
            _ => self.args.warm_up,
        };
        let begin = self.clock.monotonic() + Duration::from_secs(warm_up);
        Window {
            begin,
            end: begin + Duration::from_secs(self.args.seconds),
            patience: Duration::ZERO,
        }
    }

    /// Measures the cost of the server and of the load during the measured time, or until all requests are answered.
    async fn costs(&self, window: Window, done: &Notify) -> Result<Costs, Fatal> {
        let until = |time: Duration| {
            self.clock
                .sleep(time.saturating_sub(self.clock.monotonic()))
        };
        until(window.begin).await;
        let before = (
            processes::usage(&self.args.server_pid)?,
            processes::own_cpu(),
        );
        tokio::select! {
            () = until(window.end) => {}
            () = done.notified() => {}
        }
        let after = (
            processes::usage(&self.args.server_pid)?,
            processes::own_cpu(),
        );
        Ok(Costs {
            server: Usage {
                cpu: after.0.cpu.saturating_sub(before.0.cpu),
                peak: after.0.peak,
            },
            load: after.1.saturating_sub(before.1),
        })
    }

    fn show(&self, work: Work, window: Window, tally: &Tally, costs: Costs) {
        let end = match work {
            Work::Delete => tally.last,
            _ => window.end,
        };
        let report = Report::of(&Measured {
            work: work.name(),
            size: self.args.size,
            max_size: self.args.max_size,
            range_size: (work == Work::Range).then_some(self.sizes.range),
            clients: self.args.clients,
            objects: self.args.objects,
            took: end.saturating_sub(window.begin),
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

    /// Removes the objects of this run.
    async fn clean_up(
        &self,
        work: Work,
        folder: &str,
        fresh: &str,
        put: &BTreeMap<u16, u64>,
    ) -> Result<(), Fatal> {
        if work != Work::Put {
            must(self.one("DELETE", &all_there(folder)).await?)?;
            must(self.each(Each::Delete, folder, self.args.objects).await?)?;
        }
        for (client, count) in put {
            let folder = format!("{fresh}/{client}");
            must(self.each(Each::Delete, &folder, *count).await?)?;
        }
        Ok(())
    }
}

/// The cost of a measurement.
#[derive(Clone, Copy, Debug)]
struct Costs {
    server: Usage,
    load: Duration,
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
