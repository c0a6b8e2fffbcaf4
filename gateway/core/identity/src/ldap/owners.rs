//! Checks that the owners of personal keys and sessions are still in the directory, and updates their groups.
//!
//! A directory gives the same response for an entry that was deleted and for an entry that a wrong search base, filter or
//! lookup account hides. So an absence counts only with evidence that the entry could have been found:
//!
//! - it is below a search base, and
//! - the directory shows other entries beside it, or it is the only entry in doubt and this process has found it before.
//!
//! Nothing is deleted. The keys of a person who has left lose their mappings, and get them back when the person returns.

use std::collections::{BTreeMap, BTreeSet};

use cairn_boxed::boxed;
use cairn_world::{TaskBoard, lock};

use super::server::{AccountStatus, EntryKind, LdapConnection, LdapFailure};
use super::{Dn, Ldap, Member};
use crate::iam::{Directory, DnMapping, IamError, Kept as _};
use crate::person::{DIRECTORY, Person};
use crate::users::ROOT;
use crate::{Identities, tuning};

/// What the directory says about an owner.
struct Finding {
    owner: Owner,
    asked_ms: u64,
    /// `None` if the user was not found, or is disabled.
    member: Option<Member>,
    /// The user or the groups whose absence lacks evidence.
    doubts: Vec<(EntryKind, Dn)>,
}

