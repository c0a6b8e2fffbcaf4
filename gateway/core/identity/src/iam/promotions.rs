//! Makes a *promotion* wait for the other sites.
//!
//! Each site [protects](super::administrators) the administrators that it knows. A site that has not heard of a promotion lets
//! any user with IAM permissions create a key for the promoted user, or join the promoted group, and the merge adds both changes
//! up. So a promotion is stored only when this site has all changes that the other sites made before the request, and those
//! sites receive the changes of this one.

use std::collections::{BTreeMap, BTreeSet};

use cairn_boxed::boxed;
use cairn_data::documents::peer_document;
use cairn_data::error;
use cairn_model::format_version::LEVEL_OF_ROUNDS;
use cairn_objects::{Code, S3Error};
use cairn_policy::{Place, Policy};
use cairn_wire::metadata::{GetRound, GetSites, ListQueues, QueueName};
use serde::Deserialize;

use super::administrators::grants;
use super::directory::{Directory, Kept};
use super::dn_mappings::DnMapping;
use super::documents::{
    GroupDocument, Holder, ManagedPolicy, ProviderDocument, Record, RoleDocument, UserDocument,
};
use crate::users::ROOT;
use crate::{Identities, tuning};

/// One way in which a record leads to operator actions.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Grant {
    noun: &'static str,
    id: String,
    /// The policy or the group that gives the actions. Policies and providers have none.
    source: String,
}

/// The grants of the root account, with the names of their records. Denials are no part of them, so a restriction never waits.
#[derive(Debug, Default)]
pub(super) struct Grants(BTreeMap<Grant, String>);

impl Grants {
    /// `granting` has the managed policies that allow an operator action, as other records refer to them.
    pub(super) fn of(directory: &Directory, granting: &BTreeSet<String>) -> Self {
        let mut all = Self::default();
        for policy in ManagedPolicy::all(directory).values() {
            if granting.contains(&policy.id) {
                all.add(policy.as_ref(), "");
            }
        }
        all.add_holders::<UserDocument>(directory, granting);
        all.add_holders::<DnMapping>(directory, granting);
        let groups = all.add_holders::<GroupDocument>(directory, granting);
        let groups: BTreeSet<&String> = groups.into_iter().map(|group| &group.id).collect();
        for user in UserDocument::all(directory).values() {
            for group in user.groups.iter().filter(|id| groups.contains(id)) {
                all.add(user.as_ref(), group);
            }
        }
        // Another site can have registered a provider that this site lacks.
        for role in all.add_holders::<RoleDocument>(directory, granting) {
            let trust = Policy::parse(&role.trust, Place::Trust);
            for grantee in trust.iter().flat_map(Policy::grantees) {
                match grantee.split_once(":oidc-provider/") {
                    Some((_, address)) => all.add_provider(address),
                    None if grantee == "*" => all.add(role, "*"),
                    None => {}
                }
            }
        }
        for provider in ProviderDocument::all(directory).values() {
            if provider.maps_claims {
                all.add_provider(&provider.address);
            }
        }
        all
    }

    fn add<T: Record>(&mut self, record: &T, source: &str) {
        let grant = Grant {
            noun: T::NOUN,
            id: record.id().to_owned(),
            source: source.to_owned(),
        };
        self.0.insert(grant, record.name().to_owned());
    }

    fn add_provider(&mut self, address: &str) {
        let provider = ProviderDocument {
            address: address.to_owned(),
            ..ProviderDocument::default()
        };
        self.add(&provider, "");
    }

    /// Adds the records of a kind that have a policy with operator actions, and returns them.
    fn add_holders<'d, T: Kept + Holder>(
        &mut self,
        directory: &'d Directory,
        granting: &BTreeSet<String>,
    ) -> Vec<&'d T> {
        let mut holders = Vec::new();
        for holder in T::all(directory).values() {
            let holder: &T = holder;
            let policies = holder.policies();
            let attached = policies.attached.iter().filter(|id| granting.contains(*id));
            let inline = policies.named().filter(|(_, text)| grants(text));
            let sources: Vec<&String> = attached.chain(inline.map(|(name, _)| name)).collect();
            if !sources.is_empty() {
                holders.push(holder);
            }
            for source in sources {
                self.add(holder, source);
            }
        }
        holders
    }

    /// Describes the first record that has a further grant, and that another site can have changed. `known` has the records
    /// with the grants `before`.
    pub(super) fn first_promoted(&self, before: &Self, known: &Directory) -> Option<String> {
        let may_be_elsewhere = |Grant { noun, id, .. }: &Grant| {
            // The IDs of these follow from their names, so two sites can create the same record.
            [ProviderDocument::NOUN, DnMapping::NOUN].contains(noun)
                || UserDocument::all(known).contains_key(id)
                || GroupDocument::all(known).contains_key(id)
                || RoleDocument::all(known).contains_key(id)
                || ManagedPolicy::all(known).contains_key(id)
        };
        let mut all = self.0.iter();
        let (grant, name) =
            all.find(|(grant, _)| !before.0.contains_key(*grant) && may_be_elsewhere(grant))?;
        Some(format!("{} {name}", grant.noun))
    }
}

