//! Repairs the store of a running member after a read has failed.
//!
//! ```text
//!   verify all tables ──> copy the damaged ones from a checkpoint ──> otherwise rebuild the store from a snapshot and the log
//! ```
//!
//! During a rebuild no entry is applied, and the rows in intact tables can still be read. If the rebuild fails,
//! the other voters of a cluster rebuild the member.

use cairn_store::access::is_damage;
use cairn_world::{Clock, ErrorMessage, is_shortage, lock};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::{Mutex as AsyncMutex, Notify, watch};

use super::StateMachine;
use super::applier::blocking;
use super::host::WeakHost;
use super::stores::Stores;
use crate::journal::Journal;

/// The pause after a check is this many times as long as the check, because reads can fail again and again for a reason
/// that no repair removes.
const PAUSE_FACTOR: u32 = 20;
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The shortest time from a failed repair to the next attempt.
const RETRY_MIN: Duration = Duration::from_secs(60);

/// The state machine, and the repairs of its store.
pub(super) struct Healer {
    stores: Arc<Stores>,
    journal: Option<Journal>,
    /// Locked while entries are applied, and while the store is replaced.
    pub(super) machine: Arc<AsyncMutex<Box<dyn StateMachine>>>,
    /// Locked during a repair.
    healing: AsyncMutex<()>,
    repairs: AtomicU64,
    damage: Mutex<Option<String>>,
    /// The host, once it runs.
    pub(super) host: OnceLock<WeakHost>,
}

/// Checks the store whenever it is doubted, until the host stops.
pub(super) async fn run(
    host: WeakHost,
    clock: Arc<dyn Clock>,
    doubted: Arc<Notify>,
    mut stopping: watch::Receiver<bool>,
) {
    loop {
        tokio::select! {
            biased;
            _ = stopping.changed() => return,
            () = doubted.notified() => {}
        }
        let Some(host) = host.get().filter(|host| !host.is_stopped()) else {
            return;
        };
        let began = clock.monotonic();
        host.inner.healer.heal().await;
        let mut pause = PAUSE_MIN.max(clock.monotonic().saturating_sub(began) * PAUSE_FACTOR);
        if host.damage().is_some() {
            pause = pause.max(RETRY_MIN);
            doubted.notify_one();
        }
        drop(host);
        clock.sleep(pause).await;
    }
}

impl Healer {
    pub(super) fn new(
        stores: Arc<Stores>,
        machine: Box<dyn StateMachine>,
        journal: Option<Journal>,
    ) -> Self {
        Self {
            stores,
            journal,
            machine: Arc::new(AsyncMutex::new(machine)),
            healing: AsyncMutex::default(),
            repairs: AtomicU64::new(0),
            damage: Mutex::default(),
            host: OnceLock::new(),
        }
    }

    /// How often the store was repaired.
    pub(super) fn repairs(&self) -> u64 {
        self.repairs.load(Ordering::Acquire)
    }

    pub(super) fn damage(&self) -> Option<String> {
        lock(&self.damage).clone()
    }

    /// Repairs the store if necessary. Returns whether there were more than `repairs` repairs, so that a failed apply is
    /// worth repeating.
    pub(super) async fn heal_since(&self, repairs: u64) -> bool {
        self.heal().await;
        let mut machine = self.machine.lock().await;
        self.repairs() > repairs && machine.reset(self.stores.view().as_ref()).is_ok()
    }

    /// Verifies all tables without pauses, because clients get errors, and repairs the store if one is damaged.
    pub(super) async fn heal(&self) {
        let _one = self.healing.lock().await;
        let stores = self.stores.clone();
        let found = blocking(self.stores.inline, move || repair_tables(&stores)).await;
        let repaired = match found {
            Ok(Tables::Intact) => {
                *lock(&self.damage) = None;
                return;
            }
            Ok(Tables::Repaired) => Ok(()),
            Ok(Tables::Damaged(what)) => self.rebuild(what).await,
            Err(error) => {
                tracing::error!(%error, "the tables of the store could not be verified");
                return;
            }
        };
        let can_be_repeated = repaired.as_ref().is_err_and(|error| is_shortage(error));
        let damage = match repaired {
            Ok(()) => {
                self.repairs.fetch_add(1, Ordering::Release);
                tracing::warn!("the store is repaired: check the health of its disk");
                None
            }
            Err(error) => Some(format!(
                "some metadata cannot be read, and its repair has failed: {error}"
            )),
        };
        if let Some(damage) = &damage {
            tracing::error!("{damage}");
            // This must precede the error of an apply, which would otherwise end the process.
            if let Some(host) = self.host.get().and_then(WeakHost::get)
                && !can_be_repeated
                && !host.is_stopped()
                && host.others_can_rebuild()
            {
                host.rejoin(damage.clone());
            }
        }
        *lock(&self.damage) = damage;
    }

    async fn rebuild(&self, what: String) -> io::Result<()> {
        tracing::error!(
            what,
            "the store is damaged, so it is rebuilt from a snapshot and the log"
        );
        lock(&self.damage).get_or_insert_with(|| {
            format!("some metadata cannot be read until it is rebuilt, which is under way: {what}")
        });
        let journal = self.journal.clone().ok_or(io::ErrorKind::Unsupported)?;
        let mut machine = self.machine.clone().lock_owned().await;
        let stores = self.stores.clone();
        let rebuild = move || stores.rebuild(machine.as_mut(), &journal);
        let rebuilt = blocking(self.stores.inline, rebuild).await;
        rebuilt.map_err(|error| {
            io::Error::other(ErrorMessage::caused_by(&error, format!("{what}; {error}")))
        })
    }
}

/// The tables of a store after a check.
enum Tables {
    Intact,
    Repaired,
    /// Only a new store helps.
    Damaged(String),
}

fn repair_tables(stores: &Stores) -> io::Result<Tables> {
    let mut found = Tables::Intact;
    for table in stores.tables() {
        match table.verify() {
            Ok(()) => {}
            Err(error) if !is_damage(&error) => return Err(error),
            Err(error) => match stores.shelf.scrub(table.sum(), Some(table.as_ref())) {
                Ok(()) => found = Tables::Repaired,
                Err(_) => return Ok(Tables::Damaged(error.to_string())),
            },
        }
    }
    if matches!(found, Tables::Repaired) {
        // A merge that has met the damage has stopped the engine for good.
        if let Err(error) = stores.sync()
            && stores.failed()
        {
            return Ok(Tables::Damaged(error.to_string()));
        }
        stores.trust()?;
    }
    Ok(found)
}
