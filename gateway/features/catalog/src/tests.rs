//! Searches over the fakes, with short pages. The permissions are compared with those of S3 in the tests of the gateway.

use std::collections::BTreeMap;

use cairn_digest::Sha256;
use cairn_fakes::keyspace::cluster::CountersKey;
use cairn_objects::results::ListedObject;
use cairn_objects::settings::{BucketPolicy, Setting, Tag};
use cairn_objects::{Code, ObjectTags, S3Error, Timestamp};
use cairn_s3::{Query, uri};
use cairn_service::access::ListParameters;
use cairn_service::listings::ListObjects;
use cairn_service::objects::plain;
use cairn_service_testing::{TestGateway, key};
use cairn_world::sim::SeededRng;
use serde_json::{Value, json};

use super::*;

const BUCKETS: [&str; 2] = ["one", "two"];

async fn ask(gateway: &TestGateway, catalog: &Catalog, query: &str) -> Result<Value, S3Error> {
    let request =
        SearchRequest::parse(&Query::parse(query)?, None, Timestamp::from_millis(1 << 42))?;
    let page = catalog.search(&gateway.root().await, &request).await?;
    Ok(json!(page))
}

/// Writes and deletes objects whose other attributes follow from their lengths. Returns the times of the changes.
async fn fill(gateway: &TestGateway, rng: &mut SeededRng) -> Vec<u64> {
    for bucket in BUCKETS {
        gateway.create_versioned_bucket(bucket).await;
    }
    // With a denial, the gateway decides on each object of this bucket.
    let text = json!({ "Version": "2012-10-17", "Statement": [{
        "Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::two/none",
    }]}).to_string();
    let policy = Setting::BucketPolicy(BucketPolicy { text });
    gateway
        .service
        .put_setting(&gateway.access("two").await, &policy)
        .await
        .unwrap();
    let mut times = Vec::new();
    for _ in 0..120 {
        gateway
            .metadata
            .advance(Duration::from_millis(rng.below(600)));
        let bucket = rng.pick(&BUCKETS).unwrap();
        let name: String = (0..=rng.below(3))
            .map(|_| *rng.pick(&["a", "a/", "Ä", "ä/", "/"]).unwrap())
            .collect();
        if rng.chance(1, 5) {
            gateway.delete(bucket, &name, None).await;
            continue;
        }
        let (name, size) = (key(&name), rng.below(12));
        let mut put = plain(
            &name,
            if size < 6 {
                "text/plain; charset=utf-8"
            } else {
                "image/png"
            },
        );
        put.headers.tags = ObjectTags::stored(vec![Tag {
            key: "half".to_owned(),
            value: (size % 2).to_string(),
        }]);
        put.headers.metadata = vec![("third".to_owned(), (size % 3).to_string())];
        put.headers.storage_class = (size > 8).then(|| "STANDARD_IA".to_owned());
        let access = gateway.access(bucket).await;
        gateway
            .service
            .put_made(&access, put, vec![7; size as usize].into())
            .await
            .unwrap();
        times.push(gateway.metadata.row(&CountersKey).unwrap().time_ms);
    }
    times
}

fn listed(bucket: &str, object: ListedObject<'_>, is_marker: bool, is_version: bool) -> Value {
    let modified = object.last_modified.whole_second().to_iso8601();
    let mut entry =
        json!({ "bucket": bucket, "key": object.key, "size": object.size, "modified": modified });
    if is_version {
        entry["modified"] = object.last_modified.to_iso8601().into();
        entry["last_modified"] = entry["modified"].clone();
    } else {
        entry["as_of"] = object.last_modified.to_iso8601().into();
    }
    if !is_marker {
        entry["etag"] = object.etag.into();
        entry["storage_class"] = object.storage_class.into();
    }
    entry
}

/// A query, and the listing to which its parameters have been applied.
#[derive(Default)]
struct Model {
    query: String,
    entries: Vec<Value>,
    prefix: &'static str,
}

fn size(entry: &Value) -> u64 {
    entry["size"].as_u64().unwrap()
}

fn text<'a>(entry: &'a Value, name: &str) -> &'a str {
    entry[name].as_str().unwrap_or_default()
}

fn fits(pattern: &[char], name: &[char]) -> bool {
    match pattern {
        [] => name.is_empty(),
        ['*', rest @ ..] => (0..=name.len()).any(|skipped| fits(rest, &name[skipped..])),
        [one, rest @ ..] => name
            .first()
            .is_some_and(|first| [first, &'?'].contains(&one) && fits(rest, &name[1..])),
    }
}

