//! Finds the statements of a bucket policy that name a user, whatever they allow or deny.

use crate::account::Account;
use crate::anonymous::AnonymousCaller;
use crate::conditions::Condition;
use crate::document::Policy;
use crate::keys::{Key, Plain};
use crate::pattern::Match;
use crate::principals::Principal;
use crate::statement::Statement;

/// How a statement names a user. The most direct way comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mention {
    /// `Principal` has the user.
    Principal,
    /// `NotPrincipal` has the user.
    NotPrincipal,
    /// A value of a condition matches the user's ARN, name or unique ID.
    Condition,
    /// A condition tests a claim or an ID that the ARN of the user does not reveal.
    PossibleCondition,
    /// A principal or a condition has the account of the user.
    Account,
}

impl Mention {
    /// Returns the name in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Principal => "principal",
            Self::NotPrincipal => "not-principal",
            Self::Condition => "condition",
            Self::PossibleCondition => "possible-condition",
            Self::Account => "account",
        }
    }
}

/// A user, a person or the root user of an account. It need not exist any more.
#[derive(Clone, Copy, Debug)]
pub struct SoughtUser<'a> {
    arn: &'a str,
    /// The end of the ARN, such as `user/team/anna`.
    resource: &'a str,
    /// The number of the account.
    pub account: Account,
    /// The canonical ID of the account, if it is known.
    pub canonical_id: Option<&'a str>,
    /// The value of `aws:userid`, if it is known.
    pub id: Option<&'a str>,
}

impl<'a> SoughtUser<'a> {
    /// Parses an ARN. A role is refused, because policies can also name each of its sessions.
    #[must_use]
    pub fn parse(arn: &'a str) -> Option<Self> {
        Principal::parse("AWS", arn).ok()?;
        let [_, _, _, _, account, resource] = crate::arn::split(arn, false)?;
        let kind = resource.split('/').next()?;
        matches!(kind, "root" | "user" | "federated-user").then_some(Self {
            arn,
            resource,
            account: Account::parse(account)?,
            canonical_id: None,
            id: None,
        })
    }

    /// Returns the positions of the statements that name the user, starting at 1.
    #[must_use]
    pub fn mentions_in(&self, policy: &Policy) -> Vec<(usize, Mention)> {
        let mention =
            |statement: &Statement| Some((statement.number, self.in_statement(statement)?));
        let mut found: Vec<_> = policy.statements.iter().filter_map(mention).collect();
        found.sort_unstable();
        found
    }

    fn in_statement(&self, statement: &Statement) -> Option<Mention> {
        let principals = statement.principals.as_ref()?;
        let direct = if principals.is_negated {
            Mention::NotPrincipal
        } else {
            Mention::Principal
        };
        let of_account = if self.resource == "root" {
            direct
        } else {
            Mention::Account
        };
        let by_principal = principals
            .patterns
            .iter()
            .filter_map(|principal| match principal {
                Principal::Named(arn) => (**arn == *self.arn).then_some(direct),
                Principal::Account(account) => (*account == self.account).then_some(of_account),
                Principal::Canonical(id) => {
                    (Some(&**id) == self.canonical_id).then_some(of_account)
                }
                Principal::Everyone | Principal::Service(_) | Principal::Provider(_) => None,
            });
        let by_condition = statement
            .conditions
            .iter()
            .filter_map(|one| self.in_condition(one));
        by_principal.chain(by_condition).min()
    }

