//! What a join means to the temporary credentials of root.

use cairn_api::sites::{Joining, NewSite};
use cairn_identity::sts::Credentials;

use crate::fixture::{TestSite, TwoSites, pass};

async fn session(site: &TestSite) -> Credentials {
    let root = site.gateway.root().await;
    let identities = &site.gateway.service.identities;
    identities.get_session_token(&root, None).await.unwrap()
}

async fn works(site: &TestSite, session: &Credentials) -> bool {
    let identities = &site.gateway.service.identities;
    let user = identities.session_user(&session.access_key, &session.session_token);
    user.await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn the_sessions_of_root_end_where_a_join_adds_buckets() {
    for has_data in [false, true] {
        let TwoSites { east, west, .. } = TwoSites::apart().await;
        if has_data {
            west.gateway.create_bucket("other").await;
        }
        let (of_east, of_west) = (session(&east).await, session(&west).await);
        assert!(works(&east, &of_east).await && works(&west, &of_west).await);
        let joining = Joining {
            token: east.exchange.token_of_root(NewSite::default()).await,
            name: "west".to_owned(),
            addresses: vec!["west.example:1".to_owned()],
            allow_access: true,
            ..Joining::default()
        };
        west.exchange.join(joining).await.unwrap();
        pass(10).await;
        assert!(!works(&west, &of_west).await);
        assert_eq!(works(&east, &of_east).await, !has_data);
        assert!(works(&west, &session(&west).await).await);
    }
}
