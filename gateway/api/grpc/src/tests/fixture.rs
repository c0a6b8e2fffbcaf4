//! A server, the host that answers its counterparts, and a client with a token.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_identity::Scopes;
use cairn_service_testing::{ROOT_KEY, TestGateway};
use http::{Request, Response, Version};
use http_body_util::{BodyExt as _, Full};
use prost::Message;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tonic::{Code, Status};

use crate::{Body, Host, Server};

/// Gives the prepared responses in their order, and keeps the requests.
#[derive(Default)]
pub(super) struct ScriptedHost {
    responses: Mutex<VecDeque<Response<Body>>>,
    requests: Mutex<VecDeque<Request<Bytes>>>,
    pub(super) is_stopping: AtomicBool,
}

#[boxed]
impl Host for ScriptedHost {
    async fn respond(&self, request: Request<Body>) -> Response<Body> {
        let (parts, body) = request.into_parts();
        let Ok(body) = body.collect().await else {
            return refusal(400, "IncompleteBody");
        };
        let request = Request::from_parts(parts, body.to_bytes());
        self.requests.lock().unwrap().push_back(request);
        let response = self.responses.lock().unwrap().pop_front();
        response.expect("the test expects this counterpart")
    }

    fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }
}

pub(super) fn body(bytes: impl Into<Bytes>) -> Body {
    Body::new(Full::new(bytes.into()))
}

pub(super) fn document(value: Value) -> Response<Body> {
    Response::new(body(value.to_string()))
}

pub(super) fn refusal(status: u16, code: &str) -> Response<Body> {
    let mut response = document(json!({"error": {"code": code, "message": "No.", "details": {}}}));
    *response.status_mut() = status.try_into().unwrap();
    response
}

/// What a client has when its call has ended.
pub(super) struct CallOutcome<M> {
    pub(super) messages: Vec<M>,
    pub(super) status: Status,
}

impl<M> CallOutcome<M> {
    /// Returns the message of a call that has succeeded.
    #[track_caller]
    pub(super) fn only(mut self) -> M {
        assert_eq!(self.status.code(), Code::Ok, "{}", self.status);
        assert_eq!(self.messages.len(), 1);
        self.messages.remove(0)
    }
}

pub(super) struct TestServer {
    server: Server,
    pub(super) gateway: TestGateway,
    pub(super) host: Arc<ScriptedHost>,
    pub(super) authorization: String,
    _time: JoinSet<()>,
}

impl TestServer {
    pub(super) async fn answering(responses: impl Into<VecDeque<Response<Body>>>) -> Self {
        let gateway = TestGateway::new();
        let root = gateway.root().await.user;
        let identities = &gateway.service.identities;
        let (token, _) = identities.issue_token(ROOT_KEY, &root, 900, Scopes::DEFAULT);
        let host = ScriptedHost {
            responses: Mutex::new(responses.into()),
            ..ScriptedHost::default()
        };
        Self {
            server: Server::new(Arc::clone(&gateway.service)),
            host: Arc::new(host),
            authorization: format!("Bearer {token}"),
            _time: gateway.let_time_run(),
            gateway,
        }
    }

    /// Takes the oldest counterpart, after a check of its method and its target.
    #[track_caller]
    pub(super) fn counterpart(&self, line: &str) -> Request<Bytes> {
        let request = self.host.requests.lock().unwrap().pop_front().unwrap();
        assert_eq!(format!("{} {}", request.method(), request.uri()), line);
        request
    }

    pub(super) fn request(&self, path: &str, messages: &[impl Message]) -> Request<Body> {
        let mut bytes = Vec::new();
        for message in messages {
            bytes.push(0);
            bytes.extend(u32::try_from(message.encoded_len()).unwrap().to_be_bytes());
            bytes.extend(message.encode_to_vec());
        }
        Request::post(path)
            .version(Version::HTTP_2)
            .header("content-type", "application/grpc")
            .header("authorization", &self.authorization)
            .body(body(bytes))
            .unwrap()
    }

    pub(super) async fn send<M: Message + Default>(
        &self,
        request: Request<Body>,
    ) -> CallOutcome<M> {
        let response = self.server.respond(self.host.clone(), request).await;
        let (parts, body) = response.into_parts();
        let body = body.collect().await.unwrap();
        let status = Status::from_header_map(body.trailers().unwrap_or(&parts.headers)).unwrap();
        let mut rest = body.to_bytes();
        let mut messages = Vec::new();
        while !rest.is_empty() {
            let length = u32::from_be_bytes(rest.split_to(5)[1..].try_into().unwrap());
            messages.push(M::decode(rest.split_to(length as usize)).unwrap());
        }
        CallOutcome { messages, status }
    }

    /// Calls a method of the package `cairn.v1`.
    pub(super) async fn call<M: Message + Default>(
        &self,
        method: &str,
        messages: &[impl Message],
    ) -> CallOutcome<M> {
        let request = self.request(&format!("/cairn.v1.{method}"), messages);
        self.send(request).await
    }

    pub(super) async fn status(&self, method: &str, messages: &[impl Message]) -> Status {
        self.call::<()>(method, messages).await.status
    }
}
