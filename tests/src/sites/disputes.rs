//! Carries out the [cases](super::cases), and checks their outcome through S3 and IAM.
//!
//! ```text
//!   prepare ─> the sites catch up ─> cut ─> diverge ─> the sites catch up ─> check
//! ```
//!
//! The secret keys are kept in objects, so that stored sites can be checked too.

use std::time::Duration;

use cairn_compat_suite::checksums::content_md5;
use cairn_compat_suite::sigv4::Credentials;
use cairn_compat_suite::{Call, Signing};

use super::cases::{CASES, ClientStep, DisputeCase, ExpectedAccess, OBJECTS};
use super::iam::{self, AccountView};
use super::{BUCKET, SiteClient, publication};

const TAGS: &str =
    "<Tagging><TagSet><Tag><Key>team</Key><Value>sales</Value></Tag></TagSet></Tagging>";
const LOCK: &str = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
    <Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>";

/// The conflicting changes of one cut. Each case occurs twice, so that each of its sides is the later one once.
///
/// An error describes a failed request or a broken promise.
#[derive(Debug)]
pub struct DisputeSet {
    prefix: String,
    disputes: Vec<Dispute>,
}

#[derive(Debug)]
struct Dispute {
    name: String,
    case: &'static DisputeCase,
    is_careful_first: bool,
}

impl DisputeSet {
    /// Returns all cases. The names of their users, groups, policies and buckets begin with `prefix`.
    #[must_use]
    pub fn all(prefix: &str) -> Self {
        let names: Vec<_> = CASES.iter().map(|case| case.name).collect();
        Self::of(prefix, &names)
    }

    /// Returns some cases.
    ///
    /// # Panics
    /// There is no case with one of the names.
    #[must_use]
    pub fn of(prefix: &str, names: &[&str]) -> Self {
        let prefix = format!("{prefix}-");
        let mut disputes = Vec::new();
        for name in names {
            let case = CASES
                .iter()
                .find(|case| case.name == *name)
                .expect("the case exists");
            disputes.extend(["first", "last"].map(|order| Dispute {
                name: format!("{prefix}{name}-{order}"),
                case,
                is_careful_first: order == "first",
            }));
        }
        Self { prefix, disputes }
    }

    /// Creates what all sites must know before the cut.
    pub async fn prepare(&self, site: &impl SiteClient) -> Result<(), String> {
        if site.answer(Call::new("HEAD", BUCKET)).await?.status == 404 {
            site.success(Call::new("PUT", BUCKET)).await?;
            for object in OBJECTS {
                site.success(Call::new("PUT", &format!("{BUCKET}/{object}")))
                    .await?;
            }
        }
        for dispute in &self.disputes {
            dispute.run(site, dispute.case.before).await?;
        }
        Ok(())
    }

    /// Makes the changes at two sites that cannot reach each other. `pause` must be longer than their clocks differ.
    pub async fn diverge(
        &self,
        [careful, unaware]: &[impl SiteClient; 2],
        pause: Duration,
    ) -> Result<(), String> {
        for is_first in [true, false] {
            tokio::time::sleep(pause).await;
            for dispute in &self.disputes {
                if dispute.is_careful_first == is_first {
                    dispute.run(careful, dispute.case.careful).await?;
                } else {
                    dispute.run(unaware, dispute.case.unaware).await?;
                }
            }
        }
        Ok(())
    }

    /// Checks sites that have caught up with each other.
    pub async fn check(&self, sites: &[impl SiteClient]) -> Result<(), String> {
        self.check_access(sites).await?;
        let keys = self.keys(sites.first().ok_or("there is no site")?).await?;
        AccountView::agreed(sites, &self.prefix, &keys)
            .await
            .map(drop)
    }

    /// Checks only who can read what, and not what IAM lists.
    async fn check_access(&self, sites: &[impl SiteClient]) -> Result<(), String> {
        let mut broken = Vec::new();
        for (place, site) in sites.iter().enumerate() {
            for dispute in &self.disputes {
                for expected in dispute.case.expected {
                    if !dispute.holds(site, *expected).await? {
                        broken.push(format!("{expected:?} of {} at site {place}", dispute.name));
                    }
                }
            }
        }
        if !broken.is_empty() {
            return Err(format!("a merge has broken {}", broken.join(", ")));
        }
        Ok(())
    }

