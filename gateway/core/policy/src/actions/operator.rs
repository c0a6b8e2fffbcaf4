//! The actions with which policies of the root account grant the administration of the cluster.
//!
//! An `Allow` grants such an action only if it spells the namespace, so `*` and `NotAction` grant none. A `Deny` applies
//! as usual. Older releases take every name of letters and hyphens for a foreign service, and store policies about it
//! unchecked. The dot in the namespace makes them refuse it, so no policy from before an upgrade has these actions.

/// The service of the actions.
const SERVICE: &str = "cairn.admin";
/// The beginning of each action, in lower case.
pub(crate) const NAMESPACE: &str = "cairn.admin:";

macro_rules! actions {
    ($($(#[$about:meta])* $name:ident,)*) => {
        /// A part of the administration of the cluster.
        ///
        /// The verb tells the risk, so that wildcards are safe: `Read` shows no secret and no object data, `Manage` gives
        /// no access to either, and `Control` leads to both.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum OperatorAction {
            $($(#[$about])* $name,)*
        }

        impl OperatorAction {
            /// All actions.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Returns the action as policies write it.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => concat!("cairn.admin:", stringify!($name)),)*
                }
            }
        }
    };
}

actions! {
    /// Shows nodes, disks, repair, lost objects, backups and the settings of the cluster.
    ReadCluster,
    /// Shows all buckets and accounts with their usage, quotas, rate limits and compression.
    ReadUsage,
    /// Shows all accounts with their users, groups, roles and policies.
    ReadAccounts,
    /// Shows the KMS keys, without their key material.
    ReadKmsKeys,
    /// Shows replication targets, rules and sites.
    ReadReplication,
    /// Shows the transparency logs and their witnesses.
    ReadReceipts,
    /// Shows the jobs of all accounts, and the background work.
    ReadJobs,
    /// Reads the change log of the whole cluster.
    ReadChanges,
    /// Changes nodes, disks, repair, erasure coding and the settings of the cluster.
    ManageCluster,
    /// Sets the compression of buckets, and restores buckets as far as the caller may change their objects.
    ManageBuckets,
    /// Sets quotas and rate limits, and ends target leases.
    ManageQuotas,
    /// Creates, rotates, disables and deletes KMS keys.
    ManageKmsKeys,
    /// Repairs and tunes the replication to existing targets and sites.
    ManageReplication,
    /// Changes the transparency log of the cluster, and the witnesses.
    ManageReceipts,
    /// Pauses, resumes and cancels the jobs of all accounts, and the background work.
    ManageJobs,
    /// Creates and removes accounts, and changes their users, keys and policies.
    ControlAccounts,
    /// Changes administrators, and the keys of the root user.
    ControlAdministrators,
    /// Takes, schedules and prunes backups.
    ControlBackups,
    /// Imports from other stores.
    ControlImports,
    /// Changes replication targets, and marks the access keys that write replicas.
    ControlReplication,
    /// Adds and removes sites, and chooses the buckets that they get.
    ControlSites,
    /// Watches the requests of all accounts live. It has a verb of its own, so that `Read*` does not include it.
    TraceRequests,
    /// Assumes a role that has operator actions, if its trust policy allows that too.
    AssumeRole,
}

impl OperatorAction {
    /// Finds an action by its name, in any letter case.
    #[must_use]
    pub fn find(name: &str) -> Option<Self> {
        let mut all = Self::ALL.iter().copied();
        all.find(|action| action.name().eq_ignore_ascii_case(name))
    }

    /// Returns whether a policy document can spell the namespace. This is much faster than parsing the document.
    #[must_use]
    pub fn may_be_in(document: &str) -> bool {
        let continues = |rest: &str| {
            let word = rest.get(.."admin:".len());
            word.is_some_and(|word| word.eq_ignore_ascii_case("admin:"))
        };
        // JSON can write every letter as an escape sequence.
        document.contains("\\u") || document.split('.').skip(1).any(continues)
    }
}

/// Returns whether an action or a pattern begins with the namespace.
pub(crate) fn is_spelled(text: &str) -> bool {
    let service = text.split_once(':').map(|(service, _)| service);
    service.is_some_and(|service| service.eq_ignore_ascii_case(SERVICE))
}

/// Returns whether a pattern has the words of the namespace with another separator or none.
pub(crate) fn is_misspelled(text: &str) -> bool {
    let letters = text.chars().filter(char::is_ascii_alphabetic);
    let letters = letters.collect::<String>().to_ascii_lowercase();
    letters.starts_with("cairnadmin") && !is_spelled(text)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{
        Account, Caller, Identity, Member, Place, Policies, Policy, Request, Resource, Unknown,
        evaluate,
    };

    fn policy(statements: &[(&str, &str)]) -> Arc<Policy> {
        let statement = |(effect, actions): &(&str, &str)| {
            format!(r#"{{"Effect":"{effect}",{actions},"Resource":"*"}}"#)
        };
        let statements: Vec<String> = statements.iter().map(statement).collect();
        let text = format!(r#"{{"Statement":[{}]}}"#, statements.join(","));
        Arc::new(Policy::parse_new(&text, Place::Identity).unwrap())
    }

    fn is_allowed(identity: Arc<Policy>, session: Option<Arc<Policy>>) -> bool {
        let session = session.map(|policy| [policy]);
        let policies = Policies {
            identity: &[identity],
            session: session.as_ref().map(|one| one.as_slice()),
            ..Policies::default()
        };
        let request = Request {
            caller: Caller::Member(Member {
                account: Account::default(),
                canonical_id: "root",
                identity: Identity::User("arn:aws:iam::000000000000:user/anna"),
            }),
            action: OperatorAction::ReadCluster.name(),
            resource: Resource::Other("*"),
            owner: Account::default(),
            context: &Unknown,
        };
        evaluate(&policies, &request).is_allowed()
    }

    #[test]
    fn only_an_allow_that_spells_the_namespace_grants() {
        let all = ("Allow", r#""Action":"cairn.admin:*""#);
        for (actions, grants) in [
            (r#""Action":"*""#, false),
            (r#""Action":"*:*""#, false),
            (r#""Action":["cairn:*","admin:*","iam:*"]"#, false),
            (r#""NotAction":"s3:*""#, false),
            (r#""NotAction":"cairn.admin:Control*""#, false),
            (r#""Action":["*","cairn.admin:Manage*"]"#, false),
            (r#""Action":"cairn.admin:Read*""#, true),
            (r#""Action":"CAIRN.Admin:readcluster""#, true),
        ] {
            let one = policy(&[("Allow", actions)]);
            assert_eq!(
                one.can_allow("cairn.admin:ReadCluster"),
                grants,
                "{actions}"
            );
            assert_eq!(is_allowed(Arc::clone(&one), None), grants, "{actions}");
            assert_eq!(is_allowed(policy(&[all]), Some(one)), grants, "{actions}");
        }
    }

    #[test]
    fn every_deny_that_matches_applies() {
        for (actions, denies) in [
            (r#""Action":"*""#, true),
            (r#""NotAction":"s3:*""#, true),
            (r#""Action":"cairn.admin:Read*""#, true),
            (r#""Action":["s3:*","cairn.admin:Control*"]"#, false),
        ] {
            let both = policy(&[("Allow", r#""Action":"cairn.admin:*""#), ("Deny", actions)]);
            assert_eq!(is_allowed(both, None), !denies, "{actions}");
        }
    }

    #[test]
    fn a_statement_without_effect_is_refused() {
        for (action, resource, expected) in [
            (
                "cairn.admin:ReadClusters",
                "*",
                "matches no operator action",
            ),
            ("cairn.admin:Get*", "*", "matches no operator action"),
            ("cairn-admin:ReadCluster", "*", "begin with cairn.admin:"),
            ("cairn:Admin*", "*", "begin with cairn.admin:"),
            (
                "cairn.admin:*",
                "arn:aws:s3:::*",
                "must have the Resource *",
            ),
        ] {
            let text = format!(
                r#"{{"Statement":{{"Effect":"Deny","Action":"{action}","Resource":"{resource}"}}}}"#
            );
            let fault = Policy::parse_new(&text, Place::Identity).unwrap_err();
            assert!(fault.message().contains(expected), "{fault}");
            assert!(Policy::parse(&text, Place::Identity).is_ok(), "{text}");
        }
        let text = r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":"cairn.admin:*","Resource":"*"}}"#;
        assert!(Policy::parse(text, Place::Bucket("photos")).is_err());
    }

    #[test]
    fn the_quick_test_finds_every_spelling() {
        for text in [r#"["Cairn.ADMIN:*"]"#, r#"["cairn\u002eadmin:*"]"#] {
            assert!(OperatorAction::may_be_in(text), "{text}");
        }
        assert!(!OperatorAction::may_be_in(r#"["admin:*","a.b","é.éééé"]"#));
    }
}
