//! The one client of the site that is lost. After each request it records the keys as that site has them.

use cairn_compat_suite::checksums::base64;
use cairn_compat_suite::{Call, xml};
use cairn_fakes::{History, key_states};
use cairn_tests::s3::completion;
use cairn_world::sim::SeededRng;
use serde_json::{Value, json};

use crate::clients::new_bytes;
use crate::observe;
use crate::sites::clients::{tags, version_in};
use crate::sites::site::{Door, Site};

/// Objects of up to 4 KiB travel with their rows.
const LENGTHS: [usize; 6] = [0, 200, 200, 8_000, 100_000, 400_000];
const KEYS: u64 = 6;
/// A burst has several times the rows that one entry merges.
const BURST_COMMITS: u64 = 5;
const BURST_COMMIT_KEYS: u64 = 160;

pub(super) struct WrittenBucket {
    pub(super) name: String,
    pub(super) history: History,
    /// The keys and IDs of versions that were not deleted.
    versions: Vec<(String, String)>,
}

fn any_key(random: &mut SeededRng) -> String {
    format!("key-{}", random.below(KEYS))
}

/// Reads the objects that can have chunks.
pub(super) async fn read_objects(site: &Site, bucket: &str) -> Result<(), String> {
    for prefix in ["busy", "key-"] {
        let list = Call::new("GET", bucket).query("prefix", prefix);
        let listed = xml::parse(&site.door.must(list).await?.text())?;
        for key in listed.texts("Contents/Key") {
            let path = format!("{bucket}/{key}");
            site.door.must(Call::new("GET", &path)).await?;
        }
    }
    Ok(())
}

impl WrittenBucket {
    /// Creates a bucket without versioning, and one with versioning.
    pub(super) async fn create_both(door: &Door) -> Result<Vec<Self>, String> {
        let mut buckets = Vec::new();
        for (name, versioning) in [("lost-plain", false), ("lost-versioned", true)] {
            let defaults = json!({ "versioning": versioning });
            door.admin::<Value>("PUT", "v1/site/defaults", Some(defaults))
                .await?;
            door.must(Call::new("PUT", name)).await?;
            buckets.push(Self {
                name: name.to_owned(),
                history: History::default(),
                versions: Vec::new(),
            });
        }
        Ok(buckets)
    }

    fn call(&self, method: &str, key: &str) -> Call {
        Call::new(method, &format!("{}/{key}", self.name))
    }

    /// Sends a request that changes the keys with these prefixes, unless its object does not exist. Returns the version ID
    /// in the response.
    async fn send(
        &mut self,
        site: &Site,
        call: Call,
        prefixes: &[&str],
    ) -> Result<Option<String>, String> {
        let request = format!("{} {} {:?}", call.method, call.path, call.query);
        let answer = site.door.ask(call).await?;
        if answer.status >= 300 && ![404, 405].contains(&answer.status) {
            return Err(format!("{request}: {}", answer.text()));
        }
        let view = observe::leader_view(&site.cluster).ok_or("the writer has no leader")?;
        let read = |prefix: &str| key_states(view.as_ref(), &self.name, prefix);
        self.history.record_prefixes(request, prefixes, read);
        Ok(version_in(&answer))
    }

    pub(super) async fn put(
        &mut self,
        site: &Site,
        random: &mut SeededRng,
        key: &str,
        length: usize,
    ) -> Result<(), String> {
        let call = self.call("PUT", key).body(new_bytes(random, length));
        if let Some(version) = self.send(site, call, &[key]).await? {
            self.versions.push((key.to_owned(), version));
        }
        Ok(())
    }

    /// Makes a random change.
    pub(super) async fn change(
        &mut self,
        site: &Site,
        random: &mut SeededRng,
    ) -> Result<(), String> {
        let (key, other) = (any_key(random), any_key(random));
        let length = *random.pick(&LENGTHS).unwrap();
        let call = match random.below(20) {
            0..2 => return self.put(site, random, "busy", 100_000).await,
            2..4 => return self.commit(site, random, "pair/", 2).await,
            4 => return self.upload(site, random, &key).await,
            5..7 => self.call("DELETE", &key),
            7 if !self.versions.is_empty() => {
                let index = random.below(self.versions.len() as u64) as usize;
                return self.delete_version(site, index).await;
            }
            8..11 if key != other => self
                .call("PUT", &key)
                .query("renameObject", "")
                .header("x-amz-rename-source", &other),
            11..13 => self
                .call("PUT", &key)
                .query("annotation", "")
                .query("annotationName", "note")
                .body(hex::encode(new_bytes(random, length.clamp(8, 4_000)))),
            13 => self
                .call("PUT", &key)
                .query("tagging", "")
                .body(tags(random.next_u64())),
            _ => return self.put(site, random, &key, length).await,
        };
        self.send(site, call, &[&key, &other]).await.map(drop)
    }

    async fn delete_version(&mut self, site: &Site, index: usize) -> Result<(), String> {
        let (key, version) = self.versions.swap_remove(index);
        let call = self.call("DELETE", &key).query("versionId", &version);
        self.send(site, call, &[&key]).await.map(drop)
    }

    /// Makes many changes. The key that is written before and after them shows whether only a part has arrived.
    pub(super) async fn burst(
        &mut self,
        site: &Site,
        random: &mut SeededRng,
    ) -> Result<(), String> {
        let versions = self.versions.len();
        self.put(site, random, "around", 200).await?;
        for number in 0..BURST_COMMITS {
            let prefix = format!("burst-{number}/");
            self.commit(site, random, &prefix, BURST_COMMIT_KEYS)
                .await?;
        }
        if self.versions.len() > versions {
            self.delete_version(site, versions).await?;
        }
        self.put(site, random, "around", 200).await
    }

    async fn commit(
        &mut self,
        site: &Site,
        random: &mut SeededRng,
        prefix: &str,
        keys: u64,
    ) -> Result<(), String> {
        let bytes = base64(&new_bytes(random, 8));
        let operations: Vec<Value> = (0..keys)
            .map(|key| json!({ "put": { "key": format!("{prefix}{key}"), "base64": bytes } }))
            .collect();
        let document = json!({ "operations": operations }).to_string();
        let call = Call::new("POST", &format!("v1/buckets/{}/commit", self.name)).body(document);
        self.send(site, call, &[prefix]).await.map(drop)
    }

    async fn upload(
        &mut self,
        site: &Site,
        random: &mut SeededRng,
        key: &str,
    ) -> Result<(), String> {
        let begun = site.door.must(self.call("POST", key).query("uploads", ""));
        let id = xml::parse(&begun.await?.text())?.texts("UploadId").concat();
        let part = self.call("PUT", key).query("uploadId", &id);
        let part = part
            .query("partNumber", "1")
            .body(new_bytes(random, 100_000));
        let written = site.door.must(part).await?;
        let etag = written.header("etag").unwrap_or_default().to_owned();
        let complete = self.call("POST", key).query("uploadId", &id);
        let complete = complete.body(completion(&[etag]));
        self.send(site, complete, &[key]).await.map(drop)
    }
}
