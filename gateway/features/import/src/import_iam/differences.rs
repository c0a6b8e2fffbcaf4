//! Reports what the source has withdrawn or changed since an earlier import, with the correcting commands.

use std::collections::BTreeSet;
use std::path::Path;

use cairn_api::imports::{IamRecord, IamRecordKind, ImportedIam, OmissionKind};
use cairn_digest::Sha256;
use cairn_host::{Fatal, files};
use cairn_policy::minio::{canned, sorted};
use serde_json::{Value, json};

use super::export::ServiceAccount;
use super::{Event, Import, MISSING, Subject};

/// The tag of a policy, service account or personal key, with the digest of the imported document. It tells a change in the source from an edit in Cairn.
const DOCUMENT_TAG: &str = "import:document";
/// The list of omissions would cut a command that contains a long policy.
const LISTED_COMMAND_LEN_MAX: usize = 400;

pub(super) fn document_tag(document: &Value) -> Value {
    json!({ "Key": DOCUMENT_TAG, "Value": hex::encode(Sha256::of(sorted(document.clone()).to_string())) })
}

pub(super) fn service_account_tag(account: &ServiceAccount) -> Value {
    document_tag(
        &json!({ "owner": account.parent, "policy": account.own_policy(), "expiry": account.expiration }),
    )
}

fn quoted(word: &str) -> String {
    files::pasteable(Path::new(word))
}

/// Returns the kind and the name as the other events have them.
pub(super) fn describe(record: &IamRecord) -> (&'static str, String) {
    let IamRecord { kind, name, holder } = record;
    let subject = Subject::of(*kind);
    let name = match subject {
        Subject::User | Subject::Group | Subject::Policy | Subject::AccessKey => name.clone(),
        Subject::Membership => format!("{name}: {holder}"),
        Subject::Attachment => format!("{holder}: {name}"),
    };
    (subject.label(), name)
}

