//! The gateway of one row of the table: its bucket, the objects of the cells, and the rule.

use std::cell::OnceCell;
use std::time::Duration;

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cairn_admin::{Console, ConsoleSettings};
use cairn_s3::uri;
use futures_util::future::BoxFuture;
use http::{HeaderValue, Method, Request, Response};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::callers::{self, Caller, Credentials, USER};
use super::cell::{Cell, Header, Staged};
use super::observation::AuditFile;
use super::plain::{Plain, Verb};
use super::rules::{Rule, Withdrawal};
use crate::fakes::{Got, Signer, Site};

pub(super) const HOST: &str = "s3.test";
/// Anonymous visitors of the website may read everything if they come from here.
pub(super) const REFERER: &str = "https://site.test/";
pub(super) const CONTENT: &str = "the content";
/// The value of the user metadata of objects that are read.
pub(super) const METADATA: &str = "the-metadata";
/// The snapshot that has only the objects that are read, so that a fork is quick.
pub(super) const EARLY: &str = "early";
/// The snapshot that is restored.
pub(super) const LATE: &str = "late";

/// Returns the content of objects that are read. It is too long for their rows, so it is a chunk.
pub(super) fn long_content() -> String {
    CONTENT.repeat(400)
}

pub(super) fn value(got: &Got) -> Value {
    serde_json::from_slice(&got.body).unwrap_or_else(|error| panic!("{error}: {got:?}"))
}

