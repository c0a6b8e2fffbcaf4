//! The `Principal` and `NotPrincipal` elements.

use crate::account::Account;
use crate::arn;
use crate::caller::{Caller, Identity};
use crate::fault::quoted;

/// One principal of the element.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Principal {
    Everyone,
    Account(Account),
    /// The ARN of a user, role, role session or federated user.
    Named(Box<str>),
    /// The canonical ID of an account.
    Canonical(Box<str>),
    Service(Box<str>),
    Provider(Box<str>),
}

/// How directly a policy names a caller. It decides which other policies limit the permission.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reach {
    Nobody,
    /// The account, which leaves the decision to its own policies.
    Account,
    /// The role of a session, or the user that started it. The policies of the session apply.
    Origin,
    /// The caller itself, or everyone.
    Caller,
}

impl Principal {
    /// Parses a principal of a kind: `AWS`, `CanonicalUser`, `Service` or `Federated`.
    ///
    /// # Errors
    /// The end of a sentence that begins with the position of the text.
    pub(crate) fn parse(kind: &str, text: &str) -> Result<Self, String> {
        if text.is_empty() || text.contains(char::is_whitespace) {
            return Err(format!("must name a principal, not {}", quoted(text)));
        }
        if kind == "AWS" && text == "*" {
            return Ok(Self::Everyone);
        }
        if text.contains(['*', '?']) {
            return Err(format!(
                "must name one principal without wildcards, not {}",
                quoted(text)
            ));
        }
        match kind {
            "AWS" => named(text),
            "CanonicalUser" => Ok(Self::Canonical(text.into())),
            "Service" => Ok(Self::Service(text.into())),
            "Federated" => Ok(Self::Provider(text.into())),
            _ => Err("must be AWS, CanonicalUser, Service or Federated".to_owned()),
        }
    }

    /// How directly this principal names a caller.
    pub(crate) fn reach(&self, caller: &Caller<'_>) -> Reach {
        let reach = |is_named: bool, reach| if is_named { reach } else { Reach::Nobody };
        match (self, caller) {
            (Self::Everyone, _) => Reach::Caller,
            (Self::Service(service), Caller::Service(name)) => {
                reach(**service == **name, Reach::Caller)
            }
            (Self::Provider(arn), Caller::WebIdentity(name)) => {
                reach(**arn == **name, Reach::Caller)
            }
            (Self::Account(account), Caller::Member(member)) => {
                reach(*account == member.account, of_account(&member.identity))
            }
            (Self::Canonical(id), Caller::Member(member)) => {
                reach(**id == *member.canonical_id, of_account(&member.identity))
            }
            (Self::Named(arn), Caller::Member(member)) => match member.identity {
                Identity::Root => Reach::Nobody,
                Identity::User(user) => reach(**arn == *user, Reach::Caller),
                Identity::RoleSession { role, session } => reach(**arn == *session, Reach::Caller)
                    .max(reach(**arn == *role, Reach::Origin)),
                Identity::FederatedUser { user, session } => {
                    reach(**arn == *session, Reach::Caller).max(reach(
                        user.is_some_and(|user| **arn == *user),
                        Reach::Origin,
                    ))
                }
            },
            _ => Reach::Nobody,
        }
    }
}

fn of_account(identity: &Identity<'_>) -> Reach {
    match identity {
        Identity::Root => Reach::Caller,
        _ => Reach::Account,
    }
}

/// Parses an account number or the ARN of an identity.
fn named(text: &str) -> Result<Principal, String> {
    if let Some(account) = Account::parse(text) {
        return Ok(Principal::Account(account));
    }
    let wrong = || {
        let text = quoted(text);
        format!("must be *, an account number with 12 digits or the ARN of an identity, not {text}")
    };
    let [start, partition, service, region, account, name] =
        arn::split(text, false).ok_or_else(wrong)?;
    let account = Account::parse(account).ok_or_else(wrong)?;
    if (start, partition, region) != ("arn", "aws", "") {
        return Err(wrong());
    }
    let (kind, rest) = name.split_once('/').unwrap_or((name, ""));
    match (service, kind) {
        ("iam", "root") if name == "root" => Ok(Principal::Account(account)),
        ("iam", "user" | "role") | ("sts", "federated-user") if !rest.is_empty() => {
            Ok(Principal::Named(text.into()))
        }
        ("sts", "assumed-role") if rest.split('/').filter(|part| !part.is_empty()).count() == 2 => {
            Ok(Principal::Named(text.into()))
        }
        _ => Err(wrong()),
    }
}

/// Whether `NotPrincipal` exempts a caller. As AWS recommends to write it, the element must name
/// the caller and everything that it belongs to: a session, its role and the account.
pub(crate) fn exempt(principals: &[Principal], caller: &Caller<'_>) -> bool {
    let reaches = |wanted| {
        principals
            .iter()
            .any(|principal| principal.reach(caller) == wanted)
    };
    match caller {
        Caller::Member(member) => {
            let has_account = reaches(of_account(&member.identity));
            let has_origin = match member.identity {
                Identity::RoleSession { .. } | Identity::FederatedUser { user: Some(_), .. } => {
                    reaches(Reach::Origin)
                }
                _ => true,
            };
            has_account && has_origin && reaches(Reach::Caller)
        }
        _ => reaches(Reach::Caller),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::caller::Member;

    #[test]
    fn principals_are_numbers_and_arns_of_identities() {
        let account = Account::parse("111122223333").unwrap();
        for text in ["111122223333", "arn:aws:iam::111122223333:root"] {
            assert_eq!(
                Principal::parse("AWS", text),
                Ok(Principal::Account(account))
            );
        }
        for text in [
            "arn:aws:iam::111122223333:user/team/ann",
            "arn:aws:iam::111122223333:role/backup",
            "arn:aws:sts::111122223333:assumed-role/backup/nightly",
            "arn:aws:sts::111122223333:federated-user/ann",
        ] {
            assert_eq!(
                Principal::parse("AWS", text),
                Ok(Principal::Named(text.into()))
            );
        }
        for text in [
            "",
            "ann",
            "1111",
            "arn:aws:iam::111122223333:user/*",
            "arn:aws:iam::111122223333:user/",
            "arn:aws:iam::111122223333:group/staff",
            "arn:aws:iam:::user/ann",
            "arn:aws:sts::111122223333:assumed-role/backup",
            "arn:aws:sts::111122223333:assumed-role/backup/",
            "arn:aws:s3:::photos",
            "arn:other:iam::111122223333:root",
        ] {
            assert!(Principal::parse("AWS", text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_federated_user_is_reached_by_its_session_and_by_the_user_that_started_it() {
        const USER: &str = "arn:aws:iam::111122223333:user/ann";
        const SESSION: &str = "arn:aws:sts::111122223333:federated-user/guest";
        let federated = |user| Identity::FederatedUser {
            user,
            session: SESSION,
        };
        for (named, identity, expected) in [
            (SESSION, federated(Some(USER)), Reach::Caller),
            (USER, federated(Some(USER)), Reach::Origin),
            (USER, federated(None), Reach::Nobody),
            (
                "arn:aws:iam::111122223333:user/bob",
                federated(Some(USER)),
                Reach::Nobody,
            ),
            (USER, Identity::Root, Reach::Nobody),
        ] {
            let caller = Caller::Member(Member {
                account: Account::parse("111122223333").unwrap(),
                canonical_id: "ann",
                identity,
            });
            let principal = Principal::parse("AWS", named).unwrap();
            assert_eq!(principal.reach(&caller), expected, "{named} {identity:?}");
        }
    }
}
