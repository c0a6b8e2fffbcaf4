//! Joins the site that has made a token: empty, with data, after a removal, or after leaving or a restore.
//!
//! ```text
//!   joining cluster                                   sponsor
//!   do names collide? <─── Inspect, page by page ───> would it be admitted?
//!                     ──── Join, with the token ────>
//!                     <─── Probe ──────────────────── can the addresses be reached?
//!   begins            <─── Welcome, with the keys ─── adds the member
//! ```

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_api::sites::{JoinCheck, JoinKind, Joining, NewSite, NumberChange};
use cairn_boxed::boxed;
use cairn_identity::tuning::CACHED_FOR;
use cairn_model::format_version::LEVEL_FLOOR;
use cairn_model::limits;
use cairn_rpc::sites::SiteAddress;
use cairn_wire::metadata::change_sites::Change;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{
    BeginSite, BroughtData, GetSites, HeldRow, ListHeldRows, ListStoreNames, SharedMember,
};
use cairn_wire::sites::request::Call;
use cairn_wire::sites::response::Outcome;
use cairn_wire::sites::{Inspect, Inspected, Join, Welcome};
use prost::Message as _;

use crate::error::{ExchangeFault, UNEXPECTED};
use crate::join_check::{self, StoreContents};
use crate::members::{self, SiteMembers};
use crate::messages::PeerAnswer;
use crate::position::vector;
use crate::{
    Exchange, SiteError, batch, floor, local_options, membership, returning, secrets, token, tuning,
};

/// A join before anything is changed.
struct Candidacy {
    sponsor: SiteAddress,
    call: Join,
    local_buckets: Vec<String>,
    data: Option<BroughtData>,
    check: JoinCheck,
}

impl Exchange {
    /// Tells what keeps this cluster from joining the site that has made the token. It changes nothing.
    ///
    /// # Errors
    /// See [`SiteError`].
    #[boxed]
    pub async fn check_join(&self, joining: &Joining) -> Result<JoinCheck, SiteError> {
        let mut candidacy = self.candidacy(joining).await?;
        self.examine_sponsor(&mut candidacy).await?;
        if candidacy.check.kind == JoinKind::Return {
            self.list_dropped(&mut candidacy, joining.after.as_deref())
                .await?;
        }
        Ok(join_check::judged(candidacy.check, joining))
    }

    /// Makes this cluster a peer of the site that has made the token. Returns the warnings for the operator.
    ///
    /// # Errors
    /// See [`SiteError`]. The request can be repeated with the same token.
    #[boxed]
    pub async fn join(&self, joining: Joining) -> Result<Vec<String>, SiteError> {
        if joining.after.is_some() {
            return Err(SiteError::Invalid(
                "only the check of a join takes `after`".to_owned(),
            ));
        }
        cairn_identity::trail::target("site", &joining.name);
        let mut candidacy = self.candidacy(&joining).await?;
        self.examine_sponsor(&mut candidacy).await?;
        if let Some(why) = join_check::judged(candidacy.check.clone(), &joining).refusal {
            return Err(SiteError::Conflict(why));
        }
        let call = Call::Join(candidacy.call.clone());
        let Outcome::Welcome(welcome) = self.ask_sponsor(&candidacy, call).await? else {
            return Err(UNEXPECTED.into());
        };
        self.check_level_of_sponsor(&candidacy, &welcome).await?;
        let own = self.compared_options().await;
        let warnings = Vec::from_iter(local_options::encryption_warning(&own, &welcome.options));
        if let Some(returned) = welcome.returned {
            self.change_sites(Change::Rejoin(returned)).await?;
            return Ok(warnings);
        }
        self.renumber(&candidacy.check.renumbered).await?;
        let begin = BeginSite {
            member: candidacy.call.member.map(|own| SharedMember {
                // A former member gets another number.
                member: welcome.member,
                ..own
            }),
            sponsor: Some(welcome.sponsor.ok_or(UNEXPECTED)?),
            sum_key: welcome.sum_key,
            local_buckets: candidacy.local_buckets,
            defaults: welcome.defaults,
            sealed_key: secrets::seal_shared_key(&self.service, &welcome.key).await?,
            data: candidacy.data,
        };
        self.change_sites(Change::Begin(Box::new(begin))).await?;
        Ok(warnings)
    }

