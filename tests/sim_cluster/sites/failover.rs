//! A client takes its temporary credentials and an upload to another site.

use std::time::Duration;

use cairn_compat_suite::{Call, xml};
use cairn_tests::sites::iam;

use super::World;
use crate::machine::End;

/// Long enough for all gateways to hear of a key or a removal.
const MOMENT: Duration = Duration::from_secs(15);

impl World {
    pub(super) async fn fail_over(&mut self) -> Result<(), String> {
        self.settle().await?;
        let third = self.create_site(self.sites.len()).await?;
        self.sites.push(third);
        let lost = self.door(1);
        let other = self.door(0);
        let user = format!("UserName=moving-{}", self.time.elapsed().as_secs());
        lost.must(iam::call(&format!("CreateUser {user}"))).await?;
        let key = iam::created_key(
            &lost
                .must(iam::call(&format!("CreateAccessKey {user}")))
                .await?,
        )?;
        self.settle().await?;

        self.wan.isolate(lost.place);
        let issue = async || {
            let issued = lost.must(iam::sts_call("GetSessionToken", &key)).await?;
            iam::with_session(iam::sts_call("GetCallerIdentity", &key), &issued.text())
        };
        let old = issue().await?;
        other.must(old.clone()).await?;
        let begun = lost
            .must(Call::new("POST", "locked/moving").query("uploads", ""))
            .await?;
        let id = xml::parse(&begun.text())?.texts("UploadId").concat();
        let abort = Call::new("DELETE", "locked/moving").query("uploadId", &id);
        if !other.ask(abort.clone()).await?.text().contains(&lost.name) {
            return Err("an upload is not told its site".to_owned());
        }
        lost.must(abort).await?;

        let mut third = self.sites.pop().unwrap();
        third.cluster.crash_all(End::PowerCut);
        other.remove_site(&third.door.name).await?;
        tokio::time::sleep(MOMENT).await;
        if other.ask(old).await?.status == 200 {
            return Err("credentials work that a removed site can forge".to_owned());
        }
        self.wan.mend();
        self.settle().await?;
        tokio::time::sleep(MOMENT).await;
        other.must(issue().await?).await.map(drop)
    }
}
