//! The clients of the sites. All of them use the same few keys, so that their changes conflict.

mod users;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_compat_suite::Call;
use cairn_compat_suite::checksums::content_md5;
use cairn_model::RowVersion;
use cairn_model::limits::{PART_LEN_MIN, SITE_CLOCK_AHEAD_MS_MAX};
use cairn_tests::simulated::transport::Answer;
use cairn_tests::sites::publication;
use cairn_world::sim::SeededRng;
use serde_json::json;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::ledger::{Change, Ledger, Name, Promise};
use super::site::Door;
use crate::clients::new_bytes;

/// The mean pause of a client.
pub(super) const BUSY: Duration = Duration::from_millis(1_000);
/// The bucket with object lock, the one whose indexes name other objects, and the one whose objects expire after a day.
pub(super) const LASTING: [&str; 3] = ["locked", "indexed", "aging"];
/// The bucket that clients create and delete.
pub(super) const PASSING: &str = "passing";
/// The names of the users and groups that clients change begin with this.
pub(super) const STAFF: &str = "staff-";

/// Creates the buckets before the cluster becomes a site.
pub(super) async fn prepare(door: &Door) -> Result<(), String> {
    for bucket in LASTING {
        door.must(Call::new("PUT", bucket).header("x-amz-bucket-object-lock-enabled", "true"))
            .await?;
    }
    super::membership::put_encrypted(door, "locked/secret").await?;
    let rule = "<Rule><Status>Enabled</Status><Prefix></Prefix><Expiration><Days>1</Days></Expiration></Rule>";
    let rules = format!("<LifecycleConfiguration>{rule}</LifecycleConfiguration>");
    door.must(Call::new("PUT", "aging").query("lifecycle", "").body(rules))
        .await?;
    door.must(Call::new("PUT", "locked/before").body(vec![7; 10_000]))
        .await
        .map(drop)
}

/// The running clients.
pub(super) struct Clients(watch::Sender<bool>, JoinSet<()>);

impl Clients {
    /// Starts two clients at each site.
    pub(super) fn begin(
        doors: Vec<Door>,
        ledger: &Arc<Ledger>,
        random: &mut SeededRng,
        pause: Duration,
    ) -> Self {
        let mut all = Self(watch::Sender::new(false), JoinSet::new());
        for door in doors.iter().chain(&doors) {
            let mut client = Client {
                door: door.clone(),
                sites: doors.len(),
                ledger: Arc::clone(ledger),
                random: SeededRng::new(random.next_u64()),
            };
            let mut ends = all.0.subscribe();
            all.1.spawn(async move {
                let pause_of = |client: &mut Client| {
                    pause * u32::try_from(client.random.below(200)).unwrap() / 100
                };
                while tokio::time::timeout(pause_of(&mut client), ends.changed())
                    .await
                    .is_err()
                {
                    client.act().await;
                }
            });
        }
        all
    }

