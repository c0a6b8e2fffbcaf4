//! Decides at a sponsor whether a cluster may [join](crate::joining), and adds it.

use bytes::Bytes;
use cairn_model::format_version::LEVEL_FLOOR;
use cairn_rpc::quic::PublicKey;
use cairn_sites::Vector;
use cairn_wire::metadata::change_sites::Change;
use cairn_wire::metadata::{
    GetDelta, ListStoreNames, ReturnSite, SharedMember, SiteHead, StoreNames,
};
use cairn_wire::sites::request::Call;
use cairn_wire::sites::{Inspect, Inspected, Join, MappedProvider, Probe, Welcome};

use crate::members::{self, SiteMembers};
use crate::position::vector;
use crate::secrets::SiteKeys;
use crate::{Exchange, SiteError, floor, join_check, local_options, membership, token};

const NOT_REMOVED: &str = "the joining cluster is a site already, or its directory is the copy of one; a site can return only after `cairn site remove`";

fn refuse<T>(why: impl Into<String>) -> Result<T, SiteError> {
    Err(SiteError::Conflict(why.into()))
}

impl SiteMembers {
    /// Gives a new member its number, or returns why it cannot join. After a lost response it has one already.
    fn number_for(&self, row: &SharedMember, join: &Join) -> Result<u32, SiteError> {
        if let Some(head) = &join.returning {
            self.check_return(row, head, join)?;
        }
        let is_new = !join.has_data && join.returning.is_none() && join.former_numbers.is_empty();
        let all = &self.answer.members;
        if let Some(known) = self.with_key(&row.public_key) {
            let mut peers = self.progress.peers.iter();
            let is_silent =
                peers.any(|peer| peer.member == known.member && (is_new || peer.heard.is_empty()));
            let has_left = vector(&known.numbers)
                .stamps()
                .any(|one| vector(&join.former_numbers).get(one.site).is_some());
            if is_silent && !has_left && known.name == row.name {
                return Ok(known.member);
            }
            if join.returning.is_none() {
                self.check_former_member(row, known)?;
            } else if !known.removed {
                return refuse(NOT_REMOVED);
            }
        }
        // The store has left, and has then rotated its master key.
        let former = join.former_keys.iter().find_map(|key| self.with_key(key));
        if let Some(known) = former
            && join.returning.is_none()
            && self.with_key(&row.public_key).is_none()
        {
            self.check_former_member(row, known)?;
        }
        if all.iter().any(|other| other.token == row.token) {
            return refuse("the token has been used");
        }
        if all
            .iter()
            .any(|other| other.name == row.name && !other.removed)
        {
            return refuse("another site has this name");
        }
        let was_member = self.with_key(&row.public_key).or(former).is_some();
        if join.has_data && !was_member && self.has_number_of(row, join) {
            return refuse(
                "the joining store has data of one of these sites, or the same site number; import it instead",
            );
        }
        let mut number = row.member;
        while was_member && (number == 0 || self.numbered(number).is_some()) {
            number = number.wrapping_add(1);
        }
        Ok(number)
    }

    /// Checks a store that is no site, but has the key of the member `known`. It has left, or was restored.
    fn check_former_member(
        &self,
        row: &SharedMember,
        known: &SharedMember,
    ) -> Result<(), SiteError> {
        if !known.removed {
            return refuse(format!(
                "the joining store is still listed as the site {0}. Run `cairn site remove {0}` at {1}, and join again",
                known.name, self.own.name
            ));
        }
        if !vector(&self.progress.vector)
            .meet(&vector(&row.numbers))
            .is_empty()
        {
            return refuse(format!(
                "the joining store is an old copy of the directories of {}, so its changes would be taken for those of that site. Stop it, run `cairn restore` with its directories, start it, and join again",
                known.name
            ));
        }
        Ok(())
    }

    /// Returns the site numbers of these sites, without those of the removed members with the present or a former key of a
    /// store. Returns `None` if there is no such member.
    fn numbers_apart_from(&self, key: &[u8], former_keys: &[Bytes]) -> Option<Vector> {
        let (mut all, mut own) = (vector(&self.progress.vector), None::<Vector>);
        for peer in &self.progress.peers {
            all.join(&vector(&peer.positions));
        }
        for row in &self.answer.members {
            all.join(&vector(&row.numbers));
            if row.removed && (row.public_key == key || former_keys.contains(&row.public_key)) {
                own.get_or_insert_default().join(&vector(&row.numbers));
            }
        }
        let own = own?;
        Some(
            all.stamps()
                .filter(|one| own.get(one.site).is_none())
                .collect(),
        )
    }

