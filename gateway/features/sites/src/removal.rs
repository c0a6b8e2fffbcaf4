//! Refuses the changes of clients at a site that the others have removed.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use cairn_api::sites::State;
use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_data::session::WriteGate;
use cairn_wire::metadata::Refusal;

use crate::Exchange;

const REMOVED: &str = "Use another site: this site was removed, and accepts no changes until it has joined again or left.";

impl Exchange {
    /// Makes the commands of this gateway depend on the state of the site.
    pub(crate) fn guard_writes(self: &Arc<Self>) {
        let gate: Weak<Self> = Arc::downgrade(self);
        self.service.sessions.guard_writes(gate);
    }
}

#[boxed]
impl WriteGate for Exchange {
    fn may_refuse(&self) -> bool {
        self.may_be_closed.load(Ordering::Relaxed)
    }

    async fn admit(&self) -> Result<(), CommitError> {
        match self.state().await {
            Ok(State::Removed) => Err(CommitError::Refused {
                refusal: Refusal::AwaitsSites,
                detail: REMOVED.to_owned(),
            }),
            Ok(_) => Ok(()),
            Err(error) => Err(CommitError::Unavailable(error.message().to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_objects::Code;
    use cairn_service::Service;
    use cairn_service_testing::plain_bucket;

    use crate::fixture::{TwoSites, pass};
    use cairn_api::sites::LeaveRequest;

    async fn add_account(service: &Service) -> bool {
        let user = cairn_api::accounts::NewUser {
            id: "tenant".to_owned(),
            display_name: String::new(),
            email: String::new(),
            access_key: "tenant-key".to_owned(),
            secret_key: "correct-horse".to_owned(),
            replace_keys: false,
            reopen: false,
        };
        service.identities.put_user(user).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn a_removed_site_accepts_no_bucket_account_or_key_until_it_has_left() {
        let TwoSites { east, west, .. } = TwoSites::joined().await;
        east.exchange.remove("west").await.unwrap();
        pass(30).await;
        let service = &west.gateway.service;
        let name = cairn_objects::BucketName::parse("other").unwrap();
        let root = west.gateway.root().await;
        let created = service.create_bucket(&root, plain_bucket(&name)).await;
        let refused = created.map(drop).unwrap_err();
        assert_eq!(refused.code(), Code::ServiceUnavailable);
        assert!(refused.message().contains("was removed"), "{refused}");
        assert!(!add_account(service).await);
        assert!(service.create_key("key").await.is_err());
        assert!(service.sessions.require_writable().await.is_err());
        west.exchange.leave(LeaveRequest::default()).await.unwrap();
        assert!(add_account(service).await);
        service.create_key("key").await.unwrap();
    }
}
