//! The cases of the benchmark. Each starts its own clusters, prints its figures, and returns whether it met its target.

use std::time::Duration;

use cairn_model::limits;
use cairn_wire::metadata::PutRepairSettings;
use cairn_wire::metadata::entry::Command;
use cairn_world::Clock as _;

use crate::clients::{Clients, GetTimes, Load, Objects};
use crate::cluster::{Cluster, DATA_SHARDS, PARITY_SHARDS};
use crate::disk::{SEEK, Speed};
use crate::routes::RepairTally;
use crate::say;

/// The disks of the cases that do not name their number.
const DISKS: u64 = 12;
/// The shards on each disk, unless a case needs a longer repair.
const SHARDS: u64 = 1_000;
/// The time after which a disk no longer expects the clients that have filled it.
const AFTER_FILLING: Duration = Duration::from_secs(15);
/// The time in which the gateway learns the latencies of the disks.
const WARM_UP: Duration = Duration::from_secs(4);
/// For how long GETs are measured without a repair.
const MEASURED: Duration = Duration::from_secs(15);
/// For how long each limit of the rate is measured.
const LIMITED: Duration = Duration::from_secs(30);

/// The names of the cases, in the order in which they run.
pub(crate) const NAMES: [&str; 11] = [
    "writes",
    "scaling",
    "get-10",
    "get-30",
    "get-60",
    "get-large",
    "busy",
    "busy-large",
    "limit",
    "ranges",
    "cold-ranges",
];

/// Runs the case with one of the [`NAMES`].
pub(crate) async fn run(name: &str) -> bool {
    let longer = small_objects(DISKS, 2 * SHARDS);
    let with_large = Objects {
        small: 300,
        large: 150,
    };
    match name {
        "writes" => slow_writes().await,
        "scaling" => scaling().await,
        "get-10" => latency(10, longer).await,
        "get-30" => latency(30, longer).await,
        "get-60" => latency(60, small_objects(DISKS, SHARDS)).await,
        "get-large" => latency(30, with_large).await,
        "busy" => busy_disks(small_objects(DISKS, SHARDS / 4)).await,
        "busy-large" => {
            busy_disks(Objects {
                large: 60,
                ..with_large
            })
            .await
        }
        "limit" => rate_limit().await,
        "ranges" => ranges().await,
        "cold-ranges" => cold_ranges().await,
        _ => unreachable!("the name was checked"),
    }
}

/// The small objects that put this many shards on each disk.
fn small_objects(disks: u64, shards: u64) -> Objects {
    Objects {
        small: disks * shards / u64::from(DATA_SHARDS + PARITY_SHARDS),
        large: 0,
    }
}

async fn filled(disks: u64, objects: Objects, speed: Speed) -> (Cluster, Clients) {
    let cluster = Cluster::start(disks).await;
    let clients = Clients::fill(&cluster, objects).await;
    cluster.clock.sleep(AFTER_FILLING).await;
    cluster.set_speed(speed);
    (cluster, clients)
}

fn show_repair(title: &str, tally: RepairTally) {
    say(format!(
        "  {title}: {:.0} shards/s, {:.2} MB/s ({} shards, {} failed orders)",
        tally.shards_per_second(),
        tally.bytes_per_second() / 1e6,
        tally.shards,
        tally.failed,
    ));
}

fn show_gets(title: &str, times: GetTimes) {
    say(format!(
        "  {title}: median {:.1?}, 99th percentile {:.1?}, {:.0} GETs/s ({} GETs)",
        times.median, times.p99, times.per_second, times.count,
    ));
}

async fn slow_writes() -> bool {
    say("One of 20 disks is lost, and each does 10 writes a second. Target: 120 shards/s.");
    let (cluster, _) = filled(20, small_objects(20, 2 * SHARDS), Speed::TenWrites).await;
    let tally = cluster.repair().await;
    show_repair("repair", tally);
    tally.shards_per_second() >= 120.0
}

async fn scaling() -> bool {
    say("One of 12 or of 48 hard disks is lost. Target: repair is 3 times as fast with 48.");
    let rate = async |disks: u64| {
        let objects = small_objects(disks, 2 * SHARDS);
        let (cluster, _) = filled(disks, objects, Speed::Seeking).await;
        let tally = cluster.repair().await;
        show_repair(&format!("{disks} disks"), tally);
        tally.shards_per_second()
    };
    let with_few = rate(12).await;
    let ratio = rate(48).await / with_few;
    say(format!("  ratio: {ratio:.2}"));
    ratio >= 3.0
}

/// Measures GETs while all disks work.
async fn undisturbed(cluster: &Cluster, clients: &Clients, load: Load) -> GetTimes {
    let clock = &cluster.clock;
    clients.read_during(load, clock.sleep(WARM_UP)).await;
    let ((), times) = clients.read_during(load, clock.sleep(MEASURED)).await;
    show_gets("all disks", times);
    times
}

