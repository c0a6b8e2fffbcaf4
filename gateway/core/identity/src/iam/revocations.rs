//! Revokes what an identity provider or the directory has said about a person until now.
//!
//! Sessions are not stored, and an open session can create a new personal key. So the record of the root user lists the
//! revoked subjects with a time. An administrator may know only the login name, so a name counts like a subject: a namesake
//! who must sign in again is the lesser harm. Sites merge the list item by item, and therefore keep the revocations of all sites.

use cairn_boxed::boxed;

use super::directory::{Directory, Kept as _};
use super::documents::{ROOT_ID, UserDocument};
use super::error::{IamCode, IamError};
use super::personal_keys::PERSONAL_KEY_DAYS_MAX;
use super::request::{Account, Request, Target};
use crate::caller::Origin;
use crate::ldap::Dn;
use crate::person::{Person, digest};
use crate::users::ROOT;
use crate::{Identities, trail};

const DAY_MS: u64 = 86_400_000;
/// A revocation outlasts every key that a session can have created at a site that was cut off.
const KEPT_MS: u64 = (PERSONAL_KEY_DAYS_MAX + 1) * DAY_MS;
/// A token is accepted with a time of issue up to a minute ahead, so a revocation also covers that minute.
const CLOCKS_DIFFER_MS: u64 = 60_000;
/// The maximum number of revocations. The lists of several sites must fit into one record.
const COUNT_MAX: usize = 500;
/// The claims with the names under which a person signs in.
const NAME_CLAIMS: [&str; 3] = ["preferred_username", "email", "upn"];
/// The maximum length of a subject in bytes.
const SUBJECT_LEN_MAX: usize = 1_024;

/// Returns the digest of the subject and the time in an item of the list.
fn parse(item: &str) -> Option<(&str, u64)> {
    let (subject, time) = item.split_once(':')?;
    Some((subject, time.parse().ok()?))
}

/// Returns the digest of a subject. All spellings of a distinguished name have the same digest.
fn digest_of(subject: &str) -> String {
    match Dn::parse(subject) {
        Some(dn) => digest(&[dn.as_str()]),
        None => digest(&[subject]),
    }
}

/// Returns the digests of the subject and of the names of a person.
fn digests_of(person: &Person) -> Vec<String> {
    let claims = person.claims.iter();
    let claims = claims.filter(|claim| NAME_CLAIMS.contains(&claim.name.as_str()));
    let names = claims.map(|claim| &claim.value).chain([&person.name]);
    let names = names.map(|name| digest_of(&name.to_lowercase()));
    names.chain([digest_of(&person.subject)]).collect()
}

impl Directory {
    /// Returns whether a person was revoked at the time of its confirmation or later.
    pub(crate) fn is_revoked(&self, person: &Person) -> bool {
        let root = UserDocument::all(self).get(ROOT_ID);
        let items = root.iter().flat_map(|root| &root.revoked_subjects);
        let mut later = items
            .filter_map(|item| parse(item))
            .filter(|(_, revoked_ms)| *revoked_ms >= person.confirmed_ms)
            .peekable();
        later.peek().is_some() && {
            let own = digests_of(person);
            later.any(|(revoked, _)| own.iter().any(|one| one == revoked))
        }
    }

    fn revoke_subject(&mut self, subject: &str, now_ms: u64) -> Result<(), IamError> {
        let items = &mut self.edit_root().revoked_subjects;
        let age = |item: &str| parse(item).map_or(0, |(_, time)| now_ms.saturating_sub(time));
        items.retain(|item| age(item) < KEPT_MS);
        if items.len() >= COUNT_MAX {
            // No session lasts for a day, and the keys were deleted with the revocation.
            items.retain(|item| age(item) < DAY_MS);
        }
        if items.len() >= COUNT_MAX {
            let message = format!(
                "At most {COUNT_MAX} people can be revoked in a day. `cairn admin provider unmap` ends the sessions of all people of a provider."
            );
            return Err(IamError::new(IamCode::LimitExceeded, message));
        }
        // Letter case matters in a subject, but not in a name.
        for spelling in [subject, &subject.to_lowercase()] {
            let item = format!("{}:{now_ms}", digest_of(spelling));
            if !items.contains(&item) {
                items.push(item);
            }
        }
        Ok(())
    }
}

