//! A store joins with data and leaves, and a removed site returns.

use std::time::Duration;

use cairn_api::sites::Report;
use cairn_compat_suite::Call;
use cairn_tests::sites::iam;
use serde_json::json;

use super::World;
use super::clients::{BUSY, of_version};
use super::site::{Door, SHORT_LOG};
use crate::machine::End;

/// Long enough for a few rows to reach all sites.
const MOMENT: Duration = Duration::from_secs(10);

/// Writes an object with the first version of a KMS key that other stores have too.
pub(super) async fn put_encrypted(door: &Door, path: &str) -> Result<(), String> {
    door.must(Call::new("POST", "v1/keys").body(json!({ "id": "common" }).to_string()))
        .await?;
    let call = Call::new("PUT", path)
        .header("x-amz-server-side-encryption", "aws:kms")
        .header("x-amz-server-side-encryption-aws-kms-key-id", "common");
    door.must(call.body("text")).await.map(drop)
}

impl World {
    /// Lets a cluster join, with an option that accepts an obstacle. `is_needed` tells whether it must be refused without.
    async fn join_with(&self, door: &Door, option: &str, is_needed: bool) -> Result<(), String> {
        let mut joining = self.joining(door).await?.unwrap();
        let call = Call::new("POST", "v1/site/join").body(json!(joining).to_string());
        if is_needed && door.ask(call).await?.status != 409 {
            return Err(format!("{} has joined without {option}", door.name));
        }
        joining.insert(option.to_owned(), true.into());
        door.admin::<Report>("POST", "v1/site/join", Some(joining.into()))
            .await
            .map(drop)
    }

    pub(super) async fn join_and_leave(&mut self) -> Result<(), String> {
        self.settle().await?;
        let store = self.create_store(self.sites.len()).await?;
        let door = store.door.clone();
        let first = self.door(0);
        let name = &door.name;
        let secret = format!("{name}/secret");
        door.must(Call::new("PUT", name)).await?;
        put_encrypted(&door, &secret).await?;
        door.must(iam::call(&format!("CreateUser UserName={name}")))
            .await?;
        let policy = "PolicyArn=arn:aws:iam::aws:policy/AmazonS3FullAccess";
        door.must(iam::call(&format!(
            "AttachUserPolicy UserName={name} {policy}"
        )))
        .await?;
        let clients = self.clients(4 * BUSY);
        self.join_with(&door, "allow_access", true).await?;
        tokio::time::sleep(MOMENT).await;
        clients.end().await?;
        self.sites.push(store);
        self.settle().await?;
        first.must(Call::new("GET", &secret)).await?;
        door.must(Call::new("GET", "locked/secret")).await?;
        door.must(Call::new("DELETE", &secret)).await?;
        door.must(Call::new("DELETE", name)).await?;

        let last = self.write(&door, "locked/last", 500_000).await?;
        let leave = Call::new("POST", "v1/site/leave").body("{}");
        if door.ask(leave.clone()).await?.status == 409 {
            self.settle().await?;
            door.must(leave).await?;
        }
        door.must(Call::new("PUT", "locked/after-leaving")).await?;
        self.sites.pop().unwrap().cluster.crash_all(End::PowerCut);
        self.until_everywhere(&last, 200, "a site has left without sending its changes")
            .await?;
        self.settle().await
    }

    pub(super) async fn remove_and_return(&mut self) -> Result<(), String> {
        let away = self.door(self.sites.len() - 1);
        let first = self.door(0);
        let user = format!("UserName=revoked-{}", self.time.elapsed().as_secs());
        away.must(iam::call(&format!("CreateUser {user}"))).await?;
        let key = iam::created_key(
            &away
                .must(iam::call(&format!("CreateAccessKey {user}")))
                .await?,
        )?;
        let deleted = self.write(&away, "locked/deleted", 8_000).await?;
        self.settle().await?;
        let begun = self.time.elapsed();
        self.wan.lose_chunks();
        let unsent = self.write(&away, "indexed/unsent", 100_000).await?;
        let passing = self.write(&away, "locked/passing", 200).await?;
        self.until_everywhere(
            &passing,
            200,
            "a bucket waits for the chunks of another one",
        )
        .await?;
        self.wan.isolate(away.place);
        first.remove_site(&away.name).await?;
        first
            .must(iam::call(&format!(
                "DeleteAccessKey {user} AccessKeyId={}",
                key.access_key
            )))
            .await?;
        for name in [&deleted, &passing] {
            first.must(of_version("DELETE", name)).await?;
        }
        // The tombstone of the last change is not purged.
        self.write(&first, "locked/later", 200).await?;
        tokio::time::sleep(MOMENT).await;
        self.wan.mend();
        if self.has_short_logs {
            tokio::time::sleep(2 * SHORT_LOG).await;
        }
        self.join_with(&away, "drop_forgotten", self.has_short_logs)
            .await?;
        self.settle().await?;
        // The others can repeat what the lifecycle rules of the removed site have not sent.
        self.ledger.state().doubts.push((away.place, begun..begun));
        self.until_everywhere(&unsent, 200, "a returning site has lost its own version")
            .await?;
        for name in [&deleted, &passing] {
            self.until_everywhere(name, 404, "a deleted version is back")
                .await?;
        }
        iam::require_invalid(&[first, away], &[key]).await
    }
}
