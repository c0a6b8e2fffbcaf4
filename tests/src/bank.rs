//! A bucket in which one listing shows whether commits and renames are atomic.
//!
//! The length of each account is its balance, and commits move amounts between accounts, so the sum never changes. One more
//! object, the baton, is renamed again and again.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_compat_suite::{Call, xml};
use cairn_world::sim::SeededRng;
use serde_json::json;

const ACCOUNTS: usize = 10;
/// The first balance. The sum fits into one `put` of a commit.
const BALANCE: usize = 400;
/// The baton is stored in a chunk.
const BATON_LEN: usize = 5_000;

/// Returns the requests that fill an empty bucket.
#[must_use]
pub fn opening(bucket: &str) -> Vec<Call> {
    let put =
        |key: &str, length| Call::new("PUT", &format!("{bucket}/{key}")).body(vec![7; length]);
    let accounts = (0..ACCOUNTS).map(|number| put(&format!("account/{number}"), BALANCE));
    accounts.chain([put("baton/first", BATON_LEN)]).collect()
}

#[derive(Debug)]
struct Account {
    key: String,
    etag: String,
    balance: usize,
}

/// What a listing has shown.
#[derive(Debug)]
pub struct BankState {
    bucket: String,
    accounts: Vec<Account>,
    baton: String,
}

impl BankState {
    /// Reads and checks a listing of the whole bucket.
    ///
    /// # Errors
    /// It shows a part of a commit or of a rename.
    pub fn of_listing(bucket: &str, document: &str) -> Result<Self, String> {
        let mut accounts = Vec::new();
        let mut batons = Vec::new();
        for entry in xml::parse(document)?.all("Contents") {
            let field = |name| entry.child(name).unwrap_or_default().to_owned();
            let key = field("Key");
            if key.starts_with("baton/") {
                batons.push(key);
            } else {
                let etag = field("ETag");
                let balance = field("Size").parse().map_err(|_| document)?;
                accounts.push(Account { key, etag, balance });
            }
        }
        let sum: usize = accounts.iter().map(|account| account.balance).sum();
        if sum != ACCOUNTS * BALANCE {
            return Err(format!(
                "a listing shows half of a commit: the sum is {sum}"
            ));
        }
        let [baton] = <[String; 1]>::try_from(batons)
            .map_err(|names| format!("a listing shows a renamed object as {names:?}"))?;
        let bucket = bucket.to_owned();
        Ok(Self {
            bucket,
            accounts,
            baton,
        })
    }

    /// Returns a commit that moves an amount between two accounts, if neither has changed.
    pub fn transfer(&self, token: &str, random: &mut SeededRng) -> Call {
        let mut accounts: Vec<&Account> = self.accounts.iter().collect();
        let mut below = |bound: usize| usize::try_from(random.below(bound as u64)).unwrap_or(0);
        let from = accounts.swap_remove(below(ACCOUNTS));
        let to = accounts.swap_remove(below(ACCOUNTS - 1));
        let amount = below(from.balance / 2 + 1);
        let put = |account: &Account, balance| {
            let bytes: Vec<u8> = token.bytes().cycle().take(balance).collect();
            let put = json!({ "key": account.key, "base64": STANDARD.encode(bytes) });
            json!({ "put": put, "if_match": account.etag })
        };
        let operations = [
            put(from, from.balance - amount),
            put(to, to.balance + amount),
        ];
        let document = json!({ "token": token, "operations": operations });
        Call::new("POST", &format!("v1/buckets/{}/commit", self.bucket)).body(document.to_string())
    }

    /// Returns a rename that names the baton after its token.
    #[must_use]
    pub fn pass_baton(&self, token: &str) -> Call {
        Call::new("PUT", &format!("{}/baton/{token}", self.bucket))
            .query("renameObject", "")
            .header("x-amz-rename-source", &self.baton)
            .header("x-amz-client-token", token)
    }
}