/// The state of the exchange with a peer, which the gateway that pulls stores every few seconds.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct PeerState {
    /// All rows that the peer had at this time are merged, or wait in a queue. The slower of both clocks counts.
    received_ms: u64,
    /// How far the clock of the peer is ahead.
    clock_offset_ms: i64,
    /// Whether the peer has said that the changes of this site do not arrive.
    is_unheard: bool,
}

impl PeerState {
    /// Converts a time of the exchange to the clock of this site.
    fn own_time(&self, time_ms: u64) -> u64 {
        time_ms.saturating_add(self.clock_offset_ms.min(0).unsigned_abs())
    }
}

/// Why a promotion must wait for a peer.
#[derive(Clone, Copy, Debug)]
enum Obstacle {
    /// The latest changes of the peer have not arrived.
    NotReceived,
    /// Changes of the root account have arrived, and wait for the deletions before them.
    Queued,
    /// The peer does not get the changes of this site.
    Unheard,
}

impl Obstacle {
    fn refusal(self, site: &str, promoted: &str) -> S3Error {
        let fact = match self {
            Self::NotReceived => format!("this site lacks the latest changes of the site {site}"),
            Self::Queued => format!(
                "changes of users and policies from the site {site} still wait for earlier deletions of objects"
            ),
            Self::Unheard => format!("the site {site} does not receive the changes of this site"),
        };
        let message = format!(
            "Nothing was changed, because {fact}. The change can give operator actions through the {promoted}, and so to \
             keys, members or clients that are added there unseen. Try again when `cairn site list` at both sites shows no \
             problem and no missing changes. If {site} is lost permanently, run `cairn site remove {site}`."
        );
        S3Error::because(Code::ServiceUnavailable, message)
    }
}

impl Identities {
    /// Waits until a promotion is safe as far as other sites are concerned. `promoted` describes its record.
    #[boxed]
    pub(super) async fn await_sites(&self, promoted: &str) -> Result<(), S3Error> {
        let (asked_ms, asked_at) = (self.clock.wall(), self.clock.monotonic());
        let sites = self.metadata.sites(GetSites {}).await;
        let sites = sites.map_err(error::of_query)?;
        let Some(own) = sites.progress.as_ref().map(|progress| progress.member) else {
            return Ok(());
        };
        let mut peers = Vec::new();
        for site in &sites.members {
            if !site.removed && site.member != own {
                // The stored time must advance too, because a clock that was ahead may have set it.
                let state = self.peer_state(site.member).await?;
                let stored_ms = state.own_time(state.received_ms);
                peers.push((site, asked_ms.max(stored_ms.saturating_add(1))));
            }
        }
        for (site, wanted_ms) in peers {
            loop {
                // A stall of this gateway must not use up the time without a further look.
                let is_last = self.clock.monotonic() >= asked_at + tuning::PROMOTION_TIMEOUT;
                match self.obstacle(site.member, wanted_ms).await? {
                    None => break,
                    Some(obstacle) if is_last => {
                        return Err(obstacle.refusal(&site.name, promoted));
                    }
                    Some(_) => self.clock.sleep(tuning::PROMOTION_LOOK).await,
                }
            }
        }
        Ok(())
    }

    async fn peer_state(&self, member: u32) -> Result<PeerState, S3Error> {
        let name = peer_document(member);
        Ok(self.documents.read_or_default(&name).await?.document)
    }

    /// Looks whether this site has the changes that a peer made to the root account until `wanted_ms`, and the peer hears it.
    async fn obstacle(&self, member: u32, wanted_ms: u64) -> Result<Option<Obstacle>, S3Error> {
        // The time must be read before the queue, or rows could arrive in between.
        let state = self.peer_state(member).await?;
        if state.own_time(state.received_ms) < wanted_ms {
            return Ok(Some(Obstacle::NotReceived));
        }
        if state.is_unheard {
            return Ok(Some(Obstacle::Unheard));
        }
        let queued_ms = self.root_queue_time(member).await?;
        let is_queued = queued_ms.is_some_and(|time_ms| state.own_time(time_ms) < wanted_ms);
        Ok(is_queued.then_some(Obstacle::Queued))
    }

