//! Connects the functions that answer requests to their routes.
//!
//! The argument of a function names its route, whose declaration decides on the admission and on the type of the result.
//! Each function becomes a [`Handler`] with a boxed future. So axum sees only one type, and the compiler proves only once
//! that a future is `Send`.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::response::IntoResponse as _;
use axum::routing::{MethodFilter, MethodRouter, on};
use cairn_api::route::{Access, Declaration, Method, Route, Streamed};
use cairn_s3::{Code, S3Error};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, StatusCode, Uri};
use serde::Serialize;
use serde_json::Value;

use super::call::{Call, PathParameters, route_of};
use crate::api_error::ApiResult;
use crate::state::AdminState;

/// The result of a function that writes its response itself.
pub(super) type RawResponse = ApiResult<Response<Body>>;

type Responding = BoxFuture<'static, RawResponse>;
type OfCaller = dyn Fn(Call<PathParameters>, Body) -> Responding + Send + Sync;
type OfEverybody = dyn Fn(Arc<AdminState>, PathParameters, Body) -> Responding + Send + Sync;
type TargetCheck = fn(&PathParameters, &Uri) -> ApiResult<()>;

enum Function {
    Admitted(Box<OfCaller>),
    Public(Box<OfEverybody>),
}

pub(super) struct Handler {
    pub(super) route: &'static Declaration,
    target_check: Option<TargetCheck>,
    function: Function,
}

/// Takes a function that returns the message of its route.
pub(super) fn json<R, F>(function: fn(Call<R>) -> F) -> Handler
where
    R: Route<Response: Serialize> + 'static,
    F: Future<Output = ApiResult<R::Response>> + Send + 'static,
{
    let encode = |message: ApiResult<R::Response>| {
        json_response(R::DECLARATION.status, serde_json::to_value(message?))
    };
    let run = move |call: Call<PathParameters>, _| function(call.typed()).map(encode).boxed();
    Handler::new(R::DECLARATION, Function::Admitted(Box::new(run)))
}

/// Takes a function whose response is not a JSON document.
pub(super) fn streamed<R, F>(function: fn(Call<R>) -> F) -> Handler
where
    R: Route<Response: Streamed> + 'static,
    F: Future<Output = RawResponse> + Send + 'static,
{
    let run = move |call: Call<PathParameters>, _| function(call.typed()).boxed();
    Handler::new(R::DECLARATION, Function::Admitted(Box::new(run)))
}

/// As [`streamed`], for a function that reads the body of the request itself.
pub(super) fn streamed_with_body<R, F>(function: fn(Call<R>, Body) -> F) -> Handler
where
    R: Route<Response: Streamed> + 'static,
    F: Future<Output = RawResponse> + Send + 'static,
{
    let run = move |call: Call<PathParameters>, body| function(call.typed(), body).boxed();
    Handler::new(R::DECLARATION, Function::Admitted(Box::new(run)))
}

/// Takes a function that needs no caller. The build fails unless its route is declared as public.
pub(super) fn public<R, F>(function: fn(Arc<AdminState>, R, Body) -> F) -> Handler
where
    R: Route + 'static,
    F: Future<Output = RawResponse> + Send + 'static,
{
    const { assert!(matches!(R::DECLARATION.admission.access, Access::Public)) };
    let run = move |gateway, path, body| function(gateway, route_of(&path), body).boxed();
    Handler::new(R::DECLARATION, Function::Public(Box::new(run)))
}

impl Handler {
    fn new(route: &'static Declaration, function: Function) -> Self {
        Self {
            route,
            target_check: None,
            function,
        }
    }

    /// Refuses a wrong path or query before the admission, whoever has sent it.
    pub(super) fn checking_target(mut self, check: TargetCheck) -> Self {
        self.target_check = Some(check);
        self
    }

    pub(super) fn into_router(self) -> MethodRouter<Arc<AdminState>> {
        let method = match self.route.method {
            Method::Get => MethodFilter::GET,
            Method::Put => MethodFilter::PUT,
            Method::Post => MethodFilter::POST,
            Method::Delete => MethodFilter::DELETE,
        };
        let handler = Arc::new(self);
        on(method, move |State(gateway), Path(path), request| {
            handler.respond(gateway, path, request)
        })
    }

    async fn respond(
        self: Arc<Self>,
        gateway: Arc<AdminState>,
        path: PathParameters,
        request: Request<Body>,
    ) -> RawResponse {
        if let Some(check) = self.target_check {
            check(&path, request.uri())?;
        }
        match &self.function {
            Function::Public(run) => run(gateway, path, request.into_body()).await,
            Function::Admitted(run) => {
                let (call, body) = Call::admit(gateway, self.route, path, request).await?;
                run(call, body).await
            }
        }
    }
}

/// Creates the response with a message. The detour through a `Value` sorts its keys.
fn json_response(status: u16, message: serde_json::Result<Value>) -> RawResponse {
    match (StatusCode::from_u16(status), message) {
        (Ok(StatusCode::NO_CONTENT), _) => Ok(StatusCode::NO_CONTENT.into_response()),
        (Ok(status), Ok(message)) => Ok(cairn_requests::json::answer(status, &message)),
        (Err(_), _) | (_, Err(_)) => Err(S3Error::new(Code::InternalError).into()),
    }
}

/// Creates a response with the status 200.
pub(super) fn raw_response(media_type: &'static str, body: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(body.into());
    let media_type = HeaderValue::from_static(media_type);
    response.headers_mut().insert(CONTENT_TYPE, media_type);
    response
}
