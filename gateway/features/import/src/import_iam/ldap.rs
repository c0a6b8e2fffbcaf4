//! Imports the policies and service accounts of LDAP users and groups.
//!
//! The server looks each entry up in its directory, because an export lacks the groups of a user. So the calls are those of
//! `mc idp ldap`.

use cairn_api::imports::{IamRecordKind, OmissionKind};
use cairn_host::Fatal;
use cairn_identity::iam::PERSONAL_KEY_DAYS_MAX;
use cairn_policy::minio as policies;
use cairn_remote::ldap::Dn;
use serde_json::{Value, json};

use super::differences::{KeyHolder, service_account_tag};
use super::ends::End;
use super::event::Event;
use super::export::{ServiceAccount, SkippedRecord, names as listed};
use super::{Import, Subject};

const DAY_MS: u64 = 86_400_000;
/// The errors for entries that the directory lacks. Nobody gets rights through such an entry.
const NO_ENTRY: [&str; 2] = ["XMinioAdminNoSuchUser", "XMinioAdminNoSuchGroup"];

/// Selects the records to import.
type Selection<'a> = &'a dyn Fn(&SkippedRecord) -> bool;

/// What became of an LDAP record.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Arrival {
    Added,
    Existed,
    NoEntry,
    Failed,
}