impl Model {
    fn set(&mut self, name: &str, value: impl ToString) {
        self.query += &format!("&{name}={}", uri::encode(&value.to_string()));
    }

    async fn list(gateway: &TestGateway, rng: &mut SeededRng, time_ms: u64) -> Self {
        let prefix = *rng.pick(&["", "", "a", "a/"]).unwrap();
        let mut model = Self {
            prefix,
            ..Self::default()
        };
        let buckets = *rng
            .pick(&[&BUCKETS[..], &BUCKETS[..1], &BUCKETS[1..]])
            .unwrap();
        let versions = rng.chance(1, 3);
        let mut list = ListObjects {
            prefix,
            delimiter: None,
            after: "",
            limit: 1_000,
            as_of: None,
            sent: ListParameters::All,
        };
        model.set("prefix", prefix);
        model.set("versions", versions);
        if let [bucket] = buckets {
            model.set("bucket", bucket);
            if !versions && rng.chance(1, 2) {
                model.set("as_of", time_ms);
                list.as_of = Some(Timestamp::from_millis(time_ms));
            }
        }
        for bucket in buckets {
            let access = gateway.access(bucket).await;
            if !versions {
                let page = gateway.service.list_objects(&access, list).await.unwrap();
                model.entries.extend(
                    page.objects
                        .decode()
                        .unwrap()
                        .map(|one| listed(bucket, one, false, list.as_of.is_some())),
                );
                continue;
            }
            let page = gateway
                .service
                .list_object_versions(&access, list, None)
                .await
                .unwrap();
            for version in page.versions.decode().unwrap() {
                let mut entry = listed(bucket, version.object, version.is_delete_marker, true);
                entry["version_id"] = version.version_id.to_string().into();
                entry["latest"] = version.is_latest.into();
                entry["delete_marker"] = version.is_delete_marker.into();
                model.entries.push(entry);
            }
        }
        model
    }

    fn filter(&mut self, rng: &mut SeededRng, time_ms: u64) {
        let pattern: String = (0..=rng.below(4))
            .map(|_| *rng.pick(&['*', '*', '*', '?', 'a', 'ä', '/']).unwrap())
            .collect();
        let ignores_case = rng.chance(1, 2);
        self.set("ignore_case", ignores_case);
        let letters = |text: &str| -> Vec<char> {
            if ignores_case {
                text.to_lowercase().chars().collect()
            } else {
                text.chars().collect()
            }
        };
        let number = rng.below(12);
        let time = Timestamp::from_millis(time_ms).whole_second().to_iso8601();
        let etag = self
            .entries
            .iter()
            .find_map(|one| one["etag"].as_str())
            .unwrap_or("0")
            .to_owned();
        let mut perhaps = |name: &str, value: &str, holds: &dyn Fn(&Value) -> bool| {
            if rng.chance(1, if name == "name" { 2 } else { 10 }) {
                self.set(name, value);
                let takes_markers = ["name", "after", "before"].contains(&name);
                self.entries
                    .retain(|one| holds(one) && (takes_markers || one["delete_marker"] != true));
            }
        };
        perhaps("name", &pattern, &|one| {
            fits(&letters(&pattern), &letters(text(one, "key")))
        });
        perhaps("after", &time, &|one| {
            text(one, "modified") >= time.as_str()
        });
        perhaps("before", &time, &|one| {
            text(one, "modified") < time.as_str()
        });
        perhaps("min_size", &number.to_string(), &|one| size(one) >= number);
        perhaps("max_size", &number.to_string(), &|one| size(one) <= number);
        perhaps("class", "standard", &|one| size(one) <= 8);
        perhaps("etag", &etag, &|one| text(one, "etag") == etag);
        perhaps("content_type", "T*/plain", &|one| size(one) < 6);
        perhaps("tag", "half", &|_| true);
        perhaps("tag", "half=1", &|one| size(one) % 2 == 1);
        perhaps("meta", "X-Amz-Meta-Third=2", &|one| size(one) % 3 == 2);
        perhaps(
            "sha256",
            &hex::encode(Sha256::of(vec![7; number as usize])),
            &|one| size(one) == number,
        );
    }

