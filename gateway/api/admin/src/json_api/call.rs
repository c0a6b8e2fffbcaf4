//! The admission of requests. Its result, a [`Call`], is the only way in which a handler learns of a caller.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use cairn_api::route::{Access, Declaration, Method, Route, TokenScope};
use cairn_identity::{Origin, Scope};
use cairn_requests::{Caller, json, trail};
use cairn_s3::Query;
use http::Request;
use serde::de::DeserializeOwned;

use crate::OwnGateway;
use crate::api_error::{ApiError, ApiResult};
use crate::state::AdminState;

/// The decoded parameters of a path, by their names.
pub(super) type PathParameters = BTreeMap<String, String>;

/// A request that has passed the admission of the route `R`. It dereferences to the state of the gateway.
pub(super) struct Call<R> {
    pub(super) gateway: Arc<AdminState>,
    /// The parameters of the path.
    pub(super) route: R,
    pub(super) caller: Caller,
    pub(super) origin: Origin,
    pub(super) own_gateway: Option<OwnGateway>,
    body: Bytes,
}

impl Call<PathParameters> {
    /// Checks a request as its route declares. Also returns the body, if that is left to the handler.
    pub(super) async fn admit(
        gateway: Arc<AdminState>,
        declaration: &Declaration,
        route: PathParameters,
        request: Request<Body>,
    ) -> ApiResult<(Self, Body)> {
        let admission = declaration.admission;
        if declaration.method != Method::Get && admission.is_administrative {
            trail::change();
        }
        let (mut parts, body) = request.into_parts();
        let own_gateway = parts.extensions.remove();
        let scope = admission.token.map(|scope| match scope {
            TokenScope::Changes => Scope::Changes,
            TokenScope::Jobs => Scope::Jobs,
            TokenScope::Catalog => Scope::Catalog,
            TokenScope::Status => Scope::Status,
        });
        let caller = Caller::admit(&gateway.authenticator, parts, scope).await?;
        let origin = caller.origin.clone();
        if let Access::Operator(action) = admission.access {
            gateway.service.identities.check_operator(&origin, action)?;
        }
        if admission.refuses_user_sessions {
            cairn_iam::check_session(&origin.user)?;
        }
        let (body, unread) = match admission.body_len_max {
            Some(longest) => (signed_body(&caller, body, longest).await?, Body::empty()),
            None => (Bytes::new(), body),
        };
        let call = Self {
            gateway,
            route,
            caller,
            origin,
            own_gateway,
            body,
        };
        Ok((call, unread))
    }

    pub(super) fn typed<R: Route>(self) -> Call<R> {
        Call {
            gateway: self.gateway,
            route: route_of(&self.route),
            caller: self.caller,
            origin: self.origin,
            own_gateway: self.own_gateway,
            body: self.body,
        }
    }
}

pub(super) fn route_of<R: Route>(parameters: &PathParameters) -> R {
    R::from_path(&|name| parameters.get(name).cloned().unwrap_or_default())
}

impl<R: Route> Call<R> {
    pub(super) fn query(&self) -> &Query {
        self.caller.head.query()
    }

    pub(super) fn has_body(&self) -> bool {
        !self.body.is_empty()
    }

    /// Refuses the body of a request that takes none.
    pub(super) fn require_no_body(&self) -> ApiResult<()> {
        if self.has_body() {
            return Err(ApiError::invalid("this request takes no document"));
        }
        Ok(())
    }
}

impl<R: Route<Request: DeserializeOwned>> Call<R> {
    /// Parses the body. `what` names the expected content in the error message.
    pub(super) fn document(&self, what: &str) -> ApiResult<R::Request> {
        json::read(&self.body, what).map_err(ApiError::invalid)
    }

    /// As [`Call::document`], for a body that can contain policies. No name may occur twice in it.
    pub(super) fn strict_document(&self, what: &str) -> ApiResult<R::Request> {
        json::read_strictly(&self.body, what).map_err(ApiError::invalid)
    }
}

impl<R> Deref for Call<R> {
    type Target = AdminState;

    fn deref(&self) -> &AdminState {
        &self.gateway
    }
}

/// Reads a body of at most `longest` bytes, which the signature must cover.
pub(super) async fn signed_body(caller: &Caller, body: Body, longest: u64) -> ApiResult<Bytes> {
    if caller.sha256.is_none() && caller.token.is_none() {
        return Err(ApiError::invalid("the payload must be signed"));
    }
    match caller.document(body, longest).await? {
        Some((document, _memory)) => Ok(document),
        None => Err(ApiError::invalid(format!(
            "the document is too long: the limit is {longest} bytes"
        ))),
    }
}
