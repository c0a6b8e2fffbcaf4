//! The life of a bucket without versioning, which is local at first.

use std::time::Duration;

use cairn_compat_suite::Call;
use serde_json::{Value, json};

use super::World;
use super::site::Door;

/// Long enough for a few rows to reach all sites.
const MOMENT: Duration = Duration::from_secs(10);
/// Objects of this length have chunks.
const LONG: usize = 200_000;

/// The bucket at one site.
struct PlainBucket {
    door: Door,
    name: String,
}

impl PlainBucket {
    fn call(&self, method: &str, key: &str) -> Call {
        Call::new(method, &format!("{}/{key}", self.name))
    }

    /// Writes a word and `length` blanks. The name of the bucket keeps the chunks apart from those of earlier buckets.
    async fn put(&self, key: &str, word: &str, length: usize) -> Result<(), String> {
        let body = format!("{word:10}{}{}", self.name, " ".repeat(length));
        self.door
            .must(self.call("PUT", key).body(body))
            .await
            .map(drop)
    }

    async fn expect(&self, key: &str, word: &str, failure: &str) -> Result<(), String> {
        let answer = self.door.ask(self.call("GET", key)).await?;
        if answer.status == 200 && answer.text().starts_with(word) {
            return Ok(());
        }
        Err(format!(
            "{failure}: {} answers {key} with {:.10}",
            self.door.name,
            answer.text()
        ))
    }

    async fn admin(&self, method: &str, path: &str, document: Value) -> Result<Value, String> {
        self.door.admin(method, path, Some(document)).await
    }
}

impl World {
    pub(super) async fn use_plain_bucket(&mut self, place: usize) -> Result<(), String> {
        let name = format!("plain-{}", self.time.elapsed().as_secs());
        let [home, other] = [place, place + 1].map(|place| PlainBucket {
            door: self.door(place),
            name: name.clone(),
        });
        self.settle().await?;
        self.keep_and_share(&home, &other).await?;
        self.overwrite_at_both(&home, &other).await?;
        self.overwrite_without_chunks(&home, &other).await?;
        for key in ["first", "index", "moved"] {
            other.door.must(other.call("DELETE", key)).await?;
        }
        other.door.must(Call::new("DELETE", &name)).await?;
        self.settle().await?;
        let status = home.door.ask(Call::new("HEAD", &name)).await?.status;
        self.ledger.require(status == 404, || {
            format!("the emptied bucket {name} has stayed")
        });
        Ok(())
    }

    async fn keep_and_share(&self, home: &PlainBucket, other: &PlainBucket) -> Result<(), String> {
        home.admin(
            "PUT",
            "v1/site/defaults",
            json!({"versioning": false, "local": true}),
        )
        .await?;
        home.door.must(Call::new("PUT", &home.name)).await?;
        home.admin(
            "PUT",
            "v1/site/defaults",
            json!({"versioning": true, "local": false}),
        )
        .await?;
        for key in ["first", "index", "source"] {
            home.put(key, "old", LONG).await?;
        }
        self.settle().await?;
        let refusal = other.door.ask(Call::new("PUT", &home.name)).await?.text();
        if !refusal.contains(&home.door.name) {
            return Err(format!(
                "a local bucket has left its site, or its name has not: {refusal}"
            ));
        }
        home.admin("POST", "v1/site/share", json!({"bucket": home.name}))
            .await?;
        self.settle().await?;
        other
            .expect("first", "old", "a shared bucket lacks a version")
            .await
    }

    async fn overwrite_at_both(
        &self,
        home: &PlainBucket,
        other: &PlainBucket,
    ) -> Result<(), String> {
        self.wan.isolate(home.door.place);
        tokio::time::sleep(MOMENT).await;
        home.put("first", "loser", LONG).await?;
        for word in ["replaced", "winner"] {
            tokio::time::sleep(MOMENT).await;
            other.put("first", word, LONG).await?;
            other.put("index", word, 0).await?;
        }
        self.wan.mend();
        self.settle().await?;
        for site in &self.sites {
            let listed = site
                .door
                .must(Call::new("GET", &home.name).query("versions", ""))
                .await?
                .text();
            let count = listed.matches("<Version>").count();
            if count != 4 {
                return Err(format!(
                    "{} has {count} versions for three keys and a loser",
                    site.door.name
                ));
            }
        }
        Ok(())
    }

    /// No change may take an object away while chunks do not arrive.
    async fn overwrite_without_chunks(
        &self,
        home: &PlainBucket,
        other: &PlainBucket,
    ) -> Result<(), String> {
        self.wan.lose_chunks();
        home.put("index", "long", 2 * LONG).await?;
        home.put("moved", "moved", LONG).await?;
        home.door.must(home.call("DELETE", "source")).await?;
        tokio::time::sleep(MOMENT / 5).await;
        other
            .expect("index", "winner", "an overwrite has taken an object away")
            .await?;
        other
            .expect("source", "old", "a moved object has neither name")
            .await?;
        self.wan.mend();
        self.settle().await
    }
}