impl Import<'_> {
    /// Reports a record, and remembers it for another try unless it exists now.
    fn note_ldap(&mut self, record: SkippedRecord, outcome: Result<Value, Fatal>) -> Arrival {
        let is_added = outcome.is_ok();
        let lacks_entry = outcome
            .as_ref()
            .is_err_and(|error| NO_ENTRY.iter().any(|code| error.has_code(code)));
        let exists = match &record {
            SkippedRecord::Key(access_key) => self.note(Subject::AccessKey, access_key, outcome),
            SkippedRecord::LdapPolicy(dn, policy) => {
                self.note(Subject::Attachment, &format!("{dn}: {policy}"), outcome)
            }
        };
        if is_added {
            return Arrival::Added;
        }
        if exists {
            return Arrival::Existed;
        }
        self.retry_later(record);
        if lacks_entry {
            return Arrival::NoEntry;
        }
        Arrival::Failed
    }

    fn call_ldap(&self, method: &str, operation: &str, document: &Value) -> Result<Value, Fatal> {
        let path = format!("/minio/admin/v3/idp/ldap/{operation}");
        self.account.call_mc(method, &path, document)?;
        Ok(Value::Null)
    }

    /// Attaches the policies of LDAP users and groups. Any user may be in any group, so all policies that deny come first, and
    /// nothing follows if one of them fails. Returns that policy.
    fn ldap_mappings(&mut self, is_selected: Selection<'_>) -> Option<String> {
        let export = self.export;
        let mut all = Vec::new();
        for (kind, field, mappings) in [
            (IamRecordKind::LdapUserPolicy, "user", &export.ldap_users),
            (IamRecordKind::LdapGroupPolicy, "group", &export.ldap_groups),
        ] {
            for (dn, mapping) in mappings {
                all.extend(listed(&mapping.policy).map(|policy| (policy, kind, field, dn)));
            }
        }
        all.retain(|(policy, ..)| !self.is_empty(policy));
        all.sort_by_key(|(policy, ..)| (!self.missing.contains(*policy), !self.denies(policy)));
        let mut lacking = None;
        for (policy, kind, field, dn) in all {
            let record = SkippedRecord::LdapPolicy(dn.clone(), policy.to_owned());
            if !is_selected(&record) {
                continue;
            }
            let new_policy = self.names.policies.of(policy);
            if !self.admit(
                kind,
                &new_policy,
                Dn::parse(dn).as_ref().map_or(dn, Dn::as_str),
            ) {
                continue;
            }
            let attached = match lacking {
                Some(denying) => Err(lacks_denial(denying)),
                None if self.missing.contains(policy) || self.outdated.contains(policy) => {
                    Err(lacks_denial(policy))
                }
                None => self.call_ldap(
                    "POST",
                    "policy/attach",
                    &json!({ "policies": [new_policy], field: dn }),
                ),
            };
            if self.note_ldap(record, attached) == Arrival::Failed && self.denies(policy) {
                lacking.get_or_insert(policy);
            }
        }
        lacking.map(str::to_owned)
    }

    /// Creates the personal key that replaces a service account of an LDAP user. `lacking` is a policy with a `Deny` that could
    /// not be attached.
    fn ldap_key(
        &mut self,
        access_key: &str,
        account: &ServiceAccount,
        lacking: Option<&str>,
    ) -> Result<(), Fatal> {
        // The clock of the server may be behind, and it refuses a later end than its own limit.
        let limit_ms = self.now.millis() + (PERSONAL_KEY_DAYS_MAX - 1) * DAY_MS;
        let end = match End::read(&account.expiration, self.now) {
            End::Over(why) => return self.end(access_key, access_key, &why),
            _ if !account.is_active() => return self.end(access_key, access_key, "it is disabled"),
            End::Unreadable(why) => return self.refuse_end(access_key, access_key, &why),
            End::At(end) if end.millis() < limit_ms => Some(end.to_iso8601()),
            End::At(_) | End::Never => None,
        };
        let tag = service_account_tag(account);
        if self.has_key(access_key, access_key)? {
            return self.compare_ldap_key(access_key, account, &tag);
        }
        let created = self.own_policy(access_key, account).and_then(|policy| {
            if let Some(denying) = lacking {
                return Err(lacks_denial(denying));
            }
            let asked = json!({
                "targetUser": account.parent, "accessKey": access_key, "secretKey": account.secret_key,
                "policy": policy, "expiration": end,
            });
            self.call_ldap("PUT", "add-service-account", &asked)
        });
        let arrival = self.note_ldap(SkippedRecord::Key(access_key.to_owned()), created);
        if arrival != Arrival::Added {
            return Ok(());
        }
        self.account
            .call("TagUser", &json!({ "UserName": access_key, "Tags": [tag] }))?;
        match end {
            Some(time) => self.account.report(Event::Expires {
                access_key,
                time: &time,
            }),
            None => {
                let event = Event::Limited {
                    access_key,
                    days: PERSONAL_KEY_DAYS_MAX,
                };
                // The key works for now, so only a takeover, whose output nobody reads, needs an entry.
                if self.export.is_of_volume() {
                    let remedy =
                        "Tell the owner to replace the key in time, and accept this entry.";
                    self.omit(OmissionKind::AccessKey, access_key, &event.line(), remedy);
                }
                self.account.report(event);
            }
        }
        Ok(())
    }

    /// Only its owner may change a personal key, so a key with other limits in the source has to be created again.
    fn compare_ldap_key(
        &mut self,
        access_key: &str,
        account: &ServiceAccount,
        tag: &Value,
    ) -> Result<(), Fatal> {
        self.account.report(Event::Kept {
            kind: "access key",
            name: access_key,
        });
        if self.has_tag(access_key, tag)? {
            self.compare_secret(
                KeyHolder::ServiceAccount(access_key),
                access_key,
                &account.secret_key,
            )
        } else {
            self.report_outdated_key(access_key, access_key);
            Ok(())
        }
    }

    /// Imports everything that belongs to LDAP users and groups.
    pub(super) fn ldap(&mut self, is_selected: Selection<'_>) -> Result<(), Fatal> {
        let lacking = self.ldap_mappings(is_selected);
        for (access_key, account) in &self.export.ldap_keys {
            let record = SkippedRecord::Key(access_key.clone());
            if self.admit(IamRecordKind::User, access_key, "") && is_selected(&record) {
                self.ldap_key(access_key, account, lacking.as_deref())?;
            }
        }
        Ok(())
    }

    fn own_policy(
        &mut self,
        access_key: &str,
        account: &ServiceAccount,
    ) -> Result<Option<Value>, Fatal> {
        let Some(own) = account.own_policy().map(policies::convert) else {
            return Ok(None);
        };
        if let Some(fault) = own.fault {
            return Err(Fatal::new("its own policy", fault));
        }
        self.show_left(&format!("of the access key {access_key}"), &own.left);
        let nothing = || Fatal::new("its own policy", "it is not about buckets");
        own.policy.map(Some).ok_or_else(nothing)
    }
}

fn lacks_denial(policy: &str) -> Fatal {
    let why = "it could not be taken over, and without it LDAP users could do more than before";
    Fatal::new(policy, why)
}