    fn sort(&mut self, rng: &mut SeededRng) {
        let order = *rng.pick(&["key", "key", "time", "size"]).unwrap();
        self.set("order", order);
        match order {
            "time" => self.entries.sort_by_key(|one| one["modified"].to_string()),
            "size" => self.entries.sort_by_key(size),
            _ => {}
        }
        if rng.chance(1, 3) {
            self.set("descending", true);
            self.entries.reverse();
        }
        let offset = *rng.pick(&[0, 0, 1, 9]).unwrap();
        self.set("offset", offset);
        self.entries.drain(..self.entries.len().min(offset));
        self.set("limit", rng.pick(&[2, 7, 1_000]).unwrap());
    }

    /// Replaces the entries by the sums of their folders.
    fn group(&mut self) {
        self.set("group", "/");
        let mut folders: BTreeMap<_, Vec<u64>> = BTreeMap::new();
        for entry in &self.entries {
            let key = text(entry, "key");
            let below = if self.query.contains("bucket=") {
                key[self.prefix.len()..].find('/').map(|at| at + 1)
            } else {
                Some(0)
            };
            if let Some(below) = below {
                folders
                    .entry((text(entry, "bucket"), &key[..self.prefix.len() + below]))
                    .or_default()
                    .push(size(entry));
            }
        }
        let sums = folders.into_iter().map(|((bucket, prefix), sizes)| {
            json!({ "bucket": bucket, "prefix": prefix, "count": sizes.len(), "bytes": sizes.iter().sum::<u64>() })
        });
        self.entries = sums.collect();
    }
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn random_searches_at_changing_gateways_equal_a_filtered_listing() {
    let gateway = TestGateway::new();
    let times = fill(&gateway, &mut SeededRng::new(0)).await;
    // Only the metadata's time has advanced, and the gateway refuses times that are ahead of its clock.
    gateway.clock.advance(Duration::from_secs(120));
    let mut compared = 0;
    for seed in 1..=500 {
        let rng = &mut SeededRng::new(seed);
        let time_ms = *rng.pick(&times).unwrap();
        let mut model = Model::list(&gateway, rng, time_ms).await;
        model.filter(rng, time_ms);
        let total = json!([
            model.entries.len(),
            model.entries.iter().map(size).sum::<u64>()
        ]);
        let counts = rng.chance(1, 2);
        model.set("count", counts);
        if counts && rng.chance(1, 2) {
            model.group()
        } else {
            model.sort(rng)
        }
        // Without time, each request reads one page.
        let catalogs = [(); 2].map(|()| Catalog {
            page_rows: *rng.pick(&[3, 10, 512]).unwrap(),
            scan_time: Duration::from_secs(rng.below(3) / 2),
            ..Catalog::new(Arc::clone(&gateway.service))
        });
        let mut found = Vec::new();
        let mut next = Some(String::new());
        while let Some(token) = next {
            let query = format!("{}&token={token}", model.query);
            let page = ask(&gateway, rng.pick(&catalogs).unwrap(), &query)
                .await
                .unwrap();
            found.extend(
                ["entries", "folders"]
                    .iter()
                    .flat_map(|name| page[name].as_array().unwrap().clone()),
            );
            next = page["token"].as_str().map(str::to_owned);
            if counts && (next.is_none() || page["complete"] == true) {
                assert_eq!(
                    json!([page["total_count"], page["total_bytes"]]),
                    total,
                    "{seed}: {query}"
                );
            }
        }
        if model.query.contains("as_of") {
            // A listing of the past does not name the versions.
            found
                .iter_mut()
                .for_each(|one| drop(one.as_object_mut().unwrap().remove("version_id")));
        }
        assert_eq!(found, model.entries, "{seed}: {}", model.query);
        compared += found.len();
    }
    assert!(compared > 1_000, "{compared}");
}

#[tokio::test]
async fn a_refusal_names_its_parameter() {
    let gateway = TestGateway::new();
    let catalog = Catalog::new(Arc::clone(&gateway.service));
    let of_another = format!(
        "token={}&name=b",
        token::SearchToken::default().to_text("name=a")
    );
    for query in [
        "nmae=a",
        "name=a%5C",
        "limit=1001",
        "offset=10001",
        "min_size=-1",
        "sha256=",
        "name=",
        "after=today",
        "order=colour",
        "sha256=00",
        "tag=",
        "count=perhaps",
        "limit=1&group=/",
        "as_of=5",
        "as_of=5&bucket=one&versions",
        "token=AQ",
        &of_another,
    ] {
        let refused = ask(&gateway, &catalog, query).await.unwrap_err();
        assert_eq!(refused.code(), Code::InvalidArgument, "{query}");
        assert!(
            refused
                .message()
                .starts_with(query.split('=').next().unwrap()),
            "{refused}"
        );
    }
}
