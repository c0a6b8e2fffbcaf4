//! Describes the records that were left behind, for the list of omissions.

use cairn_api::imports::{IamRecord, IamRecordKind, Omission, OmissionKind, OmissionRepair};
use cairn_api::shell_word;
use cairn_identity::users::ROOT;
use cairn_policy::minio::canned;

use super::{Event, Import, SkippedRecord};

pub(super) const NEW_KEY: &str = "Give the application another key with `mc admin accesskey create ALIAS USER`, and accept this entry.";

/// Returns the scope of all omissions of an account.
#[must_use]
pub fn iam_scope(account: &str) -> String {
    format!("iam/{account}/")
}

/// Returns the scope of the omissions that each start of a takeover tries again.
pub fn retried_scope(account: &str) -> String {
    format!("{}retried/", iam_scope(account))
}

/// What an event is about.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Subject {
    User,
    Group,
    Membership,
    Policy,
    Attachment,
    AccessKey,
}

impl Subject {
    pub(super) fn of(kind: IamRecordKind) -> Self {
        match kind {
            IamRecordKind::User => Self::User,
            IamRecordKind::Group => Self::Group,
            IamRecordKind::Membership => Self::Membership,
            IamRecordKind::Policy => Self::Policy,
            IamRecordKind::AccessKey => Self::AccessKey,
            IamRecordKind::UserPolicy
            | IamRecordKind::GroupPolicy
            | IamRecordKind::LdapUserPolicy
            | IamRecordKind::LdapGroupPolicy => Self::Attachment,
        }
    }

    pub(super) fn label(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Group => "group",
            Self::Membership => "member of",
            Self::Policy => "policy",
            Self::Attachment => "policy of",
            Self::AccessKey => "access key",
        }
    }

    pub(super) fn kind(self) -> OmissionKind {
        match self {
            Self::User => OmissionKind::User,
            Self::Group | Self::Membership => OmissionKind::Group,
            Self::Policy | Self::Attachment => OmissionKind::Policy,
            Self::AccessKey => OmissionKind::AccessKey,
        }
    }
}

impl Import<'_> {
    pub(super) fn omit(&mut self, kind: OmissionKind, name: &str, reason: &str, remedy: &str) {
        self.outcome.omissions.push(Omission {
            scope: iam_scope(self.account.id()),
            ..Omission::new(kind, name, reason, remedy)
        });
    }

    /// Reports that the latest record of the source, or an access key, could not be created.
    pub(super) fn fail(&mut self, subject: Subject, name: &str, reason: &str) {
        self.left(subject, name, reason);
        let record = self
            .records
            .last()
            .filter(|_| subject != Subject::AccessKey)
            .cloned();
        let remedy = match &record {
            Some(record) => format!(
                "Correct the cause, and create the record: `{}`",
                self.creation(record)
            ),
            None => NEW_KEY.to_owned(),
        };
        self.omit(subject.kind(), name, reason, &remedy);
        if self.account.id() == ROOT
            && let Some(entry) = self.outcome.omissions.last_mut()
        {
            entry.repair = record.map(OmissionRepair::Iam);
        }
    }

    /// Says that the access key that has just failed can be replaced by another key of its user.
    pub(super) fn advise_new_key(&mut self, user: &str) {
        let command = self.admin_command(&format!("key add --user {}", shell_word(user)));
        if let Some(entry) = self.outcome.omissions.last_mut() {
            entry.remedy =
                format!("Give the application a key from `{command}`, and accept this entry.");
        }
    }

    /// Remembers that the record that has just failed may arrive with other settings of the server.
    pub(super) fn retry_later(&mut self, record: SkippedRecord) {
        self.outcome.skipped.insert(record);
        if let Some(entry) = self.outcome.omissions.last_mut() {
            entry.scope = retried_scope(self.account.id());
            if self.export.is_of_volume() {
                "Correct the cause, and restart the server. MinIO's LDAP variables need CAIRN_MINIO_IDENTITY=on."
            } else {
                "Correct the cause, and repeat `cairn admin import-iam`."
            }
            .clone_into(&mut entry.remedy);
        }
    }

    /// Reports the parts that a policy has lost.
    pub(super) fn show_left(&mut self, policy: &str, left: &[String]) {
        for part in left {
            self.account.report(Event::LeftOut { policy, part });
        }
        self.omit_parts(policy, left);
    }

    pub(super) fn omit_parts(&mut self, policy: &str, left: &[String]) {
        // Every export has the built-in policies, whether or not anybody uses them.
        if !left.is_empty() && (canned(policy).is_none() || self.export.attaches(policy)) {
            let reason = format!(
                "These parts of the policy were left out: {}",
                left.join("; ")
            );
            let remedy = "Grant what is still needed with `cairn admin policy add` and `attach`, and accept this entry.";
            self.omit(OmissionKind::Policy, policy, &reason, remedy);
        }
    }

    fn creation(&self, record: &IamRecord) -> String {
        let (name, holder) = (shell_word(&record.name), shell_word(&record.holder));
        self.admin_command(&match record.kind {
            IamRecordKind::User => format!("user add {name}"),
            IamRecordKind::AccessKey => format!("key add --user {holder}"),
            IamRecordKind::Group => format!("group add {name}"),
            IamRecordKind::Policy => format!("policy add {name} FILE"),
            IamRecordKind::Membership => format!("group join {name} {holder}"),
            IamRecordKind::UserPolicy => format!("policy attach {name} --user {holder}"),
            IamRecordKind::GroupPolicy => format!("policy attach {name} --group {holder}"),
            IamRecordKind::LdapUserPolicy => {
                return format!("mc idp ldap policy attach ALIAS {name} --user {holder}");
            }
            IamRecordKind::LdapGroupPolicy => {
                return format!("mc idp ldap policy attach ALIAS {name} --group {holder}");
            }
        })
    }
}
