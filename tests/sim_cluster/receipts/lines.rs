//! The way from logs to witnesses.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_compat_suite::Call;
use cairn_receipts::WitnessNetwork;

use crate::sites::site::Door;

const DELAY: Duration = Duration::from_millis(40);

/// Reaches the gateways of each site in turn, as a load balancer does.
#[derive(Default)]
pub(super) struct Lines {
    doors: Mutex<Vec<Door>>,
    /// The site whose witness does not answer.
    down: Mutex<Option<usize>>,
    calls: AtomicU64,
}

impl std::fmt::Debug for Lines {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Lines")
    }
}

impl Lines {
    pub(super) fn add(&self, door: Door) {
        self.doors.lock().unwrap().push(door);
    }

    pub(super) fn set_down(&self, place: Option<usize>) {
        *self.down.lock().unwrap() = place;
    }
}

#[boxed]
impl WitnessNetwork for Lines {
    async fn call(&self, url: &str, body: Option<String>) -> Result<(u16, String), String> {
        let (name, path) = url.trim_start_matches("http://").split_once('/').unwrap();
        let door = self
            .doors
            .lock()
            .unwrap()
            .iter()
            .find(|door| door.name == name)
            .unwrap()
            .clone();
        if *self.down.lock().unwrap() == Some(door.place) {
            return std::future::pending().await;
        }
        let call = body.map_or(Call::new("GET", path), |body| {
            Call::new("POST", path).body(body)
        });
        tokio::time::sleep(DELAY).await;
        let answer = door
            .send(self.calls.fetch_add(1, Ordering::Relaxed) / 3, call)
            .await;
        tokio::time::sleep(DELAY).await;
        answer
            .map(|answer| (answer.status, answer.text()))
            .ok_or_else(|| "there is no response".to_owned())
    }
}