    fn in_condition(&self, condition: &Condition) -> Option<Mention> {
        // A value with a variable is unresolved without a request, and may match.
        let if_matches = |text: &str, mention| {
            (condition.values.match_text(text, &AnonymousCaller) != Match::No).then_some(mention)
        };
        let is_person = self.resource.starts_with("federated-user/");
        match (&condition.key, self.id) {
            (Key::Plain(Plain::PrincipalArn), _) => if_matches(self.arn, Mention::Condition),
            (Key::Plain(Plain::PrincipalAccount), _) => {
                if_matches(&self.account.to_string(), Mention::Account)
            }
            (Key::Plain(Plain::UserId), Some(id)) => if_matches(id, Mention::Condition),
            (Key::Plain(Plain::UserId), None) => Some(Mention::PossibleCondition),
            (Key::Plain(Plain::UserName) | Key::Claim(..), _) if is_person => {
                Some(Mention::PossibleCondition)
            }
            (Key::Plain(Plain::UserName), _) => {
                if_matches(self.resource.rsplit_once('/')?.1, Mention::Condition)
            }
            (Key::Plain(_) | Key::Tag(..) | Key::Claim(..), _) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::Place;

    const ANNA: &str = "arn:aws:iam::111122223333:user/team/anna";
    const ROOT: &str = "arn:aws:iam::111122223333:root";
    const PERSON: &str = "arn:aws:sts::111122223333:federated-user/ldap/anna";

    fn mention(arn: &str, id: Option<&str>, mut statement: Value) -> Option<Mention> {
        statement["Effect"] = json!("Deny");
        statement["Action"] = json!("s3:GetObject");
        statement["Resource"] = json!("arn:aws:s3:::photos/*");
        let text = json!({ "Version": "2012-10-17", "Statement": statement }).to_string();
        let policy = Policy::parse(&text, Place::Bucket("photos")).unwrap();
        let mut user = SoughtUser::parse(arn).unwrap();
        (user.id, user.canonical_id) = (id, Some("acme"));
        user.mentions_in(&policy).pop().map(|(_, mention)| mention)
    }

    #[test]
    fn principals_name_a_user_or_its_account() {
        for (arn, element, principal, expected) in [
            (
                ANNA,
                "Principal",
                json!({ "AWS": [ROOT, ANNA] }),
                Some(Mention::Principal),
            ),
            (
                ANNA,
                "NotPrincipal",
                json!({ "AWS": ANNA }),
                Some(Mention::NotPrincipal),
            ),
            (
                ANNA,
                "Principal",
                json!({ "AWS": "111122223333" }),
                Some(Mention::Account),
            ),
            (
                ANNA,
                "Principal",
                json!({ "CanonicalUser": "acme" }),
                Some(Mention::Account),
            ),
            (
                ANNA,
                "Principal",
                json!({ "AWS": format!("{ANNA}bel") }),
                None,
            ),
            (ANNA, "Principal", json!({ "AWS": "999922223333" }), None),
            (ANNA, "Principal", json!("*"), None),
            (
                ROOT,
                "Principal",
                json!({ "AWS": ROOT }),
                Some(Mention::Principal),
            ),
            (ROOT, "Principal", json!({ "AWS": ANNA }), None),
            (
                PERSON,
                "Principal",
                json!({ "AWS": PERSON }),
                Some(Mention::Principal),
            ),
        ] {
            let statement = json!({ element: principal });
            assert_eq!(mention(arn, None, statement), expected, "{arn} {principal}");
        }
    }

    #[test]
    fn conditions_name_a_user_or_may_do_so() {
        let (certain, possible) = (Some(Mention::Condition), Some(Mention::PossibleCondition));
        for (arn, id, operator, key, value, expected) in [
            (
                ANNA,
                None,
                "ArnLike",
                "aws:PrincipalArn",
                "arn:aws:iam::*:user/team/*",
                certain,
            ),
            (
                ANNA,
                None,
                "ArnLike",
                "aws:PrincipalArn",
                "arn:aws:iam::*:role/*",
                None,
            ),
            (
                ANNA,
                None,
                "StringNotEquals",
                "aws:username",
                "anna",
                certain,
            ),
            (ANNA, None, "StringEquals", "aws:username", "bert", None),
            (
                ANNA,
                Some("AIDA1"),
                "StringEquals",
                "aws:userid",
                "AIDA1",
                certain,
            ),
            (
                ANNA,
                Some("AIDA1"),
                "StringEquals",
                "aws:userid",
                "AIDA2",
                None,
            ),
            (ANNA, None, "StringEquals", "aws:userid", "AIDA2", possible),
            (
                ANNA,
                None,
                "StringEquals",
                "aws:PrincipalAccount",
                "111122223333",
                Some(Mention::Account),
            ),
            (ANNA, None, "StringEquals", "ldap:username", "anna", None),
            (
                PERSON,
                None,
                "StringEquals",
                "ldap:username",
                "anna",
                possible,
            ),
        ] {
            let statement = json!({ "Principal": "*", "Condition": { operator: { key: value } } });
            assert_eq!(mention(arn, id, statement), expected, "{arn} {key} {value}");
        }
    }

    #[test]
    fn only_users_are_sought() {
        for text in [
            "anna",
            "*",
            "111122223333",
            "arn:aws:iam::111122223333:role/backup",
        ] {
            assert!(SoughtUser::parse(text).is_none(), "{text}");
        }
    }
}
