//! Checks sites that have caught up with each other.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_api::sites::Comparison;
use cairn_compat_suite::Call;
use cairn_model::RowVersion;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GetDigest, GetReader, ListUsers, ListVersions, ScanVersions};

use super::World;
use super::clients::{LASTING, PASSING, of_version};
use super::ledger::{Change, Name, Promise, State};
use super::site::{Door, Site};
use crate::cluster::LIFECYCLE_DAY;
use crate::{look, observe};

/// What clients can see of a site.
#[derive(Default)]
struct Contents {
    /// The body of each version, or `None` for a delete marker.
    bodies: BTreeMap<Name, Option<Bytes>>,
    /// Everything else, by what it describes.
    facts: BTreeMap<String, String>,
}

impl World {
    pub(super) async fn check(&self) -> Result<(), String> {
        // Lifecycle rules must have finished, or the sites would change while they are read.
        tokio::time::sleep(4 * LIFECYCLE_DAY).await;
        self.settle().await?;
        let mut all = Vec::new();
        for site in &self.sites {
            observe::until_mended(&site.cluster).await?;
            self.ledger.note_all(look::healed(&site.cluster).await?);
            all.push((&site.door, self.read(site).await?));
        }
        let (first_door, first) = all.first().unwrap();
        for (door, contents) in &all {
            for what in first.facts.keys().chain(contents.facts.keys()) {
                let (one, other) = (first.facts.get(what), contents.facts.get(what));
                self.ledger.require(one == other, || {
                    format!(
                        "{what} is {one:?} at {} and {other:?} at {}",
                        first_door.name, door.name
                    )
                });
            }
            let broken = broken_promises(&self.ledger.state(), contents);
            self.ledger.note_all(
                broken
                    .into_iter()
                    .map(|broken| format!("{} {broken}", door.name)),
            );
            if door.place != first_door.place {
                self.compare(first_door, door).await?;
            }
        }
        Ok(())
    }

    /// A repair hides what the exchange has lost, so it counts as a violation itself.
    pub(super) async fn check_repairs(&self) -> Result<(), String> {
        if self.may_repair {
            return Ok(());
        }
        for Site { door, cluster, .. } in &self.sites {
            for peer in door.report().await?.peers {
                let name = format!("sites/repair/{}", peer.site.id);
                let order = cluster.ask(Asked::GetReader(GetReader { name })).await?;
                let is_absent = matches!(order, Kind::Reader(row) if row.revision.is_empty());
                self.ledger.require(is_absent, || {
                    format!(
                        "{} has ordered a repair although no site was put back",
                        door.name
                    )
                });
            }
        }
        Ok(())
    }

    async fn compare(&self, here: &Door, there: &Door) -> Result<(), String> {
        for peer in here.report().await?.peers {
            self.ledger
                .require(peer.different_buckets == 0 && !peer.accounts_differ, || {
                    format!("the regular comparison finds differences: {peer:?}")
                });
        }
        for bucket in LASTING {
            let found: Comparison = here
                .admin(
                    "GET",
                    &format!("v1/buckets/{bucket}/differences/{}", there.name),
                    None,
                )
                .await?;
            let is_equal =
                found.here == found.there && found.differences.is_empty() && found.next.is_none();
            self.ledger.require(is_equal, || {
                format!("the comparison of {bucket} finds {found:?}")
            });
        }
        Ok(())
    }

    async fn read(&self, site: &Site) -> Result<Contents, String> {
        let mut contents = Contents::default();
        let Kind::Users(accounts) = site
            .cluster
            .ask(Asked::ListUsers(ListUsers { sealed: true }))
            .await?
        else {
            return Err("there is no list of users".to_owned());
        };
        let accounts = accounts.users.into_iter().map(|user| {
            (
                format!("the account {}", user.id),
                format!("{} {}", user.access_key, user.number),
            )
        });
        contents.facts.extend(accounts);
        for bucket in LASTING.into_iter().chain([PASSING]) {
            if site.door.ask(Call::new("HEAD", bucket)).await?.status == 404 {
                continue;
            }
            for setting in ["tagging", "policy", "object-lock"] {
                let answer = site
                    .door
                    .ask(Call::new("GET", bucket).query(setting, ""))
                    .await?;
                let text = if answer.status == 200 {
                    answer.text()
                } else {
                    String::new()
                };
                contents
                    .facts
                    .insert(format!("the {setting} of {bucket}"), text);
            }
            self.check_sum(site, bucket).await?;
            self.read_versions(site, bucket, &mut contents).await?;
        }
        Ok(contents)
    }

    async fn check_sum(&self, site: &Site, name: &str) -> Result<(), String> {
        let (bucket, owner) = (name.to_owned(), "root".to_owned());
        let scan = Asked::ScanVersions(ScanVersions {
            bucket: bucket.clone(),
            owner: owner.clone(),
            ..ScanVersions::default()
        });
        let digest = site
            .cluster
            .ask(Asked::GetDigest(GetDigest { bucket, owner }))
            .await?;
        let is_right = matches!((digest, site.cluster.ask(scan).await?), (Kind::Digest(digest), Kind::Scanned(all)) if digest.versions == all.sum);
        self.ledger.require(is_right, || {
            format!(
                "the sum of {name} at {} is not that of its versions",
                site.door.name
            )
        });
        Ok(())
    }

