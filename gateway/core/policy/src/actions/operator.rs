//! How policies spell the operator actions, which grant the administration of the cluster.
//!
//! An `Allow` grants such an action only if it spells the namespace, so `*` and `NotAction` grant none. A `Deny` applies
//! as usual. Older releases take every name of letters and hyphens for a foreign service, and store policies about it
//! unchecked. The dot in the namespace makes them refuse it, so no policy from before an upgrade has these actions.

/// The service of the actions.
const SERVICE: &str = "cairn.admin";
/// The beginning of each action, in lower case.
pub(crate) const NAMESPACE: &str = "cairn.admin:";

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

    use crate::{
        Account, Caller, Identity, Member, OperatorAction, Place, Policies, Policy, Request,
        Resource, Unknown, evaluate,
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