    /// Returns all access keys that the cases have created.
    pub async fn keys(&self, site: &impl SiteClient) -> Result<Vec<Credentials>, String> {
        let mut keys = Vec::new();
        for dispute in &self.disputes {
            let case = dispute.case;
            for step in [case.before, case.careful, case.unaware].concat() {
                if let ClientStep::AddKey(number) = step {
                    keys.push(dispute.key(site, number).await?);
                }
            }
        }
        Ok(keys)
    }
}

impl Dispute {
    fn of_object(&self, method: &str, key: &str) -> Call {
        Call::new(method, &format!("{}/{key}", self.name))
    }

    fn of_key(&self, method: &str, number: u8) -> Call {
        Call::new(method, &format!("{BUCKET}/keys/{}/{number}", self.name))
    }

    async fn key(&self, site: &impl SiteClient, number: u8) -> Result<Credentials, String> {
        iam::created_key(&site.success(self.of_key("GET", number)).await?)
    }

    async fn command(&self, site: &impl SiteClient, command: &str) -> Result<Call, String> {
        let mut command = command.replace('@', &self.name);
        if command.contains("PolicyArn=ARN") {
            let user = iam::query(site, &format!("GetUser UserName={}", self.name)).await?;
            let arn = user
                .texts("User/Arn")
                .concat()
                .replace(":user/", ":policy/");
            command = command.replace("ARN", &arn);
        }
        Ok(iam::call(&command))
    }

    async fn run(&self, site: &impl SiteClient, steps: &[ClientStep]) -> Result<(), String> {
        for step in steps {
            let put = Call::new("PUT", &self.name);
            let delete = Call::new("DELETE", &self.name);
            let call = match *step {
                ClientStep::Iam(command) => self.command(site, command).await?,
                ClientStep::Allow(command, objects) => {
                    let call = self.command(site, command).await?;
                    call.query("PolicyDocument", &iam::permission(objects))
                }
                ClientStep::AddKey(number) => {
                    let create = iam::call("CreateAccessKey").query("UserName", &self.name);
                    self.of_key("PUT", number)
                        .body(site.success(create).await?.body)
                }
                ClientStep::OfKey(number, command) => {
                    let id = self.key(site, number).await?.access_key;
                    iam::call(command)
                        .query("UserName", &self.name)
                        .query("AccessKeyId", &id)
                }
                ClientStep::CreateBucket => put,
                ClientStep::CreateLockedBucket => {
                    let create = put
                        .clone()
                        .header("x-amz-bucket-object-lock-enabled", "true");
                    site.success(create).await?;
                    with_body(put.query("object-lock", ""), LOCK)
                }
                ClientStep::DeleteBucket => delete,
                ClientStep::TagBucket => with_body(put.query("tagging", ""), TAGS),
                ClientStep::Publish(pattern) => publication(&self.name, pattern),
                ClientStep::Unpublish => delete.query("policy", ""),
                ClientStep::Write(key) => with_body(self.of_object("PUT", key), key),
            };
            site.success(call).await?;
        }
        Ok(())
    }

    async fn holds(
        &self,
        site: &impl SiteClient,
        expected: ExpectedAccess,
    ) -> Result<bool, String> {
        Ok(match expected {
            ExpectedAccess::Reads(number, objects) => {
                let key = self.key(site, number).await?;
                let mut holds = iam::works(site, &key).await?;
                for object in OBJECTS {
                    let mut get = Call::new("GET", &format!("{BUCKET}/{object}"));
                    get.credentials = Some(key.clone());
                    let status = if objects.contains(&object) { 200 } else { 403 };
                    holds &= site.answer(get).await?.status == status;
                }
                holds
            }
            ExpectedAccess::Invalid(number) => {
                !iam::works(site, &self.key(site, number).await?).await?
            }
            ExpectedAccess::Private(key) => self.unsigned_status(site, key).await? == 403,
            ExpectedAccess::Public(key) => self.unsigned_status(site, key).await? == 200,
            ExpectedAccess::Locked(key) => {
                let object = site.success(self.of_object("GET", key)).await?;
                let setting = Call::new("GET", &self.name).query("object-lock", "");
                object.header("x-amz-object-lock-mode") == Some("COMPLIANCE")
                    && site.answer(setting).await?.text().contains("COMPLIANCE")
            }
        })
    }

    /// Reads an object that must exist without a signature.
    async fn unsigned_status(&self, site: &impl SiteClient, key: &str) -> Result<u16, String> {
        let get = self.of_object("GET", key);
        site.success(get.clone()).await?;
        Ok(site.answer(get.signing(Signing::None)).await?.status)
    }
}

fn with_body(call: Call, body: &str) -> Call {
    call.header("content-md5", &content_md5(body.as_bytes()))
        .body(body)
}
