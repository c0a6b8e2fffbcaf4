//! STS over HTTP, and the requests that temporary credentials sign.

mod expiry;
mod identities;
mod ldap;
mod own_sessions;
mod persons;
mod roles;
mod sessions;

use bytes::Bytes;
use http::Method;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::fakes::{Got, Signer, Site};

type Parameters<'a> = &'a [(&'a str, &'a str)];

/// Sends a call of IAM or STS.
async fn ask(site: &Site, api: &str, signer: &Signer, action: &str, more: Parameters<'_>) -> Got {
    let body = Bytes::from(form(action, more));
    let request = signer.sign_for(api, &Method::POST, "/", &body);
    site.send(request, body).await
}

/// Encodes parameters as a form.
fn form(action: &str, more: Parameters<'_>) -> String {
    let mut form = format!("Action={action}");
    for (name, value) in more {
        let value = utf8_percent_encode(value, NON_ALPHANUMERIC);
        form.push_str(&format!("&{name}={value}"));
    }
    form
}

/// Sends a call of STS.
async fn sts(site: &Site, signer: &Signer, action: &str, more: Parameters<'_>) -> Got {
    ask(site, "sts", signer, action, more).await
}

/// Sends a call of IAM, as the root user of an account, that must succeed.
async fn iam(site: &Site, account: &str, action: &str, more: Parameters<'_>) -> Got {
    let got = ask(site, "iam", &site.signer(account), action, more).await;
    assert_eq!(got.status, 200, "{action}: {}", got.text());
    got
}

/// Returns the signer with the credentials in a response.
fn signer_of(site: &Site, got: &Got) -> Signer {
    assert_eq!(got.status, 200, "{}", got.text());
    Signer {
        access_key: got.element("AccessKeyId"),
        secret_key: got.element("SecretAccessKey"),
        session_token: got.element("SessionToken"),
        ..site.signer("alice")
    }
}

/// Creates a user of an account, which may do everything in S3 and STS, and returns its signer.
async fn user(site: &Site, account: &str, name: &str) -> Signer {
    let user = ("UserName", name);
    iam(site, account, "CreateUser", &[user]).await;
    let all = allow(r#"["s3:*","sts:*"]"#);
    let policy = [
        user,
        ("PolicyName", "all"),
        ("PolicyDocument", all.as_str()),
    ];
    iam(site, account, "PutUserPolicy", &policy).await;
    signer_of(site, &iam(site, account, "CreateAccessKey", &[user]).await)
}

/// Returns a policy that allows actions on all resources.
fn allow(actions: &str) -> String {
    let statement = format!(r#"{{"Effect":"Allow","Action":{actions},"Resource":"*"}}"#);
    format!(r#"{{"Version":"2012-10-17","Statement":[{statement}]}}"#)
}

async fn s3(site: &Site, signer: &Signer, method: Method, target: &str) -> Got {
    let signer = Signer {
        now_ms: site.signer("alice").now_ms,
        ..signer.clone()
    };
    let request = signer.sign(&method, target, &[], b"");
    site.send(request, Bytes::new()).await
}

async fn code(site: &Site, signer: &Signer, method: Method, target: &str) -> (u16, String) {
    s3(site, signer, method, target).await.refusal()
}