pub(super) fn policy(statements: &[Value]) -> String {
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

pub(super) struct Store {
    pub(super) site: Site,
    pub(super) rule: Rule,
    pub(super) credentials: Credentials,
    pub(super) audit: AuditFile,
    /// The time of the snapshot [`LATE`].
    pub(super) past: OnceCell<String>,
    /// Works on jobs. It is polled only while a cell waits for its job, so a rule can change after the submission.
    pub(super) worker: Mutex<BoxFuture<'static, ()>>,
    console: Console,
}

impl Store {
    /// Creates the buckets and the caller. Everything belongs to the account `root`, as the persons of an organisation do.
    pub(super) async fn new(rule: &Rule, caller: Caller) -> Self {
        let site = Site::new(1, 0);
        // The time of the metadata advances with each entry, and must not get ahead of the gateway.
        site.clock.advance(Duration::from_secs(60));
        let gateway = site.gateway.clone();
        let worker: BoxFuture<'static, ()> =
            Box::pin(async move { gateway.inner.jobs.keep().await });
        let mut store = Self {
            site,
            rule: rule.clone(),
            credentials: Credentials::default(),
            audit: AuditFile::default(),
            past: OnceCell::new(),
            worker: Mutex::new(worker),
            console: Console::new(ConsoleSettings::default(), None),
        };
        store.site.gateway.audit_to(store.audit.clone());
        store.create_buckets().await;
        store.credentials = Box::pin(callers::create(&store, caller)).await;
        store
    }

    async fn create_buckets(&self) {
        let with_acls = [("x-amz-object-ownership", "BucketOwnerPreferred".to_owned())];
        self.own(Method::PUT, "/bucket", &with_acls, "").await;
        self.own(Method::DELETE, "/bucket?publicAccessBlock", &[], "")
            .await;
        self.set(
            "versioning",
            "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
        )
        .await;
        self.set("website", "<WebsiteConfiguration><IndexDocument><Suffix>index</Suffix></IndexDocument></WebsiteConfiguration>").await;
        if self.rule.denied.is_held {
            self.set("object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>").await;
        }
        self.own(Method::PUT, "/logs", &[], "").await;
        let delivery = json!({
            "Effect": "Allow", "Principal": { "Service": "logging.s3.amazonaws.com" },
            "Action": "s3:PutObject", "Resource": "arn:aws:s3:::logs/*",
        });
        self.own(Method::PUT, "/logs?policy", &[], &policy(&[delivery]))
            .await;
        for id in ["old", "new"] {
            self.own(
                Method::POST,
                "/v1/keys",
                &[],
                &json!({ "id": id }).to_string(),
            )
            .await;
        }
    }

    /// Sends a request of the owner, which must succeed.
    pub(super) async fn own(
        &self,
        method: Method,
        target: &str,
        headers: &[Header],
        body: &str,
    ) -> Got {
        let md5 = STANDARD.encode(cairn_digest::Md5::of(body.as_bytes()));
        let mut headers: Vec<_> = headers
            .iter()
            .map(|(name, value)| (*name, value.as_str()))
            .collect();
        if body.starts_with('<') {
            headers.push(("content-md5", &md5));
        }
        let got = self
            .site
            .call_as("root", method, target, &headers, body.to_owned())
            .await;
        assert!(got.status.is_success(), "{target}: {}", got.text());
        got
    }

    async fn set(&self, setting: &str, document: &str) {
        self.own(Method::PUT, &format!("/bucket?{setting}"), &[], document)
            .await;
    }

    /// Sends a call of IAM or STS, which must succeed.
    pub(super) async fn call(
        &self,
        api: &str,
        signer: Option<&Signer>,
        action: &str,
        parameters: &[(&str, &str)],
    ) -> Got {
        let pairs = parameters
            .iter()
            .map(|(name, value)| format!("&{name}={}", uri::encode(value)));
        let form = Bytes::from(format!(
            "Action={action}{}",
            pairs.collect::<Vec<_>>().concat()
        ));
        let request = match signer {
            Some(signer) => signer.sign_for(api, &Method::POST, "/", &form),
            None => {
                let request = Request::post("/").header("host", HOST);
                request
                    .header("content-type", "application/x-www-form-urlencoded")
                    .body(Bytes::new())
                    .unwrap()
            }
        };
        let got = self.site.send(request, form).await;
        assert_eq!(got.status, 200, "{action}: {}", got.text());
        got
    }

    pub(super) async fn iam(&self, action: &str, parameters: &[(&str, &str)]) -> Got {
        self.call("iam", Some(&self.site.signer("root")), action, parameters)
            .await
    }

    pub(super) async fn visit_console(&self, mut request: Request<Body>) -> Response<Body> {
        let headers = request.headers_mut();
        headers.insert("host", HeaderValue::from_static("127.0.0.1:9001"));
        headers.insert("x-cairn-console", HeaderValue::from_static("1"));
        self.console
            .respond(&self.site.gateway.for_console(), request)
            .await
    }

    async fn put(&self, cell: &Cell<'_>, key: &str, content: &str) -> String {
        let mut headers = cell.attributes();
        headers.push(("x-amz-meta-note", METADATA.to_owned()));
        if cell.example.is_held {
            headers.push(("x-amz-object-lock-legal-hold", "ON".to_owned()));
            headers.push((
                "content-md5",
                STANDARD.encode(cairn_digest::Md5::of(content.as_bytes())),
            ));
        }
        let got = self
            .own(Method::PUT, &format!("/bucket/{key}"), &headers, content)
            .await;
        got.header("x-amz-version-id").to_owned()
    }

    /// Begins an upload with one part.
    pub(super) async fn stage_upload(&self, cell: &mut Cell<'_>, key: &str) {
        let begun = self
            .own(
                Method::POST,
                &format!("/bucket/{key}?uploads"),
                &cell.attributes(),
                "",
            )
            .await;
        let id = begun.element("UploadId");
        let part = self
            .own(
                Method::PUT,
                &format!("/bucket/{key}?partNumber=1&uploadId={id}"),
                &[],
                CONTENT,
            )
            .await;
        cell.staged.part_etag = part.header("etag").to_owned();
        cell.staged.upload_id = id;
    }

    /// Writes the objects that all cells of an example read and list.
    pub(super) async fn stage_for_reading(&self, mut cell: Cell<'_>) -> Staged {
        cell.staged.version = self.put(&cell, &cell.source(), &long_content()).await;
        let parts = cell.prefix() + "parts";
        self.stage_upload(&mut cell, &parts).await;
        let target = format!("/bucket/{parts}?uploadId={}", cell.staged.upload_id);
        self.own(
            Method::POST,
            &target,
            &[],
            &super::s3::completion(&cell.staged.part_etag),
        )
        .await;
        cell.staged
    }

    /// Returns the time of the new snapshot.
    pub(super) async fn snapshot(&self, name: &str) -> String {
        let created = self
            .own(
                Method::PUT,
                &format!("/v1/buckets/bucket/snapshots/{name}"),
                &[],
                "",
            )
            .await;
        value(&created)["created"].as_str().unwrap().to_owned()
    }

    /// Prepares what a cell needs in the snapshot [`LATE`].
    pub(super) async fn stage_past(&self, cell: &mut Cell<'_>, plain: Plain) {
        if plain == Plain::Restore {
            cell.staged.version = self.put(cell, &cell.target(), CONTENT).await;
        }
    }

    /// Prepares the rest. No snapshot holds these versions, and a restore deletes them.
    pub(super) async fn stage_present(&self, cell: &mut Cell<'_>, plain: Plain) {
        let is_restored = plain == Plain::Restore;
        if matches!(plain.verb(), Verb::Copy | Verb::Delete | Verb::Tag) && !is_restored {
            cell.staged.version = self.put(cell, &cell.source(), CONTENT).await;
        }
        if !matches!(plain.verb(), Verb::Write | Verb::Copy) {
            return;
        }
        if !cell.example.is_conditional {
            self.own(Method::PUT, &cell.target_path(), &[], "replaced")
                .await;
        } else if is_restored {
            self.own(Method::DELETE, &cell.target_path(), &[], "").await;
        }
    }

    /// Turns the access log on, and sets the rule.
    pub(super) async fn set_rule(&self) {
        self.set("logging", "<BucketLoggingStatus><LoggingEnabled><TargetBucket>logs</TargetBucket><TargetPrefix></TargetPrefix></LoggingEnabled></BucketLoggingStatus>").await;
        let mut statements = self.rule.restrictions.clone();
        statements.push(json!({
            "Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::bucket/*",
            "Condition": { "StringEquals": { "aws:Referer": REFERER } },
        }));
        statements
            .iter_mut()
            .for_each(|statement| statement["Principal"] = json!("*"));
        statements.extend(self.credentials.in_bucket_policy.iter().cloned());
        self.set("policy", &policy(&statements)).await;
        for (setting, document) in self.rule.settings {
            self.set(setting, document).await;
        }
        self.forget_cached_rows();
    }

    pub(super) async fn remove_rule(&self) {
        self.own(Method::DELETE, "/bucket?policy", &[], "").await;
        self.forget_cached_rows();
    }

    /// Takes away what the rule withdraws.
    pub(super) async fn withdraw(&self) {
        match self.rule.withdrawal {
            None => return,
            Some(Withdrawal::AccessKey) => self.set_key_status("Inactive").await,
            Some(Withdrawal::Policy) => drop(
                self.iam("DeleteUserPolicy", &[USER, ("PolicyName", "rule")])
                    .await,
            ),
            Some(Withdrawal::Quota) => self.set_quota(json!(1)).await,
        }
        self.forget_cached_rows();
    }

    /// Gives it back.
    pub(super) async fn grant(&self) {
        match self.rule.withdrawal {
            None => return,
            Some(Withdrawal::AccessKey) => self.set_key_status("Active").await,
            Some(Withdrawal::Policy) => {
                callers::put_user_policy(self, &callers::own_policy(&self.rule)).await
            }
            Some(Withdrawal::Quota) => self.set_quota(json!(1_u64 << 40)).await,
        }
        self.forget_cached_rows();
    }

    async fn set_key_status(&self, status: &str) {
        let key = &self.credentials.signer.as_ref().unwrap().access_key;
        self.iam(
            "UpdateAccessKey",
            &[USER, ("AccessKeyId", key), ("Status", status)],
        )
        .await;
    }

    async fn set_quota(&self, bytes: Value) {
        self.own(
            Method::PUT,
            "/v1/buckets/bucket/quota",
            &[],
            &json!({ "bytes": bytes }).to_string(),
        )
        .await;
    }

    fn forget_cached_rows(&self) {
        self.site.clock.advance(Duration::from_millis(1_100));
    }
}