impl Identities {
    /// Ends the sessions of the persons with this subject or name, and suspends their keys. A sign-in works again after a minute.
    ///
    /// # Errors
    /// `AccessDenied`, `ValidationError`, `LimitExceeded`, and `ServiceUnavailable`.
    #[boxed]
    pub async fn revoke_subject(&self, origin: &Origin, subject: &str) -> Result<(), IamError> {
        if !(1..=SUBJECT_LEN_MAX).contains(&subject.len()) {
            let message = format!("A subject has 1 to {SUBJECT_LEN_MAX} bytes.");
            return Err(IamError::invalid(message));
        }
        trail::target("person", subject);
        let until_ms = self.clock.wall() + CLOCKS_DIFFER_MS;
        let request = Request::plain("iam:DeleteAccessKey", Target::Account);
        let revoked = self.administer(origin, Account::Named(ROOT), &request, |all| {
            all.revoke_subject(subject, until_ms)
        });
        revoked.await
    }
}

#[cfg(test)]
mod tests {
    use cairn_sites::parts::{self, USER};

    use super::*;
    use crate::person::Claim;

    fn person(subject: &str, confirmed_ms: u64) -> Person {
        Person {
            subject: subject.to_owned(),
            confirmed_ms,
            ..Person::default()
        }
    }

    #[test]
    fn a_revocation_finds_a_person_by_any_login_name() {
        let anna = Person {
            name: "Anna".to_owned(),
            claims: vec![
                Claim::new("email", "anna@example.com"),
                Claim::new("aud", "cairn"),
            ],
            ..person("Id-1", 0)
        };
        for (typed, is_revoked) in [
            ("Id-1", true),
            ("anna", true),
            ("ANNA", true),
            ("Anna@example.com", true),
            ("id-1", false),
            ("cairn", false),
        ] {
            let mut all = Directory::default();
            all.revoke_subject(typed, 100).unwrap();
            assert_eq!(all.is_revoked(&anna), is_revoked, "{typed}");
        }
    }

    #[test]
    fn a_revocation_covers_earlier_sign_ins_in_every_spelling() {
        let mut all = Directory::default();
        all.revoke_subject("UID=Anna, dc=example", 100).unwrap();
        assert!(all.is_revoked(&person("uid=anna,dc=example", 100)));
        assert!(!all.is_revoked(&person("uid=anna,dc=example", 101)));
        assert!(!all.is_revoked(&person("uid=bert,dc=example", 0)));
    }

    #[test]
    fn a_full_list_forgets_only_revocations_without_open_sessions() {
        let mut all = Directory::default();
        for number in 0..COUNT_MAX {
            all.revoke_subject(&number.to_string(), 0).unwrap();
        }
        all.revoke_subject("more", DAY_MS - 1).unwrap_err();
        assert!(all.is_revoked(&person("0", 0)));
        all.revoke_subject("more", DAY_MS).unwrap();
        assert!(all.is_revoked(&person("more", 0)));
    }

    #[test]
    fn revocations_at_two_sites_are_different_parts() {
        let mut merged = parts::PartValues::new();
        for subject in ["anna", "bert"] {
            let mut all = Directory::default();
            all.revoke_subject(subject, 100).unwrap();
            let document = serde_json::to_vec(all.edit_root()).unwrap();
            merged.extend(parts::split(USER, &document));
        }
        let mut all = Directory::default();
        *all.edit_root() = serde_json::from_slice(&parts::join(&merged)).unwrap();
        assert!(all.is_revoked(&person("anna", 0)) && all.is_revoked(&person("bert", 0)));
    }
}
