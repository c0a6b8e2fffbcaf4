//! Answers the requests with which replication writes to buckets of the same cluster.
//!
//! They take the same steps as the requests of clients, with the same permissions and logs. Only the signature is missing.

use std::sync::{Arc, Weak};

use axum::body::Body;
use axum::extract::State;
use cairn_boxed::boxed;
use cairn_data::origin::{self, Cause};
use cairn_identity::User;
use cairn_remote::s3::{Answer, Call};
use cairn_replication::Loopback;
use cairn_requests::Client;

use crate::pipeline::{self, OwnUser};
use crate::state::AppState;

/// A host that names no bucket.
pub(crate) const HOST: &str = "127.0.0.1";

/// The S3 API of a gateway. The reference is weak, because the gateway owns this value.
#[derive(Debug)]
pub(crate) struct OwnApi(pub(crate) Weak<AppState>);

#[boxed]
impl Loopback for OwnApi {
    async fn call(&self, user: &Arc<User>, call: Call) -> Result<Answer, String> {
        let gateway = self.0.upgrade().ok_or("the gateway has stopped")?;
        let request = call.into_request(HOST, "")?;
        let mut request = request.map(|payload| Body::new(payload.into_body()));
        let cause = Cause::new(gateway.ids.draw());
        let extensions = request.extensions_mut();
        extensions.insert(cause.request());
        extensions.insert(OwnUser(Arc::clone(user)));
        // No network is involved, so the connection counts as secure.
        extensions.insert(Client {
            is_secure: true,
            ..Client::default()
        });
        let answered = async {
            origin::note_caller(user);
            Answer::read(pipeline::respond(State(gateway), request).await).await
        };
        origin::follow(&cause, answered).await
    }
}