impl Finding {
    /// Fails if the directory hides whether the user is disabled.
    fn check_status(&self) -> Result<(), String> {
        match &self.member {
            Some(Member { user, .. }) if user.status == AccountStatus::Unknown => Err(format!(
                "the lookup account cannot read userAccountControl of {}. Allow it to read that attribute and accountExpires",
                user.dn
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Returns the owner as its keys shall have it, or `None` if the user is in doubt.
    fn person(&self, all: &Directory) -> Option<Person> {
        let has_suspension =
            is_suspended(&self.owner.person) || self.owner.of_keys.iter().any(is_suspended);
        match self.member.clone() {
            Some(member) if member.user.status == AccountStatus::Unknown && has_suspension => None,
            Some(mut member) => {
                let kept = self.doubts.iter().map(|(_, group)| group.clone());
                member.groups.extend(kept);
                Some(member.person(all))
            }
            None => self.doubts.is_empty().then(|| Person {
                groups: Vec::new(),
                confirmed_ms: self.asked_ms,
                ..self.owner.person.clone()
            }),
        }
    }
}

fn is_suspended(person: &Person) -> bool {
    person.groups.is_empty()
}

/// A person with keys or sessions.
#[derive(Clone)]
struct Owner {
    /// The newest description.
    person: Person,
    /// The descriptions in the keys. They differ after an older session has created a key.
    of_keys: Vec<Person>,
}

fn owners(all: &Directory, of_sessions: Vec<Person>, now_ms: u64) -> BTreeMap<Dn, Owner> {
    let mut keys = all.personal_keys();
    keys.retain(|key| key.person.source == DIRECTORY && key.end_ms > now_ms);
    let of_keys = keys
        .into_iter()
        .map(|key| (key.person.clone(), Some(key.person)));
    let mut owners = BTreeMap::new();
    for (person, of_key) in of_keys.chain(of_sessions.into_iter().map(|one| (one, None))) {
        let Some(dn) = Dn::parse(&person.subject) else {
            continue;
        };
        let owner = owners.entry(dn).or_insert_with(|| Owner {
            person: person.clone(),
            of_keys: Vec::new(),
        });
        owner.of_keys.extend(of_key);
        if person.confirmed_ms > owner.person.confirmed_ms {
            owner.person = person;
        }
    }
    owners
}

/// Returns the groups with policies that an owner had and the directory no longer names.
fn lost_groups(all: &Directory, owner: &Person, member: &Member) -> Vec<Dn> {
    let mappings = owner.groups.iter();
    let mappings = mappings.filter_map(|id| DnMapping::all(all).get(id));
    let with_policies = mappings.filter(|mapping| !mapping.policies.attached.is_empty());
    with_policies
        .filter_map(|mapping| mapping.entry())
        .filter(|(kind, dn)| *kind == EntryKind::Group && !member.groups.contains(dn))
        .map(|(_, dn)| dn)
        .collect()
}

fn describe_doubt(kind: EntryKind, dn: &Dn) -> String {
    let (options, remedy) = match kind {
        EntryKind::User => (
            "--ldap-user-base, --ldap-user-filter",
            "delete the user's keys",
        ),
        EntryKind::Group => ("--ldap-group-base", "detach the group's policies"),
    };
    format!(
        "the searches find neither {dn} nor entries beside it. Check {options} and --ldap-bind-dn. If the entry is gone, {remedy}"
    )
}

impl Ldap {
    /// Returns whether the directory shows entries where this entry would be.
    async fn could_find(
        &self,
        connection: &mut dyn LdapConnection,
        kind: EntryKind,
        dn: &Dn,
    ) -> Result<bool, LdapFailure> {
        match dn.parent() {
            Some(parent) if self.server.covers(kind, dn) => {
                connection.shows_any(kind, &parent).await
            }
            _ => Ok(false),
        }
    }

    async fn examine(
        &self,
        connection: &mut dyn LdapConnection,
        all: &Directory,
        dn: &Dn,
        owner: &Owner,
    ) -> Result<Finding, LdapFailure> {
        let mut finding = Finding {
            owner: owner.clone(),
            asked_ms: self.clock.wall(),
            member: None,
            doubts: Vec::new(),
        };
        let (mut user, mut has_moved) = (None, false);
        if self.server.covers(EntryKind::User, dn) {
            let named = connection.users_named(&owner.person.name).await?;
            has_moved = !named.is_empty();
            user = named.into_iter().find(|user| user.dn == *dn);
            if user.is_none() {
                // The login name can change while the DN stays.
                user = connection.user_at(dn).await?;
                user = user.filter(|user| !user.name.is_empty());
            }
        }
        match user {
            Some(user) if user.status == AccountStatus::Disabled => {}
            Some(user) => {
                let member = self.member(connection, user, finding.asked_ms).await?;
                for group in lost_groups(all, &owner.person, &member) {
                    if !self
                        .could_find(connection, EntryKind::Group, &group)
                        .await?
                    {
                        finding.doubts.push((EntryKind::Group, group));
                    }
                }
                finding.member = Some(member);
            }
            None if has_moved || is_suspended(&owner.person) => {}
            None if self.could_find(connection, EntryKind::User, dn).await? => {}
            None => finding.doubts.push((EntryKind::User, dn.clone())),
        }
        Ok(finding)
    }

    /// Fails if a sign-in would take a group from the keys of a user without evidence.
    pub(super) async fn confirm_lost_groups(
        &self,
        all: &Directory,
        member: &Member,
    ) -> Result<(), LdapFailure> {
        let mut lost = BTreeSet::new();
        for key in all.personal_keys() {
            let is_own =
                key.person.source == DIRECTORY && key.person.subject == member.user.dn.as_str();
            if is_own && key.end_ms > member.confirmed_ms {
                lost.extend(lost_groups(all, &key.person, member));
            }
        }
        if lost.is_empty() {
            return Ok(());
        }
        let (_slot, mut connection) = self.open().await?;
        for group in lost {
            let asking = self.could_find(connection.as_mut(), EntryKind::Group, &group);
            if !self.within(tuning::LDAP_SEARCH_TIMEOUT, asking).await? {
                return Err(LdapFailure {
                    summary: "does not show the groups of this user",
                    detail: describe_doubt(EntryKind::Group, &group),
                });
            }
        }
        Ok(())
    }

    /// Returns whether an entry that was the last one of its branch is gone.
    async fn was_the_last(&self, dn: &Dn) -> Result<bool, LdapFailure> {
        let was_seen = lock(&self.seen).contains(dn);
        let Some(parent) = dn.parent().filter(|_| was_seen) else {
            return Ok(false);
        };
        let (_slot, mut connection) = self.open().await?;
        let found = self.within(tuning::LDAP_SEARCH_TIMEOUT, connection.entry(&parent));
        Ok(found.await?.is_some())
    }
}

impl Identities {
    /// Checks the owners of personal keys regularly, for as long as the future is polled.
    #[boxed]
    pub async fn keep_ldap_owners(&self, tasks: &TaskBoard) {
        let Some(ldap) = self.ldap() else {
            return;
        };
        let task = tasks.task("ldap-key-owners");
        let mut pause = tuning::LDAP_FIRST_CHECK;
        loop {
            let early = pause.min(tuning::LDAP_CHECK_AGAIN);
            self.clock.sleep(early).await;
            // A sign-in may have failed since the last check, and the fault must not outlast its cause for long.
            if !ldap.health.is_unreachable() && pause > early {
                self.clock.sleep(pause.saturating_sub(early)).await;
            }
            task.begin();
            let checked = self.check_ldap_owners().await;
            task.end_with(&checked);
            pause = match checked {
                Ok(()) => tuning::LDAP_CHECK_EVERY,
                Err(why) => {
                    tracing::warn!(
                        why,
                        "not all owners of LDAP access keys could be checked; their keys stay as they are"
                    );
                    tuning::LDAP_CHECK_AGAIN
                }
            };
        }
    }

    /// Checks the owners of personal keys once. It writes nothing if nothing has changed.
    ///
    /// # Errors
    /// Why some owners could not be checked. The others were checked nevertheless.
    #[boxed]
    pub async fn check_ldap_owners(&self) -> Result<(), String> {
        let Some(ldap) = self.ldap() else {
            return Ok(());
        };
        let all = self.root_directory().await;
        let all = all.map_err(|error| error.to_string())?;
        let outcome = self.check_owners_in(ldap, &all).await;
        ldap.health.note_check(outcome.as_ref().err());
        outcome
    }

    async fn check_owners_in(&self, ldap: &Ldap, all: &Directory) -> Result<(), String> {
        // The connection is opened even if there are no owners, so that the status shows a directory that is offline.
        let mut kept = Some(ldap.open().await.map_err(|failure| failure.to_string())?);
        let (mut outcome, mut doubtful) = (Ok(()), Vec::new());
        let of_sessions = lock(&ldap.sessions).current(self.clock.monotonic());
        for (dn, owner) in owners(all, of_sessions, self.clock.wall()) {
            let (slot, mut connection) = match kept.take() {
                Some(open) => open,
                None => ldap.open().await.map_err(|failure| failure.to_string())?,
            };
            let examining = ldap.examine(connection.as_mut(), all, &dn, &owner);
            let examined = ldap.within(tuning::LDAP_SEARCH_TIMEOUT, examining).await;
            match examined {
                Ok(finding) => {
                    kept = Some((slot, connection));
                    outcome = outcome
                        .and(self.apply_finding(ldap, &finding).await)
                        .and(finding.check_status());
                    if !finding.doubts.is_empty() {
                        doubtful.push(finding);
                    }
                }
                Err(failure) => outcome = outcome.and(Err(failure.to_string())),
            }
        }
        drop(kept);
        outcome.and(self.settle_doubts(ldap, doubtful).await)
    }

    async fn settle_doubts(&self, ldap: &Ldap, findings: Vec<Finding>) -> Result<(), String> {
        let mut doubts = BTreeSet::new();
        for finding in &findings {
            doubts.extend(finding.doubts.iter().cloned());
        }
        let count = doubts.len();
        let Some((kind, dn)) = doubts.pop_first() else {
            return Ok(());
        };
        let failed = |failure: LdapFailure| failure.to_string();
        if count == 1 && ldap.was_the_last(&dn).await.map_err(failed)? {
            for mut finding in findings {
                finding.doubts.clear();
                self.apply_finding(ldap, &finding).await?;
            }
            return Ok(());
        }
        let first = describe_doubt(kind, &dn);
        Err(format!(
            "entries in doubt in the LDAP directory: {count}; {first}"
        ))
    }

    async fn apply_finding(&self, ldap: &Ldap, finding: &Finding) -> Result<(), String> {
        // A mapping may have been added since the check began.
        let known = self.account(ROOT).await;
        let known = known.map_err(|error| error.to_string())?;
        let Some(all) = known.as_ref().map(|known| &known.directory) else {
            return Ok(());
        };
        let Some(person) = finding.person(all) else {
            return Ok(());
        };
        lock(&ldap.sessions).update(&person);
        let of_keys = &finding.owner.of_keys;
        if !of_keys.iter().all(|known| known.says_the_same(&person)) {
            let updated = self.update_personal_keys(&person).await;
            updated.map_err(|error| match error {
                IamError::Refused(_, why) => why,
                IamError::Other(error) => error.to_string(),
            })?;
        }
        let user = person.subject.as_str();
        let members = finding.member.iter();
        for group in members.flat_map(|member| lost_groups(all, &finding.owner.person, member)) {
            if finding.doubts.iter().all(|(_, kept)| *kept != group) {
                tracing::warn!(
                    user,
                    group = group.as_str(),
                    "the keys and sessions of an LDAP user have lost the policies of a group. If the user is still a member, check --ldap-group-filter"
                );
            }
        }
        match (is_suspended(&finding.owner.person), is_suspended(&person)) {
            (false, true) => tracing::warn!(
                user,
                "suspended the keys and sessions of a user that the LDAP directory has removed or disabled"
            ),
            (true, false) => tracing::info!(
                user,
                "resumed the keys and sessions of a user that the LDAP directory lists again"
            ),
            (false, false) | (true, true) => {}
        }
        Ok(())
    }
}