    /// Returns whether the stamps of a store would be taken for those of a member.
    fn has_number_of(&self, row: &SharedMember, join: &Join) -> bool {
        let mut used = vector(&self.progress.positions);
        let of_peers = self.progress.peers.iter().map(|peer| &peer.positions);
        for numbers in of_peers.chain(self.answer.members.iter().map(|one| &one.numbers)) {
            used.join(&vector(numbers));
        }
        !used.meet(&vector(&join.former_numbers)).is_empty()
            || !vector(&self.progress.vector)
                .meet(&vector(&row.numbers))
                .is_empty()
    }

    fn check_return(
        &self,
        row: &SharedMember,
        head: &SiteHead,
        join: &Join,
    ) -> Result<(), SiteError> {
        if join.group != self.group() {
            return refuse(
                "the joining cluster is a site already, and not one of these; run `cairn site leave` there first",
            );
        }
        let Some(before) = self.numbered(head.member) else {
            return refuse(format!(
                "the site {0} has not heard that the caller has joined. If no site can tell it any more, remove {0} at the caller, and let {0} return with a token from there",
                self.own.name
            ));
        };
        // The site may have rotated its master key since its removal.
        let mut keys = join.former_keys.iter().chain([&row.public_key]);
        if !before.removed || !keys.any(|key| *key == before.public_key) {
            return refuse(NOT_REMOVED);
        }
        let own = vector(&self.progress.vector);
        if !own.covers_all(&vector(&head.horizon)) {
            return refuse(
                "the returning site has worked alone, and has forgotten deletions that the others never got; join with a new, empty directory, and import what is missing",
            );
        }
        // The returning site replaces its list of members by this one, which must not be older.
        for peer in &self.progress.peers {
            let numbers = vector(&peer.positions);
            let known = vector(&head.vector);
            let mut theirs = known
                .stamps()
                .filter(|stamp| numbers.get(stamp.site).is_some());
            if theirs.any(|stamp| !own.covers(stamp)) {
                let name = self.numbered(peer.member).map_or("", |row| &row.name);
                return refuse(format!(
                    "the site {} must catch up with {name} first, or remove it",
                    self.own.name
                ));
            }
        }
        Ok(())
    }
}

impl Exchange {
    async fn require_unused_token(&self, row: &SharedMember) -> Result<(), SiteError> {
        if self.has_token_ended(&row.token).await? {
            return refuse(
                "the token was revoked, or its creator has lost the right to add sites; create a new token with `cairn site token`",
            );
        }
        Ok(())
    }

    /// Returns the row that a caller would get.
    async fn admitted_row(
        &self,
        caller: PublicKey,
        join: &Join,
    ) -> Result<SharedMember, SiteError> {
        let expired_ms = self.tokens_expired_ms().await?;
        let id = token::check(&self.seed().await?, &join.secret, expired_ms);
        let id = id.map_err(|why| SiteError::Invalid(why.to_owned()))?;
        let members = self.require_members().await?;
        let asked = join.member.clone().unwrap_or_default();
        let mut row = SharedMember {
            token: Bytes::copy_from_slice(&id),
            numbers: asked.numbers,
            was_empty: !join.has_data && join.returning.is_none(),
            ..membership::member(caller, &asked.name, &asked.addresses)?
        };
        // The request of a store from level 23 on is like that of 0.5.0. Such a store merges no delta until it is upgraded.
        if !join.guards_administrators {
            return Err(floor::of_join(&row.name));
        }
        row.member = members.number_for(&row, join)?;
        // A member repeats its request after a lost response. Its token has been used then.
        let is_repeated = members
            .peers()
            .any(|peer| peer.public_key == row.public_key && peer.token == row.token);
        if !is_repeated {
            self.require_unused_token(&row).await?;
        }
        if (join.has_data || join.returning.is_some())
            && (self.state().await?.refusal().is_some() || members.progress.is_joining)
        {
            return refuse("the site that has made the token is not ready");
        }
        Ok(row)
    }