    /// A sponsor of 0.5.0 or older tells its level only to a member. If it is refused, the join can be repeated as after a
    /// lost response. If it does not answer, the line refuses it later.
    async fn check_level_of_sponsor(
        &self,
        candidacy: &Candidacy,
        welcome: &Welcome,
    ) -> Result<(), SiteError> {
        if welcome.least_level >= LEVEL_FLOOR {
            return Ok(());
        }
        let sponsor = welcome.sponsor.as_ref().ok_or(UNEXPECTED)?;
        // Only sponsors below level 22 name no number.
        if welcome.member == 0 {
            return Err(floor::of_join(&sponsor.name));
        }
        // The gateway that answers may have read the members before the join.
        self.service.clock.sleep(tuning::MEMBERS_VALID).await;
        let question = Call::Pull(floor::question(welcome.member));
        let Ok(PeerAnswer::Batch(sealed)) = self.call(&candidacy.sponsor, question).await else {
            return Ok(());
        };
        let batch = batch::open(
            sealed,
            sponsor.member,
            candidacy.sponsor.key,
            welcome.member,
        )?;
        floor::require(&sponsor.name, floor::level_of(&batch))
            .map_err(|_| floor::of_join(&sponsor.name))
    }

    async fn renumber(&self, changes: &[NumberChange]) -> Result<(), SiteError> {
        if changes.is_empty() {
            return Ok(());
        }
        let numbers = changes.iter().map(|one| one.old.clone()).collect();
        self.service.identities.retire_numbers(numbers).await?;
        for change in changes {
            self.change_sites(Change::Renumber(change.account.clone()))
                .await?;
        }
        // No gateway may know an old number when the other account with it arrives. One cache is filled from another.
        self.service.clock.sleep(3 * CACHED_FOR).await;
        Ok(())
    }

    async fn candidacy(&self, joining: &Joining) -> Result<Candidacy, SiteError> {
        self.require_support().await?;
        let Some(token) = token::parse(&joining.token) else {
            let why = "the token is incomplete, or was not printed by `cairn site token`";
            return Err(SiteError::Invalid(why.to_owned()));
        };
        let state = self.service.path.metadata.sites(GetSites {}).await?;
        let key = self.current_key().await?.public();
        let own = SharedMember {
            numbers: state
                .progress
                .as_ref()
                .map_or(&state.numbers, |one| &one.positions)
                .clone(),
            ..membership::member(key, &joining.name, &joining.addresses)?
        };
        let sponsor = members::address_of(&token.public_key, &token.addresses);
        if sponsor.key == key {
            return Err(SiteError::Conflict(membership::WAS_A_SITE.to_owned()));
        }
        let mut call = Join {
            secret: token.secret,
            member: Some(own.clone()),
            knows_routes: true,
            may_join_again: true,
            guards_administrators: true,
            has_data: !state.content.is_empty(),
            former_numbers: state.former_numbers.clone(),
            former_keys: self.former_keys().await?,
            ..Join::default()
        };
        let mut check = JoinCheck::default();
        if let Some(members) = SiteMembers::of(state) {
            call.returning = Some(Box::new(members.head()));
            call.group = members.group();
            check.kind = JoinKind::Return;
        } else if call.has_data {
            check.kind = JoinKind::WithData;
        }
        let kept = NewSite {
            local: joining.local.clone(),
            ..NewSite::default()
        };
        let local_buckets = self.local_buckets_of(&kept).await?;
        Ok(Candidacy {
            sponsor,
            call,
            local_buckets,
            data: None,
            check,
        })
    }

    /// A call is repeated, because a sponsor closes its connection whenever a removed site pulls, and one without an address
    /// replaces it regularly.
    async fn ask_sponsor(&self, candidacy: &Candidacy, call: Call) -> Result<Outcome, SiteError> {
        let sponsor = &candidacy.sponsor;
        let clock = &self.service.clock;
        let own = candidacy.call.member.clone().unwrap_or_default();
        let until = clock.monotonic() + tuning::RENEW;
        loop {
            if sponsor.addresses.is_empty() {
                self.await_sponsor(sponsor.key, &own.addresses).await?;
            }
            match self.call(sponsor, call.clone()).await {
                Ok(PeerAnswer::Other(outcome)) => return Ok(outcome),
                Ok(PeerAnswer::Batch(_)) => return Err(UNEXPECTED.into()),
                Err(ExchangeFault::Unreachable(_)) if clock.monotonic() < until => {
                    clock.sleep(tuning::PULL_LOOK).await
                }
                Err(fault) => return Err(fault.into()),
            }
        }
    }