    /// Waits until all clients have finished their last request.
    pub(super) async fn end(mut self) -> Result<(), String> {
        self.0.send_replace(true);
        while let Some(ended) = self.1.join_next().await {
            ended.map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}

struct Client {
    door: Door,
    sites: usize,
    ledger: Arc<Ledger>,
    random: SeededRng,
}

pub(super) fn of_version(method: &str, (path, version): &Name) -> Call {
    Call::new(method, path).query("versionId", version)
}

pub(super) fn tags(number: u64) -> String {
    format!("<Tagging><TagSet><Tag><Key>n</Key><Value>{number}</Value></Tag></TagSet></Tagging>")
}

pub(super) fn legal_hold(name: &Name) -> Call {
    let hold = "<LegalHold><Status>ON</Status></LegalHold>";
    of_version("PUT", name)
        .query("legal-hold", "")
        .header("content-md5", &content_md5(hold.as_bytes()))
        .body(hold)
}

pub(super) fn version_in(answer: &Answer) -> Option<String> {
    answer.header("x-amz-version-id").map(str::to_owned)
}

/// Returns the text of the first element with a name.
fn element(answer: &Answer, name: &str) -> Option<String> {
    Some(
        answer
            .text()
            .split_once(&format!("<{name}>"))?
            .1
            .split_once('<')?
            .0
            .to_owned(),
    )
}

impl Client {
    async fn send(&mut self, call: Call) -> Option<Answer> {
        self.door.send(self.random.next_u64(), call).await
    }

    /// Sends a request, and returns its response if it has succeeded.
    async fn change(&mut self, kind: &'static str, call: Call) -> Option<Answer> {
        let answer = self.send(call).await.filter(|answer| answer.status < 300)?;
        *self.ledger.state().acknowledged.entry(kind).or_default() += 1;
        Some(answer)
    }

    fn receipt(&self) -> (usize, Duration) {
        (self.door.place, self.ledger.time.elapsed())
    }

    async fn act(&mut self) -> Option<()> {
        let (number, path) = (
            self.random.next_u64(),
            format!("locked/key-{}", self.random.below(6)),
        );
        let tags = tags(number);
        let (kind, call) = match self.random.below(135) {
            0..25 => return self.replace(&path).await,
            25..30 => {
                return self
                    .write("delete marker", Call::new("DELETE", &path), None)
                    .await
                    .map(drop);
            }
            30..45 => return self.delete().await,
            45..53 => return self.hold().await,
            53..59 => return self.write_in_order(number).await,
            59..71 => return self.read_in_order().await,
            71..74 => return self.put(&format!("aging/{number}"), 96).await.map(drop),
            74 if self.random.chance(1, 3) => return self.upload(&path).await,
            74..77 => return self.pass_by().await,
            77..83 => (
                "tags",
                of_version("PUT", &self.pick()?)
                    .query("tagging", "")
                    .body(tags),
            ),
            83..88 => ("annotation", self.annotation()?),
            88..91 => (
                "setting",
                Call::new(
                    "PUT",
                    ["locked", PASSING].get(usize::from(number % 2 == 0))?,
                )
                .query("tagging", "")
                .body(tags),
            ),
            91..94 => ("bucket created", self.creation()),
            94..97 => ("bucket deleted", Call::new("DELETE", PASSING)),
            97..99 => ("bucket published", publication(PASSING, "*")),
            99 => (
                "bucket closed",
                Call::new("DELETE", PASSING).query("policy", ""),
            ),
            100..132 => return self.change_users().await,
            _ => {
                let (id, key) = (
                    format!("account-{}", number % 3),
                    format!("access-key-{}", number / 3 % 5),
                );
                let user = json!({ "id": id, "access_key": key, "secret_key": format!("secret-{number}") });
                (
                    "account",
                    Call::new("POST", "v1/users").body(user.to_string()),
                )
            }
        };
        self.change(kind, call).await.map(drop)
    }

    fn creation(&mut self) -> Call {
        let has_lock = self.random.chance(1, 3).to_string();
        Call::new("PUT", PASSING).header("x-amz-bucket-object-lock-enabled", &has_lock)
    }

    /// Picks one of the versions that clients change, and mostly a new one.
    fn pick(&mut self) -> Option<Name> {
        let state = self.ledger.state();
        let is_open = |((path, _), promise): &(&Name, &Promise)| {
            (path.starts_with("locked/") || path.starts_with(PASSING))
                && !matches!(promise.deletion, Change::Acknowledged((place, _)) if place == self.door.place)
        };
        let mut all: Vec<_> = state.versions.iter().filter(is_open).collect();
        all.sort_by_key(|(_, promise)| std::cmp::Reverse(promise.written.1));
        all.truncate(if self.random.chance(1, 2) { 8 } else { 100 });
        self.random.pick(&all).map(|(name, _)| (*name).clone())
    }

    fn annotation(&mut self) -> Option<Call> {
        let (name, length) = (
            format!("note-{}", self.random.below(2)),
            *self.random.pick(&[0, 10, 6_000])?,
        );
        let call = of_version(if length == 0 { "DELETE" } else { "PUT" }, &self.pick()?);
        let text = hex::encode(new_bytes(&mut self.random, 8)).repeat(length / 10);
        Some(
            call.query("annotation", "")
                .query("annotationName", &name)
                .body(text),
        )
    }

    /// Writes a version, and returns its ID.
    async fn write(
        &mut self,
        kind: &'static str,
        call: Call,
        body: Option<Bytes>,
    ) -> Option<String> {
        let path = call.path.trim_start_matches('/').to_owned();
        let version = version_in(&self.change(kind, call).await?)?;
        let time_ms = RowVersion::from_bytes(&hex::decode(&version).ok()?)?
            .timed()?
            .time_ms;
        let (latest_ms, ahead) = (
            self.ledger.time.unix_millis() + SITE_CLOCK_AHEAD_MS_MAX + 5_000,
            self.ledger.state().ahead,
        );
        let is_timely = time_ms <= latest_ms || ahead == Some(self.door.place);
        self.ledger.require(is_timely, || {
            format!(
                "a wrong clock has spread to {}: {path} {version}",
                self.door.name
            )
        });
        let promise = Promise {
            body,
            written: self.receipt(),
            deletion: Change::None,
            hold: Change::None,
        };
        self.ledger
            .state()
            .versions
            .insert((path, version.clone()), promise);
        Some(version)
    }

    fn with_encryption(&mut self, call: Call) -> Call {
        if self.random.chance(1, 3) {
            call.header("x-amz-server-side-encryption", "AES256")
        } else {
            call
        }
    }

    async fn put(&mut self, path: &str, length: usize) -> Option<String> {
        let body = new_bytes(&mut self.random, length);
        let call = self.with_encryption(Call::new("PUT", path).body(body.clone()));
        self.write("put", call, Some(body.into())).await
    }

    /// Replaces the current version. The new one must be newer, whatever the clocks say.
    async fn replace(&mut self, path: &str) -> Option<()> {
        let seen = self
            .send(Call::new("HEAD", path))
            .await
            .as_ref()
            .and_then(version_in);
        let (begun, length) = (
            self.receipt(),
            *self.random.pick(&[0, 200, 200, 8_000, 100_000])?,
        );
        let written = Some(self.put(path, length).await?);
        let is_newer = written > seen || !self.ledger.state().is_sure(begun);
        self.ledger.require(is_newer, || {
            format!(
                "{} has put {written:?} below {seen:?}, which it had",
                self.door.name
            )
        });
        Some(())
    }

    async fn upload(&mut self, path: &str) -> Option<()> {
        let begin = self.with_encryption(Call::new("POST", path).query("uploads", ""));
        let upload = element(&self.send(begin).await?, "UploadId")?;
        let (mut body, mut parts) = (Vec::new(), String::new());
        for (number, length) in [(2, PART_LEN_MIN as usize), (5, 800)] {
            let bytes = new_bytes(&mut self.random, length);
            body.extend(&bytes);
            let part = Call::new("PUT", path)
                .query("uploadId", &upload)
                .query("partNumber", &number.to_string());
            let etag = self
                .send(part.body(bytes))
                .await?
                .header("etag")?
                .to_owned();
            parts += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>");
        }
        let complete = Call::new("POST", path)
            .query("uploadId", &upload)
            .body(format!(
                "<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
            ));
        self.write("upload", complete, Some(body.into()))
            .await
            .map(drop)
    }

    /// Sends a change of a version, and notes it before and after.
    async fn promise(
        &mut self,
        kind: &'static str,
        name: &Name,
        call: Call,
        field: fn(&mut Promise) -> &mut Change,
    ) -> Option<()> {
        if let Some(change @ Change::None) = self.ledger.state().versions.get_mut(name).map(field) {
            *change = Change::Tried;
        }
        self.change(kind, call).await?;
        *field(self.ledger.state().versions.get_mut(name)?) = Change::Acknowledged(self.receipt());
        Some(())
    }

    /// Deletes a version that this site has. The deletion of another one succeeds, but has no effect.
    async fn delete(&mut self) -> Option<()> {
        let name = self.pick()?;
        self.send(of_version("HEAD", &name))
            .await
            .filter(|found| [200, 405].contains(&found.status))?;
        self.promise("deletion", &name, of_version("DELETE", &name), |promise| {
            &mut promise.deletion
        })
        .await
    }

    /// Writes a version that soon goes again, so that its bucket can be deleted while another site writes to it.
    async fn pass_by(&mut self) -> Option<()> {
        let path = format!("{PASSING}/key");
        let name = (path.clone(), self.put(&path, 96).await?);
        tokio::time::sleep(Duration::from_secs(self.random.below(8))).await;
        self.promise("deletion", &name, of_version("DELETE", &name), |promise| {
            &mut promise.deletion
        })
        .await
    }

    async fn hold(&mut self) -> Option<()> {
        let name = self
            .pick()
            .filter(|(path, _)| path.starts_with("locked/"))?;
        self.promise("legal hold", &name, legal_hold(&name), |promise| {
            &mut promise.hold
        })
        .await
    }

    /// Writes a long object, and then a short one that names it.
    async fn write_in_order(&mut self, number: u64) -> Option<()> {
        let data = format!("indexed/data-{number}");
        self.put(&data, 400_000).await?;
        let index =
            Call::new("PUT", &format!("indexed/index-{}", self.door.place)).body(data.clone());
        self.write("put", index, Some(data.into())).await.map(drop)
    }

    async fn read_in_order(&mut self) -> Option<()> {
        let index = Call::new(
            "GET",
            &format!("indexed/index-{}", self.random.below(self.sites as u64)),
        );
        let data = self.change("index read", index).await?.text();
        let is_missing = self.send(Call::new("HEAD", &data)).await?.status == 404
            && !self.ledger.state().has_restored_site;
        self.ledger.require(!is_missing, || {
            format!(
                "{} has an index that names {data}, but not that object",
                self.door.name
            )
        });
        Some(())
    }
}