async fn latency(percent: u32, objects: Objects) -> bool {
    say(format!(
        "GETs keep {DISKS} hard disks {percent} % busy, which hold {} small and {} large objects. \
         Target: repair at most doubles the 99th percentile.",
        objects.small, objects.large,
    ));
    let reads = DISKS as f64 / SEEK.as_secs_f64() * f64::from(percent) / 100.0;
    let load = Load::PerSecond(reads / f64::from(DATA_SHARDS));
    let (cluster, clients) = filled(DISKS, objects, Speed::Seeking).await;
    let before = undisturbed(&cluster, &clients, load).await;
    cluster.unplug();
    let waiting = cluster.clock.sleep(MEASURED);
    let ((), degraded) = clients.read_during(load, waiting).await;
    show_gets("one disk away, no repair", degraded);
    let (tally, during) = clients.read_during(load, cluster.repair()).await;
    show_gets("during repair", during);
    show_repair("repair", tally);
    let ratio = during.p99.div_duration_f64(before.p99);
    say(format!("  ratio: {ratio:.2}"));
    ratio <= 2.0
}

async fn busy_disks(objects: Objects) -> bool {
    say(format!(
        "48 clients keep {DISKS} hard disks busy, which hold {} small and {} large objects. \
         Target: no order fails, and two thirds of the GETs remain.",
        objects.small, objects.large,
    ));
    let load = Load::AtOnce(48);
    let (cluster, clients) = filled(DISKS, objects, Speed::Seeking).await;
    let before = undisturbed(&cluster, &clients, load).await;
    let (tally, during) = clients.read_during(load, cluster.repair()).await;
    show_gets("during repair", during);
    show_repair("repair", tally);
    tally.failed == 0 && during.per_second >= before.per_second * 2.0 / 3.0
}

async fn rate_limit() -> bool {
    say("The limit is changed during a repair. Target: the rate is within 10 % of each limit.");
    let objects = small_objects(DISKS, 4 * SHARDS);
    let (cluster, _) = filled(DISKS, objects, Speed::Seeking).await;
    let limit = async |rate: u64| {
        let settings = PutRepairSettings {
            rate: Some(rate),
            ..PutRepairSettings::default()
        };
        cluster.commit(Command::PutRepairSettings(settings)).await;
    };
    limit(limits::REPAIR_RATE_MIN).await;
    cluster.lose_disk().await;
    let mut holds = true;
    for rate in [limits::REPAIR_RATE_MIN, 400_000, 1_500_000] {
        limit(rate).await;
        let before = cluster.tally().bytes;
        cluster.clock.sleep(LIMITED).await;
        let found = (cluster.tally().bytes - before) as f64 / LIMITED.as_secs_f64();
        let ratio = found / rate as f64;
        say(format!(
            "  limit {rate} B/s: {found:.0} B/s, ratio {ratio:.2}"
        ));
        holds &= (0.9..=1.1).contains(&ratio);
    }
    holds
}

async fn ranges() -> bool {
    say(
        "Ever more clients read ranges of 4 KiB from 6 hard disks. Target: from 128 clients on, 90 % of the peak rate.",
    );
    let objects = Objects {
        small: 0,
        large: 24,
    };
    let (cluster, clients) = filled(6, objects, Speed::Seeking).await;
    let (mut peak, mut holds) = (0.0_f64, true);
    for count in [8, 16, 64, 128, 256] {
        let waiting = cluster.clock.sleep(MEASURED);
        let before = cluster.reads();
        let ((), times) = clients.read_during(Load::AtOnce(count), waiting).await;
        let each = (cluster.reads() - before) as f64 / times.count as f64;
        show_gets(&format!("{count} clients, {each:.2} reads each"), times);
        peak = peak.max(times.per_second);
        holds &= count < 128 || times.per_second >= 0.9 * peak;
    }
    holds
}

async fn cold_ranges() -> bool {
    say(
        "Ranges of 4 KiB, 64 KiB and 1 MiB are read. Target: 2, 3 and 6 disk reads, and one fewer for a known chunk.",
    );
    let objects = Objects { small: 0, large: 3 };
    let (cluster, clients) = filled(6, objects, Speed::Seeking).await;
    let mut holds = true;
    for (number, len, most) in [(0, 4 << 10, 2), (1, 64 << 10, 3), (2, 1 << 20, 6)] {
        let reads = async |start: u64| {
            let before = cluster.reads();
            clients.clone().get_range(number, start, len).await;
            cluster.reads() - before
        };
        let (cold, known) = (reads(3_000_000).await, reads(9_000_000).await);
        say(format!(
            "  {len} bytes: {cold} reads, {known} for a known chunk"
        ));
        holds &= cold <= most && known < most;
    }
    holds
}