    async fn inspect_sponsor(
        &self,
        candidacy: &Candidacy,
        after: Bytes,
        held: Vec<HeldRow>,
    ) -> Result<Inspected, SiteError> {
        let join = Some(Box::new(candidacy.call.clone()));
        match self
            .ask_sponsor(candidacy, Call::Inspect(Inspect { join, after, held }))
            .await?
        {
            Outcome::Inspected(inspected) => Ok(inspected),
            _ => Err(UNEXPECTED.into()),
        }
    }

    /// Completes the check with what the sponsor has.
    async fn examine_sponsor(&self, candidacy: &mut Candidacy) -> Result<(), SiteError> {
        let first = self
            .inspect_sponsor(candidacy, Bytes::new(), Vec::new())
            .await?;
        // A sponsor of 0.5.0 would pass on the changes of an older site to the records of administrators.
        if !first.guards_administrators && self.service.identities.has_administrators().await? {
            return Err(SiteError::Conflict(format!(
                "this store has named administrators, so all other sites need feature level {LEVEL_FLOOR}; upgrade them first"
            )));
        }
        let head = first.head.ok_or(UNEXPECTED)?;
        if let Some(own) = &candidacy.call.returning {
            candidacy.check.has_forgotten = !vector(&own.vector).covers_all(&vector(&head.horizon));
        }
        let view = self.service.path.views.get().await?;
        let mut here = StoreContents::new(
            local_options::defaults(&view),
            self.mapped_providers().await?,
        );
        let mut there = StoreContents::new(first.defaults, first.mapped_providers);
        if !candidacy.call.has_data {
            if candidacy.check.kind == JoinKind::Empty {
                candidacy.check = join_check::of_empty(&here, &there);
            }
            return Ok(());
        }
        let sponsor_ms = vector(&head.vector).newest().unwrap_or_default().time_ms;
        if sponsor_ms > self.service.clock.wall() + limits::SITE_CLOCK_AHEAD_MS_MAX / 2 {
            let why =
                "the clock of the other site is ahead of this one; correct the wrong clock first";
            return Err(SiteError::Conflict(why.to_owned()));
        }
        let mut page = first.names.ok_or(UNEXPECTED)?;
        while let Some(after) = there.add(page)? {
            page = self
                .inspect_sponsor(candidacy, after, Vec::new())
                .await?
                .names
                .ok_or(UNEXPECTED)?;
        }
        let mut next = Some(Bytes::new());
        while let Some(after) = next {
            let query = ListStoreNames {
                after,
                with_deleted: false,
            };
            next = here.add(self.store_names(query).await?)?;
        }
        here.keep_local(&candidacy.local_buckets);
        let mut again = None;
        if first.was_member {
            let (check, mut former) = join_check::of_former_member(here, &there, &head.vector)?;
            former.foreign_numbers = first.foreign_numbers;
            (candidacy.check, again) = (check, Some(Box::new(former)));
        } else {
            candidacy.check = join_check::of_stores(here, &there);
        }
        candidacy.data = Some(BroughtData {
            sponsor_ms,
            again,
            given_up: candidacy.check.given_up.clone(),
        });
        Ok(())
    }

    /// Asks the sponsor which rows of one page a return would delete.
    async fn list_dropped(
        &self,
        candidacy: &mut Candidacy,
        after: Option<&str>,
    ) -> Result<(), SiteError> {
        let Ok(after) = hex::decode(after.unwrap_or_default()) else {
            return Err(SiteError::Invalid(
                "`after` is not the `next` of an earlier check".to_owned(),
            ));
        };
        let page = self
            .service
            .path
            .metadata
            .held_rows(ListHeldRows {
                after: after.into(),
            })
            .await?;
        let mut names = BTreeSet::new();
        for held in returning::split(page.rows.clone(), candidacy.call.encoded_len()) {
            for row in self
                .inspect_sponsor(candidacy, Bytes::new(), held)
                .await?
                .forgotten
            {
                if let Some(Row::Forgotten(row)) = row.row {
                    names.insert(row.name);
                }
            }
        }
        let dropped = page
            .rows
            .into_iter()
            .filter(|row| names.contains(&row.name));
        candidacy.check.dropped = dropped.map(|row| row.description).collect();
        candidacy.check.next = (!page.next.is_empty()).then(|| hex::encode(&page.next));
        Ok(())
    }
}
