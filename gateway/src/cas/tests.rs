//! Tests of the chunk API. The gateway uses the fakes.

mod access;
mod chunks;
mod deltas;
mod lists;
mod missing;
mod objects;
mod targets;

use cairn_model::{ChunkId, DomainId, Sha256};
use http::Method;
use serde_json::Value;
use sha2::Digest as _;

use crate::fakes::keyspace::chunk::ChunkKey;
use crate::fakes::keyspace::lease::LeaseKey;
use crate::fakes::keyspace::user::{AccountKey, UserKey};
use crate::fakes::{Got, Site, pattern};

const UNSIGNED: (&str, &str) = ("x-amz-content-sha256", "UNSIGNED-PAYLOAD");

fn hash(bytes: &[u8]) -> Sha256 {
    Sha256(sha2::Sha256::digest(bytes).into())
}

fn path(hash: Sha256) -> String {
    format!("/cas/chunks/{hash}")
}

/// Uploads a chunk as alice. Returns its hash and the response.
async fn put(site: &Site, bytes: &[u8]) -> (Sha256, Got) {
    let hash = hash(bytes);
    let got = site.call(Method::PUT, &path(hash), bytes.to_vec()).await;
    (hash, got)
}

fn body(got: &Got) -> Value {
    serde_json::from_slice(&got.body).unwrap_or_else(|error| panic!("{error}: {got:?}"))
}

/// Returns the status and the error code of a response.
fn refusal(got: &Got) -> (u16, String) {
    let code = body(got)["error"]["code"].as_str().unwrap().to_owned();
    assert!(body(got)["error"]["message"].is_string());
    assert!(body(got)["error"]["details"].is_object());
    (got.status.as_u16(), code)
}

/// Returns alice's chunks, each with its number of references.
fn rows(site: &Site) -> Vec<(Sha256, u64)> {
    let domain = domain(site, "alicekey");
    let rows = site.metadata.rows::<ChunkKey>().into_iter();
    rows.filter(|(key, _)| key.0.domain == domain)
        .map(|(key, row)| (key.0.sha256, row.refs))
        .collect()
}

fn domain(site: &Site, access_key: &str) -> DomainId {
    let user = site.metadata.row(&UserKey(access_key.to_owned()));
    let account = site.metadata.row(&AccountKey(user.unwrap().id));
    DomainId(account.unwrap().domain)
}

/// Returns the identifier of alice's chunk with this hash.
fn chunk(site: &Site, sha256: Sha256) -> ChunkId {
    ChunkId {
        domain: domain(site, "alicekey"),
        sha256,
    }
}

/// Returns the time at which alice's lease of a chunk ends.
fn leased(site: &Site, hash: Sha256) -> Option<u64> {
    let lease = site.metadata.row(&LeaseKey(chunk(site, hash)));
    lease.map(|row| row.end_ms)
}

/// Marks alice's chunk suspect.
fn spoil(site: &Site, hash: Sha256) {
    let key = ChunkKey(chunk(site, hash));
    site.metadata.change_row(&key, |row| row.suspect = true);
}

/// Returns the number of sealed shards of all users.
fn shards(site: &Site) -> usize {
    site.disks.sealed().len()
}