    /// Returns the time up to which the records of the root account are merged, if later changes of a peer wait in a queue.
    async fn root_queue_time(&self, member: u32) -> Result<Option<u64>, S3Error> {
        if !self.views.has_level(LEVEL_OF_ROUNDS).await? {
            return Ok(None);
        }
        let query = ListQueues {
            member,
            ..ListQueues::default()
        };
        let answer = self.metadata.queues(query).await;
        let Some(inbox) = answer.map_err(error::of_query)?.inbox else {
            return Ok(None);
        };
        let name = QueueName {
            inbox: inbox.id,
            owner: ROOT.to_owned(),
            bucket: String::new(),
        };
        let query = GetRound {
            queue: Some(name),
            ..GetRound::default()
        };
        let answer = self.metadata.round(query).await.map_err(error::of_query)?;
        Ok(answer.queue.map(|queue| queue.complete_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ldap::{Dn, EntryKind};

    const ADMINISTRATOR: &str = "arn:aws:iam::aws:policy/CairnAdministrator";
    const OPERATE: &str =
        r#"{"Statement":{"Effect":"Allow","Action":"cairn.admin:*","Resource":"*"}}"#;
    const DENY: &str = r#"{"Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}"#;

    fn record<T: Kept>(id: &str, policies: &[&str]) -> T {
        let document = serde_json::json!({
            "id": id, "name": id, "path": "/", "policies": { "attached": policies },
        });
        serde_json::from_value(document).unwrap()
    }

    /// Returns what a change promotes. Before it, `anna`, `ops` and `viewer` have operator actions.
    fn promoted(change: impl Fn(&mut Directory)) -> Option<String> {
        let mut old = Directory::default();
        for (name, policies) in [("anna", [ADMINISTRATOR]), ("bert", ["plain"])] {
            old.add(record::<UserDocument>(name, &policies)).unwrap();
        }
        for (name, policies) in [("ops", [ADMINISTRATOR]), ("staff", ["plain"])] {
            old.add(record::<GroupDocument>(name, &policies)).unwrap();
        }
        old.add(record::<RoleDocument>("viewer", &[ADMINISTRATOR]))
            .unwrap();
        let mut new = old.clone();
        change(&mut new);
        let granting = BTreeSet::from([ADMINISTRATOR.to_owned()]);
        Grants::of(&new, &granting).first_promoted(&Grants::of(&old, &granting), &old)
    }

    #[test]
    fn every_further_way_to_operator_actions_is_a_promotion() {
        let attach = promoted(|all| all.attach::<GroupDocument>("staff", ADMINISTRATOR).unwrap());
        assert_eq!(attach.unwrap(), "group staff");
        let join = promoted(|all| all.add_to_group("bert", "ops").unwrap());
        assert_eq!(join.unwrap(), "user bert");
        // Another site may have demoted her, and then let anybody create her keys.
        let again = promoted(|all| {
            let inline = &mut all.edit::<UserDocument>("anna").unwrap().policies.inline;
            inline.insert("more".to_owned(), OPERATE.to_owned());
        });
        assert_eq!(again.unwrap(), "user anna");
        let dn = Dn::parse("cn=ops").unwrap();
        let map = promoted(|all| {
            all.attach_to_dn(EntryKind::Group, &dn, ADMINISTRATOR)
                .unwrap()
        });
        assert_eq!(map.unwrap(), "LDAP mapping group:cn=ops");
        let trust = promoted(|all| {
            let statement = serde_json::json!({ "Statement": {
                "Effect": "Allow",
                "Action": "sts:AssumeRoleWithWebIdentity",
                "Principal": { "Federated": "arn:aws:iam::000000000001:oidc-provider/id.example.com" },
            }});
            all.edit::<RoleDocument>("viewer").unwrap().trust = statement.to_string();
        });
        assert_eq!(trust.unwrap(), "OpenID Connect provider id.example.com");
    }

    #[test]
    fn restrictions_and_records_that_no_other_site_has_are_no_promotions() {
        let changes: [fn(&mut Directory); 5] = [
            |all| all.detach::<UserDocument>("anna", ADMINISTRATOR).unwrap(),
            |all| all.add_to_group("anna", "staff").unwrap(),
            |all| {
                let inline = &mut all.edit::<UserDocument>("anna").unwrap().policies.inline;
                inline.insert("stop".to_owned(), DENY.to_owned());
            },
            |all| all.edit::<UserDocument>("anna").unwrap().name = "anne".to_owned(),
            |all| {
                all.add(record::<UserDocument>("carl", &[ADMINISTRATOR]))
                    .unwrap()
            },
        ];
        for change in changes {
            assert_eq!(promoted(change), None);
        }
    }
}
