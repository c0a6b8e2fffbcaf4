//! A gateway with an audit log, and a bucket with access logs.

use bytes::Bytes;
use http::Method;
use serde_json::{Value, json};

use super::{Lines, parse, written};
use crate::fakes::{Got, Signer, Site};

pub(super) struct Stage {
    pub(super) site: Site,
    file: Lines,
}

/// Splits a line of an access log into its fields. The time has two, because of its blank.
pub(super) fn fields(line: &str) -> Vec<&str> {
    let mut is_quoted = false;
    let is_end = |letter| {
        is_quoted ^= letter == '"';
        letter == ' ' && !is_quoted
    };
    line.split(is_end).collect()
}

impl Stage {
    /// Creates alice's buckets `bucket` and `logs`, and these objects in `bucket`. Both logs are empty afterwards.
    pub(super) async fn with_objects(keys: &[&str]) -> Self {
        Self::on(Site::new(1, 0), keys).await
    }

    pub(super) async fn on(site: Site, keys: &[&str]) -> Self {
        let file = Lines::default();
        site.gateway.audit_to(file.clone());
        let site = site.with_bucket().await;
        let stage = Self { site, file };
        for key in keys {
            stage
                .must(Method::PUT, &format!("/bucket/{key}"), key)
                .await;
        }
        let policy = json!({ "Statement": {
            "Effect": "Allow", "Principal": { "Service": "logging.s3.amazonaws.com" },
            "Action": "s3:PutObject", "Resource": "arn:aws:s3:::logs/*",
        }});
        let logging = "<BucketLoggingStatus><LoggingEnabled><TargetBucket>logs</TargetBucket>\
                       <TargetPrefix>of</TargetPrefix></LoggingEnabled></BucketLoggingStatus>";
        stage.must(Method::PUT, "/logs", "").await;
        stage
            .must(Method::PUT, "/logs?policy", &policy.to_string())
            .await;
        stage.must(Method::PUT, "/bucket?logging", logging).await;
        stage.audit_text().await;
        stage
    }

    /// Sends a request of alice that must succeed.
    pub(super) async fn must(&self, method: Method, target: &str, body: &str) -> Got {
        let got = self.site.call(method, target, body.to_owned()).await;
        assert!(got.status.is_success(), "{target}: {}", got.text());
        got
    }

    pub(super) async fn send(
        &self,
        signer: &Signer,
        (method, target): (Method, &str),
        headers: &[(&str, &str)],
        body: &str,
    ) -> Got {
        let body = Bytes::from(body.to_owned());
        let request = signer.sign(&method, target, headers, &body);
        self.site.send(request, body).await
    }

    /// Calls IAM in the account of alice.
    pub(super) async fn iam(&self, operation: &str, parameters: Value) -> Value {
        let path = format!("/v1/iam/{operation}");
        let got = self
            .must(Method::POST, &path, &parameters.to_string())
            .await;
        serde_json::from_slice(&got.body).unwrap()
    }

    /// Creates the user anna, who may do everything except below `hr/`.
    pub(super) async fn anna(&self) -> Signer {
        let policy = json!({ "Version": "2012-10-17", "Statement": [
            { "Effect": "Allow", "Action": ["s3:*", "sts:*"], "Resource": "*" },
            { "Effect": "Deny", "Action": "s3:*", "Resource": "arn:aws:s3:::bucket/hr/*" },
        ]});
        let anna = json!({ "UserName": "anna" });
        self.iam("CreateUser", anna.clone()).await;
        let own =
            json!({ "UserName": "anna", "PolicyName": "p", "PolicyDocument": policy.to_string() });
        self.iam("PutUserPolicy", own).await;
        let key = &self.iam("CreateAccessKey", anna).await["AccessKey"];
        self.audit_text().await;
        Signer {
            access_key: key["AccessKeyId"].as_str().unwrap().to_owned(),
            secret_key: key["SecretAccessKey"].as_str().unwrap().to_owned(),
            ..self.site.signer("alice")
        }
    }

    /// Calls STS, and returns the temporary credentials.
    pub(super) async fn session(&self, signer: &Signer, form: &str) -> Signer {
        let body = Bytes::from(form.to_owned());
        let request = signer.sign_for("sts", &Method::POST, "/", &body);
        let got = self.site.send(request, body).await;
        assert_eq!(got.status, 200, "{}", got.text());
        Signer {
            access_key: got.element("AccessKeyId"),
            secret_key: got.element("SecretAccessKey"),
            session_token: got.element("SessionToken"),
            ..signer.clone()
        }
    }

    /// Submits a job, and works on it until it is done.
    pub(super) async fn run_job(&self, signer: &Signer, job: Value) {
        let submit = (Method::POST, "/v1/jobs");
        let got = self.send(signer, submit, &[], &job.to_string()).await;
        assert_eq!(got.status, 201, "{}", got.text());
        let gateway = self.site.gateway.clone();
        let working = tokio::spawn(async move { gateway.inner.jobs.keep().await });
        let path = format!("/v1/jobs/{}", job["name"].as_str().unwrap());
        let mut shown = Value::Null;
        for _ in 0..5_000 {
            shown = serde_json::from_slice(&self.must(Method::GET, &path, "").await.body).unwrap();
            if shown["status"] == "done" {
                break;
            }
            tokio::task::yield_now().await;
        }
        working.abort();
        assert_eq!(shown["status"], "done", "{shown}");
    }

    /// Returns the text of the audit log since the last call.
    pub(super) async fn audit_text(&self) -> String {
        written(&self.site, &self.file).await
    }

    pub(super) async fn audit(&self) -> Vec<Value> {
        parse(&self.audit_text().await)
    }

    /// Returns the text of the access log since the last call.
    pub(super) async fn access_text(&self) -> String {
        let inner = &self.site.gateway.inner;
        inner.access_logs.finish(&inner.service).await;
        let mut text = String::new();
        loop {
            let key = self.must(Method::GET, "/logs", "").await.element("Key");
            if key.is_empty() {
                return text;
            }
            let path = format!("/logs/{key}");
            text.push_str(&self.must(Method::GET, &path, "").await.text());
            self.must(Method::DELETE, &path, "").await;
        }
    }

    /// Returns the operation, the key and the status of each new line of the access log, sorted.
    pub(super) async fn accesses(&self) -> Vec<String> {
        let text = self.access_text().await;
        let told = |line| {
            let fields = fields(line);
            assert_eq!(fields.len(), 30, "{line}");
            [fields[7], fields[8], fields[10]].join(" ")
        };
        let mut all: Vec<_> = text.lines().map(told).collect();
        all.sort();
        all
    }
}