    /// Returns a page of the names of this cluster.
    pub(crate) async fn store_names(&self, query: ListStoreNames) -> Result<StoreNames, SiteError> {
        let mut page = self.service.path.metadata.store_names(query).await?;
        let view = self.service.path.views.get().await?;
        for bucket in &mut page.buckets {
            join_check::name_grantees(bucket, &view.object_ownership);
        }
        Ok(page)
    }

    /// Returns the providers that map claims at this gateway.
    pub(crate) async fn mapped_providers(&self) -> Result<Vec<MappedProvider>, SiteError> {
        let identities = &self.service.identities;
        let all = identities.mapped_providers(&identities.root_directory().await?);
        let all = all.iter();
        Ok(all.map(|one| join_check::mapped_provider(one)).collect())
    }

    /// Answers the questions of a caller that could join.
    pub(crate) async fn inspect(
        &self,
        caller: PublicKey,
        inspect: Inspect,
    ) -> Result<Inspected, SiteError> {
        let join = inspect.join.unwrap_or_default();
        self.admitted_row(caller, &join).await?;
        let members = self.require_members().await?;
        let path = &self.service.path;
        let view = path.views.get().await?;
        let foreign = members.numbers_apart_from(&caller.0, &join.former_keys);
        let was_member = foreign.is_some() && join.returning.is_none();
        let mut peers = members.progress.peers.iter();
        let mut inspected = Inspected {
            guards_administrators: peers.all(|peer| peer.level >= LEVEL_FLOOR),
            was_member,
            foreign_numbers: foreign.unwrap_or_default().to_bytes().into(),
            head: Some(Box::new(members.head())),
            defaults: local_options::defaults(&view),
            mapped_providers: self.mapped_providers().await?,
            ..Inspected::default()
        };
        if join.has_data {
            let query = ListStoreNames {
                after: inspect.after,
                with_deleted: was_member,
            };
            let mut page = self.store_names(query).await?;
            for bucket in &mut page.buckets {
                // A former member compares the policies of the buckets that are merged.
                if !was_member {
                    bucket.policy.clear();
                }
                bucket.replication.clear();
            }
            inspected.names = Some(page);
        }
        if join.returning.is_some() && !inspect.held.is_empty() {
            let query = GetDelta {
                member: members.own.member,
                held: inspect.held,
                ..GetDelta::default()
            };
            let answer = path.metadata.delta(query).await?;
            inspected.forgotten = answer
                .delta
                .ok_or(SiteError::Conflict(answer.refusal))?
                .rows;
        }
        Ok(inspected)
    }

    /// Adds the caller as a member.
    pub(crate) async fn welcome(
        &self,
        caller: PublicKey,
        join: Join,
    ) -> Result<Welcome, SiteError> {
        let row = self.admitted_row(caller, &join).await?;
        let joining = members::address_of(&row.public_key, &row.addresses);
        if !joining.addresses.is_empty()
            && let Err(fault) = self.call(&joining, Call::Probe(Probe::default())).await
        {
            return Err(SiteError::OtherSite(format!(
                "the joining site must answer at its addresses, but {fault}"
            )));
        }
        let member = row.member;
        if !self
            .require_members()
            .await?
            .peers()
            .any(|peer| peer.public_key == row.public_key)
        {
            // The caller decides how long the probe takes, so the token may have been revoked meanwhile.
            self.require_unused_token(&row).await?;
            self.change_sites(Change::Add(row)).await?;
        }
        let members = self.require_members().await?;
        let keys = SiteKeys::open(&self.service, &members.answer.sealed_key).await?;
        let returned = join.returning.map(|_| ReturnSite {
            member,
            sponsor: Some(members.head()),
            members: members.answer.members.clone(),
        });
        Ok(Welcome {
            member,
            sponsor: Some(members.own.clone()),
            defaults: Some(members.defaults()),
            sum_key: members.answer.sum_key.clone(),
            key: Bytes::copy_from_slice(keys.shared.as_bytes()),
            returned: returned.map(Box::new),
            options: self.compared_options().await,
            least_level: LEVEL_FLOOR,
        })
    }
}
