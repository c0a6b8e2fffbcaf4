//! The clocks of a simulated machine. The monotonic clock follows tokio's paused clock with a small drift, and
//! stops while the machine is suspended. The wall clock can be wrong, jump and stand still.

use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_world::{Clock, WallMillis};

use crate::process::Process;

/// Wall time at the start of every simulation: 2026-01-01T00:00:00Z.
pub(crate) const START: WallMillis = 1_767_225_600_000;

/// The exact simulated time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TrueTime(tokio::time::Instant);

impl TrueTime {
    #[expect(
        clippy::disallowed_methods,
        reason = "tokio's paused clock is the simulated one"
    )]
    pub(crate) fn begin() -> Self {
        Self(tokio::time::Instant::now())
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }

    pub(crate) fn unix_millis(&self) -> u64 {
        START + u64::try_from(self.elapsed().as_millis()).unwrap()
    }
}

/// The clock of a machine, which continues when its processes end.
#[derive(Debug, Clone)]
pub(crate) struct MachineTime {
    time: TrueTime,
    /// Drift in microseconds per second.
    drift_ppm: i64,
    wall_off_ms: Arc<AtomicI64>,
    /// The time of the wall clock while it stands still, and 0 while it runs.
    wall_stopped_ms: Arc<AtomicU64>,
    missed: Arc<Mutex<Missed>>,
}

/// The time that the monotonic clock has missed because the machine was suspended.
#[derive(Debug, Default)]
struct Missed {
    before: Duration,
    /// When the machine was suspended, if it still is.
    since: Option<Duration>,
}

impl MachineTime {
    pub(crate) fn new(time: TrueTime, drift_ppm: i64, wall_off_ms: i64) -> Self {
        Self {
            time,
            drift_ppm,
            wall_off_ms: Arc::new(AtomicI64::new(wall_off_ms)),
            wall_stopped_ms: Arc::default(),
            missed: Arc::default(),
        }
    }

    /// Stops the monotonic clock.
    pub(crate) fn suspend(&self) {
        let now = self.time.elapsed();
        self.missed.lock().unwrap().since.get_or_insert(now);
    }

    /// Starts the monotonic clock again, if it was stopped.
    pub(crate) fn resume(&self) {
        let mut missed = self.missed.lock().unwrap();
        if let Some(since) = missed.since.take() {
            missed.before += self.time.elapsed() - since;
        }
    }

    /// Returns for how long the machine was running.
    fn elapsed(&self) -> Duration {
        let missed = self.missed.lock().unwrap();
        missed.since.unwrap_or_else(|| self.time.elapsed()) - missed.before
    }

    /// Changes the wall clock by this time.
    pub(crate) fn jump(&self, millis: i64) {
        self.wall_off_ms.fetch_add(millis, Ordering::Relaxed);
    }

    /// Stops the wall clock until it is corrected.
    pub(crate) fn stop_wall(&self) {
        self.wall_stopped_ms.store(self.wall(), Ordering::Relaxed);
    }

    /// Corrects the wall clock.
    pub(crate) fn set_right(&self) {
        self.wall_off_ms.store(0, Ordering::Relaxed);
        self.wall_stopped_ms.store(0, Ordering::Relaxed);
    }

    fn wall(&self) -> WallMillis {
        match self.wall_stopped_ms.load(Ordering::Relaxed) {
            0 => {
                let off = self.wall_off_ms.load(Ordering::Relaxed);
                self.time.unix_millis().saturating_add_signed(off)
            }
            stopped => stopped,
        }
    }

    /// Returns the clock for a process of this machine.
    pub(crate) fn clock(&self, process: &Process) -> Arc<dyn Clock> {
        Arc::new(ProcessClock {
            machine: self.clone(),
            process: process.clone(),
        })
    }

    fn stretch(duration: Duration, ppm: i64) -> Duration {
        let micros = i128::try_from(duration.as_micros()).unwrap_or(i128::MAX / 2_000_000);
        let stretched = micros + micros * i128::from(ppm) / 1_000_000;
        Duration::from_micros(u64::try_from(stretched).unwrap_or(u64::MAX))
    }
}

#[derive(Debug)]
struct ProcessClock {
    machine: MachineTime,
    process: Process,
}

impl Clock for ProcessClock {
    fn monotonic(&self) -> Duration {
        MachineTime::stretch(self.machine.elapsed(), self.machine.drift_ppm)
    }

    fn wall(&self) -> WallMillis {
        self.machine.wall()
    }

    fn is_synchronised(&self) -> bool {
        self.wall().abs_diff(self.machine.time.unix_millis()) < 3_000
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let (machine, process) = (self.machine.clone(), self.process.clone());
        let duration = MachineTime::stretch(duration, -machine.drift_ppm);
        Box::pin(async move {
            let end = machine.elapsed() + duration;
            let mut left = duration;
            loop {
                tokio::time::sleep(left).await;
                process.running().await;
                // The machine may have been suspended during the sleep.
                left = end.saturating_sub(machine.elapsed());
                if left.is_zero() {
                    return;
                }
            }
        })
    }
}
