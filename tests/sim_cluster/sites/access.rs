//! Checks through S3 and IAM that no merge grants access.

use std::time::Duration;

use cairn_tests::sites::DisputeSet;
use cairn_tests::sites::iam::{self, AccountView};

use super::World;
use super::clients::STAFF;
use super::site::Door;

/// Longer than the clocks of two sites differ.
const CLOCKS_APART: Duration = Duration::from_secs(5);
/// The time in which namesakes are renamed, and the caches of all gateways expire.
const AFTERMATH: Duration = Duration::from_secs(20);

impl World {
    fn doors(&self) -> Vec<Door> {
        self.sites.iter().map(|site| site.door.clone()).collect()
    }

    pub(super) async fn dispute(&mut self, place: usize) -> Result<(), String> {
        let disputes = self.prepare_disputes().await?;
        self.wan.isolate(place);
        self.diverge(&disputes, place).await?;
        self.wan.mend();
        self.judge(disputes).await
    }

    pub(super) async fn prepare_disputes(&self) -> Result<DisputeSet, String> {
        self.rest().await?;
        let disputes = DisputeSet::all(&format!("cut{}", self.disputes.len()));
        disputes.prepare(&self.door(0)).await?;
        self.settle().await?;
        Ok(disputes)
    }

    /// Makes the conflicting changes. The site at `place` must be cut off.
    pub(super) async fn diverge(
        &mut self,
        disputes: &DisputeSet,
        place: usize,
    ) -> Result<(), String> {
        let mut doors = [self.door(place), self.door(place + 1)];
        if self.random.chance(1, 2) {
            doors.reverse();
        }
        disputes.diverge(&doors, CLOCKS_APART).await
    }

    pub(super) async fn judge(&mut self, disputes: DisputeSet) -> Result<(), String> {
        self.rest().await?;
        disputes.check(&self.doors()).await?;
        self.disputes.push(disputes);
        Ok(())
    }

    async fn rest(&self) -> Result<(), String> {
        self.settle().await?;
        tokio::time::sleep(AFTERMATH).await;
        self.settle().await
    }

    /// Checks the disputes again and the random changes of the clients. Then it deletes all keys that IAM lists.
    pub(super) async fn check_access(&self) -> Result<(), String> {
        let doors = self.doors();
        let first = self.door(0);
        let mut keys = self.ledger.state().keys.clone();
        let staff = AccountView::agreed(&doors, STAFF, &keys).await?;
        let revoked = self.ledger.state().revoked.clone();
        for (name, receipt) in revoked {
            let is_back = staff.mentions(&name) && self.ledger.state().is_sure(receipt);
            self.ledger.require(!is_back, || {
                format!("the deleted key or policy {name} is back")
            });
        }
        for disputes in &self.disputes {
            disputes.check(&doors).await?;
            keys.extend(disputes.keys(&first).await?);
        }
        iam::delete_keys(&first).await?;
        self.settle().await?;
        iam::require_invalid(&doors, &keys).await
    }
}