    async fn read_versions(
        &self,
        site: &Site,
        bucket: &str,
        contents: &mut Contents,
    ) -> Result<(), String> {
        let mut query = ListVersions {
            bucket: observe::bucket(&site.cluster, bucket).await?,
            limit: 1_000,
            ..ListVersions::default()
        };
        loop {
            let Kind::Versions(page) = site.cluster.ask(Asked::ListVersions(query.clone())).await?
            else {
                return Err("there is no list of versions".to_owned());
            };
            for one in page.versions {
                let name = (
                    format!("{bucket}/{}", String::from_utf8_lossy(&one.key)),
                    hex::encode(&one.version),
                );
                let mut facts = format!(
                    "{} {} {} {:?}",
                    one.latest, one.etag, one.modified_ms, one.lock
                );
                // A restored site can have lost the chunks of a version whose deletion it has forgotten.
                let is_doubtful = {
                    let state = self.ledger.state();
                    state
                        .versions
                        .get(&name)
                        .is_some_and(|promise| promise.deletion != Change::None)
                        && !state.doubts.is_empty()
                };
                let mut body = None;
                if !one.delete_marker && !is_doubtful {
                    body = Some(site.door.must(of_version("GET", &name)).await?.body);
                    facts += &attachments(&site.door, &name).await?;
                }
                contents
                    .facts
                    .insert(format!("the version {name:?}"), facts);
                contents.bodies.insert(name, body);
            }
            if !page.truncated {
                return Ok(());
            }
            (query.after_key, query.after_version) = (page.next_key, Some(page.next_version));
        }
    }
}

/// Returns the tags and the annotations of a version.
async fn attachments(door: &Door, name: &Name) -> Result<String, String> {
    let mut all = door
        .must(of_version("GET", name).query("tagging", ""))
        .await?
        .text();
    let listed = door
        .must(of_version("GET", name).query("annotation", ""))
        .await?
        .text();
    for note in ["note-0", "note-1"]
        .into_iter()
        .filter(|note| listed.contains(note))
    {
        let text = door
            .must(
                of_version("GET", name)
                    .query("annotation", "")
                    .query("annotationName", note),
            )
            .await?
            .text();
        all += &format!(" {note} {} {text:.16}", text.len());
    }
    Ok(all)
}

fn broken_promises(state: &State, contents: &Contents) -> Vec<String> {
    let is_sure =
        |change| matches!(change, Change::Acknowledged(receipt) if state.is_sure(receipt));
    let broken = |(name, promise): (&Name, &Promise)| {
        let what = match contents.bodies.get(name) {
            None if is_sure(promise.hold) => "has lost a version with a legal hold",
            None if promise.deletion == Change::None && state.is_sure(promise.written) => {
                "has lost an acknowledged version"
            }
            Some(_) if is_sure(promise.deletion) && promise.hold == Change::None => {
                "has a deleted version"
            }
            Some(body @ Some(_)) if *body != promise.body => "has other bytes in a version",
            _ => return None,
        };
        Some(format!(
            "{what}: {name:?} {:?} {:?} {:?}",
            promise.written, promise.deletion, promise.hold
        ))
    };
    let mut all: Vec<_> = state.versions.iter().filter_map(broken).collect();
    for (name, number) in &state.tags {
        let facts = contents.facts.get(&format!("the version {name:?}"));
        if !facts.is_some_and(|facts| facts.contains(&format!(">{number}<"))) {
            all.push(format!("lacks the newest tags of {name:?}: {facts:?}"));
        }
    }
    // A restored site can write a delete marker again that it has lost.
    if state.doubts.is_empty() {
        all.extend(wrong_expiries(contents));
    }
    all
}

/// Each expired key must have one delete marker, from the site that has written the version below it.
fn wrong_expiries(contents: &Contents) -> Vec<String> {
    let mut wrong = Vec::new();
    let mut markers = BTreeMap::new();
    let mut writer = None;
    let is_aging = |((path, _), _): &(&Name, _)| path.starts_with("aging/");
    for ((path, version), body) in contents.bodies.iter().filter(is_aging) {
        let id = RowVersion::from_bytes(&hex::decode(version).unwrap()).unwrap();
        let site = id.timed().map(|stamp| stamp.site);
        *markers.entry(path).or_insert(0) += usize::from(body.is_none());
        if body.is_some() {
            writer = site;
        } else if site != writer {
            wrong.push(format!(
                "has a delete marker on {path} that another site than its writer has set"
            ));
        }
    }
    for (path, count) in markers.into_iter().filter(|(_, count)| *count != 1) {
        wrong.push(format!("has {count} delete markers of the expired {path}"));
    }
    wrong
}
