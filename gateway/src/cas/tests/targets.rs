//! Quotas, target leases, and users without the permission for all chunks.

use bytes::Bytes;
use serde_json::json;

use super::objects::document;
use super::*;
use crate::fakes::Signer;
use crate::iam::tests::{done, key_of};

const OBJECT: &str = "/cas/objects/bucket/open/file";
const TARGET: (&str, &str) = ("x-cairn-target", "bucket/open/file");
const BASE: (&str, &str) = ("x-cairn-base", "bucket/open/file");
const SECRET: &[u8] = b"a chunk of an object that the user must not read";

type Headers<'a> = &'a [(&'a str, &'a str)];

struct User<'a> {
    site: &'a Site,
    signer: Signer,
}

impl<'a> User<'a> {
    fn owner(site: &'a Site) -> Self {
        let signer = site.signer("alice");
        Self { site, signer }
    }

    /// Adds a user who may read and write below `open/`.
    async fn confined(site: &'a Site, name: &str) -> Self {
        let policy = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":["s3:GetObject","s3:PutObject"],"Resource":"arn:aws:s3:::bucket/open/*"}}"#;
        let user = ("UserName", name);
        done(site, "CreateUser", &[user]).await;
        done(
            site,
            "PutUserPolicy",
            &[user, ("PolicyName", "open"), ("PolicyDocument", policy)],
        )
        .await;
        let signer = key_of(site, name).await;
        Self { site, signer }
    }

    async fn call(&self, method: Method, path: &str, headers: Headers<'_>, body: &[u8]) -> Got {
        let request = self.signer.sign(&method, path, headers, body);
        self.site.send(request, Bytes::copy_from_slice(body)).await
    }

    async fn put(&self, headers: Headers<'_>, chunk: &[u8]) -> u16 {
        self.call(Method::PUT, &path(hash(chunk)), headers, chunk)
            .await
            .status
            .as_u16()
    }

    async fn get(&self, headers: Headers<'_>, chunk: &[u8]) -> u16 {
        self.call(Method::GET, &path(hash(chunk)), headers, b"")
            .await
            .status
            .as_u16()
    }

    async fn ask(&self, headers: Headers<'_>, chunk: &[u8]) -> Got {
        let question = json!({ "chunks": [hash(chunk).to_string()] }).to_string();
        self.call(Method::POST, "/cas/missing", headers, question.as_bytes())
            .await
    }

    async fn is_missing(&self, chunk: &[u8]) -> bool {
        let answer = body(&self.ask(&[TARGET, BASE], chunk).await);
        !answer["missing"].as_array().unwrap().is_empty()
    }

    async fn commit(&self, path: &str, headers: Headers<'_>, chunks: &[&[u8]]) -> u16 {
        let document = document(chunks).to_string();
        self.call(Method::POST, path, headers, document.as_bytes())
            .await
            .status
            .as_u16()
    }
}

/// Returns a store with the objects `open/file` and `secret`.
async fn with_objects() -> Site {
    let site = Site::new(1, 0).with_bucket().await;
    let owner = User::owner(&site);
    for (path, chunk) in [
        (OBJECT, b"old".as_slice()),
        ("/cas/objects/bucket/secret", SECRET),
    ] {
        owner.put(&[TARGET], chunk).await;
        assert_eq!(owner.commit(path, &[TARGET], &[chunk]).await, 200);
    }
    site
}

async fn limit(site: &Site, bytes: u64) {
    let quota = json!({ "bytes": bytes }).to_string();
    let set = site.call_as("root", Method::PUT, "/v1/accounts/alice/quota", &[], quota);
    assert_eq!(set.await.status, 200);
}

async fn leased_bytes(site: &Site) -> Value {
    let usage = site.call_as("root", Method::GET, "/v1/accounts/alice/usage", &[], "");
    body(&usage.await)["leased_bytes"].clone()
}

#[tokio::test]
async fn a_user_builds_on_a_version_that_it_may_read() {
    let site = with_objects().await;
    let user = User::confined(&site, "writer").await;
    // Clients of older releases take this refusal as the sign to use S3.
    assert_eq!(user.call(Method::GET, OBJECT, &[], b"").await.status, 403);
    assert_eq!(
        user.call(Method::GET, OBJECT, &[BASE], b"").await.status,
        200
    );
    assert_eq!(user.get(&[BASE], b"old").await, 200);
    assert!(user.is_missing(b"new").await);
    assert_eq!(user.put(&[TARGET], b"new").await, 201);
    assert!(!user.is_missing(b"new").await);
    assert_eq!(user.commit(OBJECT, &[TARGET], &[b"old", b"new"]).await, 409);
    assert_eq!(
        user.commit(OBJECT, &[TARGET, BASE], &[b"old", b"new"])
            .await,
        200
    );
    assert_eq!(
        site.call(Method::GET, "/bucket/open/file", "").await.body,
        "oldnew"
    );
}

#[tokio::test]
async fn sums_and_patches_reach_only_chunks_that_the_user_may_read() {
    let site = with_objects().await;
    let user = User::confined(&site, "writer").await;
    let secret_base = ("x-cairn-base", "bucket/secret");
    for (base, source, of_sums, of_patch) in [
        (BASE, b"old".as_slice(), 200, 201),
        (BASE, SECRET, 404, 409),
        (BASE, b"not stored".as_slice(), 404, 409),
        (secret_base, SECRET, 403, 403),
    ] {
        let sums = format!("{}?blocks=512", path(hash(source)));
        assert_eq!(
            user.call(Method::GET, &sums, &[base], b"").await.status,
            of_sums
        );
        // A patch that succeeds would confirm a guess of the first byte.
        let patch = format!("{}?patch={}", path(hash(&source[..1])), hash(source));
        let (size, copy) = (("x-chunk-size", "1"), deltas::copy(1, 1, 0));
        let got = user
            .call(Method::PUT, &patch, &[TARGET, base, size], &copy)
            .await;
        assert_eq!(got.status, of_patch, "{}", got.text());
        let without_target = user.call(Method::PUT, &patch, &[base, size], &copy).await;
        assert_eq!(without_target.status, 403);
    }
}

#[tokio::test]
async fn other_chunks_are_missing_until_this_user_has_sent_them() {
    let site = with_objects().await;
    let user = User::confined(&site, "writer").await;
    let other = User::confined(&site, "other").await;
    assert_eq!(other.put(&[TARGET], SECRET).await, 201);
    assert!(user.is_missing(SECRET).await);
    assert_eq!(user.get(&[TARGET, BASE], SECRET).await, 404);
    assert_eq!(user.commit(OBJECT, &[TARGET, BASE], &[SECRET]).await, 409);
    for base in ["bucket/secret", "bucket/open/file?versionId=null"] {
        assert_eq!(user.get(&[("x-cairn-base", base)], SECRET).await, 403);
    }
    for header in [BASE, ("x-cairn-target", "bucket/secret")] {
        assert_eq!(user.put(&[header], SECRET).await, 403);
    }
    assert_eq!(other.commit(OBJECT, &[TARGET], &[SECRET]).await, 200);
    limit(&site, 1).await;
    assert_eq!(
        [
            user.put(&[TARGET], SECRET).await,
            user.put(&[TARGET], b"unknown").await
        ],
        [403; 2]
    );
}

#[tokio::test]
async fn a_range_of_a_chunk_reveals_neither_the_chunk_nor_its_hash() {
    let site = Site::new(1, 0).with_bucket().await;
    let secret = pattern(6 << 20);
    site.call(Method::PUT, "/bucket/secret", secret.clone())
        .await;
    let upload = site
        .call(Method::POST, "/bucket/open/file?uploads=", "")
        .await
        .element("UploadId");
    let range = [
        ("x-amz-copy-source", "bucket/secret"),
        ("x-amz-copy-source-range", "bytes=0-5999999"),
    ];
    let part = format!("/bucket/open/file?partNumber=1&uploadId={upload}");
    let etag = site
        .call_with(Method::PUT, &part, &range, "")
        .await
        .element("ETag");
    let parts = format!(
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    );
    site.call(
        Method::POST,
        &format!("/bucket/open/file?uploadId={upload}"),
        parts,
    )
    .await;
    let named = hash(&secret).to_string();
    assert!(
        site.call(Method::GET, OBJECT, "")
            .await
            .text()
            .contains(&named)
    );
    let user = User::confined(&site, "reader").await;
    let list = user.call(Method::GET, OBJECT, &[BASE], b"").await;
    assert!(list.status == 200 && !list.text().contains(&named));
    assert_eq!(user.get(&[BASE], &secret).await, 404);
}

#[tokio::test]
async fn a_target_lease_ends_with_its_object_and_shortens_no_other_lease() {
    let site = Site::new(1, 0).with_bucket().await;
    let owner = User::owner(&site);
    owner.put(&[], b"shared").await;
    for chunk in [b"shared".as_slice(), b"own", b"left"] {
        owner.put(&[TARGET], chunk).await;
    }
    assert_eq!(leased_bytes(&site).await, 13);
    assert_eq!(
        owner.commit(OBJECT, &[TARGET], &[b"shared", b"own"]).await,
        200
    );
    assert_eq!(leased_bytes(&site).await, 4);
    site.call(Method::DELETE, "/bucket/open/file", "").await;
    assert_eq!(
        [
            owner.get(&[], b"shared").await,
            owner.get(&[], b"own").await
        ],
        [200, 404]
    );
    assert_eq!(
        owner
            .call(Method::DELETE, "/cas/leases", &[TARGET], b"")
            .await
            .status,
        204
    );
    assert_eq!(leased_bytes(&site).await, 6);
}

#[tokio::test]
async fn chunks_count_towards_the_quota_but_can_replace_an_object() {
    let site = Site::new(1, 0).with_bucket().await;
    let owner = User::owner(&site);
    limit(&site, 100).await;
    let announced = owner
        .ask(&[TARGET, ("x-cairn-target-size", "101")], b"any")
        .await;
    assert_eq!(refusal(&announced), (403, "QuotaExceeded".to_owned()));
    for chunk in [[1; 80], [2; 80]] {
        assert_eq!(owner.put(&[TARGET], &chunk).await, 201);
        let resumed = owner
            .ask(&[TARGET, ("x-cairn-target-size", "80")], &chunk)
            .await;
        assert_eq!(resumed.status, 200);
        assert_eq!(owner.put(&[], &[3; 30]).await, 403);
        assert_eq!(
            site.call(Method::PUT, "/bucket/other", vec![3; 30])
                .await
                .status,
            403
        );
        assert_eq!(owner.commit(OBJECT, &[TARGET], &[&chunk]).await, 200);
    }
    assert_eq!(leased_bytes(&site).await, 0);
}

#[tokio::test]
async fn an_operator_ends_only_the_target_leases_of_one_account() {
    let site = Site::new(1, 0).with_bucket().await;
    let alice = User::owner(&site);
    let signer = site.signer("bob");
    let bob = User {
        site: &site,
        signer,
    };
    assert_eq!(bob.call(Method::PUT, "/bobs", &[], b"").await.status, 200);
    assert_eq!(bob.put(&[("x-cairn-target", "bobs/a")], b"both").await, 201);
    assert_eq!(alice.put(&[], b"both").await, 201);
    // One request cannot end the leases of so many holders.
    let holders = cairn_model::limits::LEASE_ENTRIES_PER_REQUEST + 1;
    for number in 0..holders {
        let target = format!("bucket/{number}");
        let headers = [("x-cairn-target", target.as_str())];
        assert_eq!(alice.put(&headers, b"both").await, 200);
    }
    assert_eq!(alice.put(&[TARGET], b"unfinished").await, 201);
    assert_eq!(leased_bytes(&site).await, 14);

    let end = async |caller: &str, rest: &str| {
        let target = format!("/v1/accounts/{rest}");
        site.call_as(caller, Method::DELETE, &target, &[], "").await
    };
    assert_eq!(end("alice", "alice/leases").await.status, 403);
    assert_eq!(end("root", "zoe/leases").await.status, 404);
    assert_eq!(end("root", "alice/leases?from=x").await.status, 400);
    let first = body(&end("root", "alice/leases").await);
    assert_eq!(first["ended"], holders - 1);
    let rest = format!("alice/leases?from={}", first["next"].as_str().unwrap());
    assert_eq!(
        body(&end("root", &rest).await),
        json!({ "account": "alice", "ended": 2, "leased_bytes": 4, "next": null })
    );
    assert_eq!(body(&end("root", "bob/leases").await)["ended"], 1);
}