/// What has to be removed so that the next import brings a new secret key.
#[derive(Clone, Copy)]
pub(super) enum KeyHolder<'a> {
    User(&'a str),
    ServiceAccount(&'a str),
}

impl Import<'_> {
    fn differs(&mut self, kind: &str, name: &str, reason: &str, command: &str) {
        let remedy = if command.len() <= LISTED_COMMAND_LEN_MAX {
            format!("Run `{command}`, and repeat the import.")
        } else {
            "Repeat `cairn admin import-iam`, and run the command that it prints.".to_owned()
        };
        self.omit(
            OmissionKind::Difference,
            &format!("{kind} {name}"),
            reason,
            &remedy,
        );
        self.account.report(Event::Differs {
            kind,
            name,
            reason,
            command,
        });
    }

    pub(super) fn admin_command(&self, words: &str) -> String {
        format!(
            "cairn admin {words} --account {}",
            quoted(self.account.id())
        )
    }

    fn removal(&self, record: &IamRecord) -> String {
        let (name, holder) = (quoted(&record.name), quoted(&record.holder));
        self.admin_command(&match record.kind {
            IamRecordKind::User => format!("user remove {name}"),
            IamRecordKind::AccessKey => format!("key remove {name} --user {holder}"),
            IamRecordKind::Group => format!("group remove {name}"),
            IamRecordKind::Policy => format!("policy remove {name}"),
            IamRecordKind::Membership => format!("group leave {name} {holder}"),
            IamRecordKind::UserPolicy => format!("policy detach {name} --user {holder}"),
            IamRecordKind::GroupPolicy => format!("policy detach {name} --group {holder}"),
            IamRecordKind::LdapUserPolicy => {
                return format!("mc idp ldap policy detach ALIAS {name} --user {holder}");
            }
            IamRecordKind::LdapGroupPolicy => {
                return format!("mc idp ldap policy detach ALIAS {name} --group {holder}");
            }
        })
    }

    pub(super) fn report_withdrawn(&mut self) -> Result<(), Fatal> {
        let records = std::mem::take(&mut self.records);
        let outdated = std::mem::take(&mut self.outdated_keys);
        let differences = self.account.record(&ImportedIam { records, outdated })?;
        for (kind, name) in differences.only_here.iter().map(describe) {
            self.account.report(Event::OnlyHere { kind, name: &name });
        }
        // Users come first, and lose their groups and policies when they are removed.
        let mut users = BTreeSet::new();
        for record in &differences.withdrawn {
            if record.kind == IamRecordKind::User {
                users.insert(&record.name);
            }
            let is_of_user = matches!(
                record.kind,
                IamRecordKind::Membership | IamRecordKind::UserPolicy
            );
            if !(is_of_user && users.contains(&record.holder)) {
                let (kind, name) = describe(record);
                self.differs(
                    kind,
                    &name,
                    "the source has removed or disabled this record, or it can no longer be translated",
                    &self.removal(record),
                );
            }
        }
        Ok(())
    }

    /// Reports an existing service account that could not be updated.
    pub(super) fn report_outdated_key(&mut self, name: &str, access_key: &str) {
        let reason = "the key may have another owner, policy or expiry in the source";
        self.ask_for_removal(KeyHolder::ServiceAccount(name), access_key, reason);
    }

    fn ask_for_removal(&mut self, holder: KeyHolder<'_>, access_key: &str, reason: &str) {
        let record = match holder {
            KeyHolder::User(name) => IamRecord::new(IamRecordKind::AccessKey, access_key, name),
            KeyHolder::ServiceAccount(name) => IamRecord::new(IamRecordKind::User, name, ""),
        };
        let reason = format!("{reason}. Remove the key, and import again");
        self.differs("access key", access_key, &reason, &self.removal(&record));
        self.outdated_keys.push(record);
    }

    /// Returns whether a service account exists with the tag of its document in the source.
    pub(super) fn has_tag(&self, name: &str, tag: &Value) -> Result<bool, Fatal> {
        match self
            .account
            .list("ListUserTags", &json!({ "UserName": name }), "Tags")
        {
            Err(error) if error.has_code(MISSING) => Ok(false),
            tags => Ok(tags?.contains(tag)),
        }
    }

    /// Reports an existing access key that has another secret key in the source.
    pub(super) fn compare_secret(
        &mut self,
        holder: KeyHolder<'_>,
        access_key: &str,
        secret_key: &str,
    ) -> Result<(), Fatal> {
        let Err(error) = self.account.try_keys(access_key, secret_key) else {
            return Ok(());
        };
        match error.code() {
            Some("SignatureDoesNotMatch") => {
                self.ask_for_removal(holder, access_key, "the source has another secret key");
                Ok(())
            }
            // The key is inactive or has expired, so no secret works.
            Some("InvalidAccessKeyId" | "AccessDenied" | "ExpiredToken") => Ok(()),
            _ => Err(error),
        }
    }

    /// Reports an existing policy that has not come from this document. Returns whether the policy can be used.
    pub(super) fn compare_policy(&mut self, name: &str, document: &Value) -> Result<bool, Fatal> {
        let (arn, tag) = (self.arn(name)?, document_tag(document));
        let named = json!({ "PolicyArn": arn });
        if self
            .account
            .list("ListPolicyTags", &named, "Tags")?
            .contains(&tag)
        {
            return Ok(true);
        }
        let policy = self.account.call("GetPolicy", &named)?;
        let version =
            json!({ "PolicyArn": arn, "VersionId": policy.pointer("/Policy/DefaultVersionId") });
        let version = self.account.call("GetPolicyVersion", &version)?;
        let text = version
            .pointer("/PolicyVersion/Document")
            .and_then(Value::as_str);
        let stored: Value = serde_json::from_str(text.unwrap_or_default()).unwrap_or_default();
        // Cairn's form of this policy also has the administration, which the conversion leaves out.
        let is_administration = name == "consoleAdmin"
            && canned(name).as_ref() == Some(&stored)
            && canned("readwrite").as_ref() == Some(document);
        if is_administration || document_tag(&stored) == tag {
            self.account
                .call("TagPolicy", &json!({ "PolicyArn": arn, "Tags": [tag] }))?;
            return Ok(true);
        }
        let command = format!(
            "aws iam create-policy-version --set-as-default --policy-arn {} --policy-document {}",
            quoted(&arn),
            quoted(&document.to_string())
        );
        self.differs(
            "policy",
            name,
            "the source has another document. Replace the document, and import again",
            &command,
        );
        Ok(false)
    }
}
