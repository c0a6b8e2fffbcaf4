//! The operator of two sites of real processes.

use std::time::Duration;

use cairn_boxed::boxed;
use cairn_compat_suite::{Call, Client, xml};
use serde_json::{Value, json};

use super::{DisputeSet, SiteClient, iam};
use crate::patience::{HANG_LIMIT, eventually};
use crate::simulated::transport::Answer;

/// Both sites read the clock of this machine.
const CLOCKS_APART: Duration = Duration::from_millis(50);

#[boxed]
impl SiteClient for Client {
    async fn answer(&self, call: Call) -> Result<Answer, String> {
        let response = eventually("the site is available", HANG_LIMIT, || {
            match self.send(&call) {
                Ok(response) if response.status == 503 => Err(response.text()),
                other => Ok(other),
            }
        });
        let response = response.map_err(|why| why.to_string())?;
        Ok(Answer {
            status: response.status,
            headers: response.headers,
            body: response.body.into(),
        })
    }
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    runtime.expect("the runtime starts").block_on(future)
}

/// The root users of the sites `east` and `west`. All methods panic if a request fails or a wait takes too long.
#[derive(Debug)]
pub struct SitePair {
    /// The first site, and the careful one in disputes.
    pub east: Client,
    /// The site that joins.
    pub west: Client,
}

impl SitePair {
    /// Returns the clients of `east` and `west`.
    #[must_use]
    pub fn both(&self) -> [Client; 2] {
        [self.east.clone(), self.west.clone()]
    }

    /// Sends a request that must succeed.
    pub fn must(client: &Client, call: Call) -> Answer {
        block_on(client.success(call)).expect("the request succeeds")
    }

    /// Returns the value at a JSON pointer in the response to a request.
    #[must_use]
    pub fn field(client: &Client, call: Call, pointer: &str) -> Value {
        let document: Value = serde_json::from_slice(&Self::must(client, call).body).expect("JSON");
        document.pointer(pointer).cloned().unwrap_or_default()
    }

    /// Waits until a document of the JSON API has a value.
    pub fn wait_for(client: &Client, path: &str, pointer: &str, value: &Value) {
        eventually(&format!("{pointer} is {value}"), HANG_LIMIT, || {
            let document = Self::field(client, Call::new("GET", path), "");
            if document.pointer(pointer) == Some(value) {
                Ok(())
            } else {
                Err(document.to_string())
            }
        });
    }

    /// Makes two stores sites with these addresses.
    pub fn join(&self, east: &[String], west: &[String]) {
        let first = json!({"name": "east", "addresses": east}).to_string();
        let token = Self::field(
            &self.east,
            Call::new("POST", "v1/site/token").body(first),
            "/token",
        );
        let second = json!({"name": "west", "addresses": west, "token": token}).to_string();
        Self::must(&self.west, Call::new("POST", "v1/site/join").body(second));
        self.settle();
    }

    /// Waits until both sites accept writes and lack nothing.
    pub fn settle(&self) {
        // A merge can cause further changes.
        for client in [&self.west, &self.east, &self.west, &self.east] {
            Self::wait_for(client, "v1/sites", "/state", &json!("ready"));
            Self::wait_for(client, "v1/sites", "/peers/0/pending_changes", &json!(0));
        }
    }

    /// Gives both sites what they must know before the cut.
    pub fn prepare(&self, disputes: &DisputeSet) {
        block_on(disputes.prepare(&self.east)).expect("the disputes are prepared");
        self.settle();
    }

    /// Makes the conflicting changes. The lines must be cut.
    pub fn diverge(&self, disputes: &DisputeSet) {
        block_on(disputes.diverge(&self.both(), CLOCKS_APART)).expect("each site works alone");
    }

    /// Waits for the right outcome. Caches and the renaming of namesakes take some seconds.
    pub fn check(&self, disputes: &DisputeSet) {
        eventually("no merge has granted access", HANG_LIMIT, || {
            block_on(disputes.check(&self.both()))
        });
    }

    /// Deletes all listed keys of users at one site, and waits until no key of the disputes works at either.
    pub fn revoke_keys(&self, disputes: &DisputeSet) {
        let keys = block_on(disputes.keys(&self.west)).expect("the keys are stored");
        block_on(iam::delete_keys(&self.west)).expect("every key can be deleted");
        eventually("no key works", HANG_LIMIT, || {
            block_on(iam::require_invalid(&self.both(), &keys))
        });
    }

    /// Waits until the sites have the same buckets, with the same versions and sums.
    pub fn assert_equal(&self) {
        eventually("the sites are equal", HANG_LIMIT, || {
            let east = contents(&self.east)?;
            let west = contents(&self.west)?;
            match east.iter().zip(&west).find(|(east, west)| east != west) {
                Some(difference) => Err(format!("{difference:?}")),
                None => Ok(()),
            }
        });
    }
}

/// Returns the names of all buckets, and then what each of them has.
fn contents(client: &Client) -> Result<Vec<String>, String> {
    let text = |call| SitePair::must(client, call).text();
    let buckets = xml::parse(&text(Call::new("GET", "")))?.texts("Buckets/Bucket/Name");
    let mut all = vec![buckets.join(" ")];
    for bucket in buckets {
        all.push(text(Call::new("GET", &bucket).query("versions", "")));
        let digest = text(Call::new("GET", &format!("v1/buckets/{bucket}/digest")));
        all.push(format!("{bucket}: {digest}"));
    }
    Ok(all)
}
