//! Makes a cluster a site, and adds, changes and removes the other ones.

use cairn_model::format_version::{
    LEVEL_OF_ROUNDS, LEVEL_OF_SAFE_DEFAULTS, LEVEL_OF_SITE_ROUTES, LEVEL_OF_UNITED_STORES,
};
use cairn_model::{RowVersion, limits};
use cairn_sites::{Member, Progress};
use cairn_wire::metadata::change_sites::Change;
use cairn_wire::metadata::{
    BeginSite, ChangeEvent, ChangeRecord, ChangeSites, Origin, Refusal, Reply, SharedMember,
    Versioning,
};

use super::progress::{self, Exchange};
use super::{Source, accounts, encoding, joining, leaving, local_buckets, returning, sums};
use crate::apply::{
    Context, Stop, Transaction, changes, join_tokens, malformed, refuse, stamps, usage,
};
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::cluster::{ClusterKey, ClusterRow};
use crate::keyspace::encryption_key::EncryptionKeyKey;
use crate::keyspace::site::MemberKey;
use crate::keyspace::user::{AccountKey, RecordKey, UserKey};

/// Begins to be a site, or changes a member.
pub(crate) fn change(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: ChangeSites,
) -> Result<Reply, Stop> {
    let origin = command.origin.as_ref();
    match command.change {
        Some(Change::Begin(site)) => begin(txn, context, *site, origin),
        Some(Change::Share(bucket)) if local_buckets::exist(context) => {
            local_buckets::share(txn, context, bucket, origin)
        }
        Some(Change::Defaults(defaults)) if local_buckets::exist(context) => {
            local_buckets::put_defaults(txn, defaults)
        }
        Some(Change::Rejoin(site)) if joining::exists(context) => {
            returning::begin(txn, context, &site, origin)
        }
        Some(Change::Checked(reached)) if joining::exists(context) => {
            returning::note_checked(txn, reached)
        }
        Some(Change::Renumber(id)) if joining::exists(context) => {
            accounts::renumber(txn, context, id, origin)
        }
        Some(Change::Leave(number)) if joining::exists(context) => {
            leaving::leave(txn, context, number, origin)
        }
        Some(Change::Rekey(row)) if context.has_level(LEVEL_OF_SAFE_DEFAULTS) => {
            rekey(txn, context, row, origin)
        }
        Some(change @ (Change::Add(_) | Change::Remove(_) | Change::Relocate(_))) => {
            change_member(txn, context, change, origin)
        }
        _ => malformed("the change of sites names no member"),
    }
}

fn change_member(
    txn: &mut Transaction<'_>,
    context: &Context,
    change: Change,
    origin: Option<&Origin>,
) -> Result<Reply, Stop> {
    let mut exchange = progress::load(txn)?;
    let progress = &exchange.progress;
    // A site that waits for a peer may correct its address, and a restored one may remove it. Both would wait forever otherwise.
    let must_wait = match change {
        Change::Relocate(_) => false,
        Change::Remove(_) => progress.is_joining,
        _ => !progress.accepts_writes(),
    };
    if must_wait {
        return refuse(Refusal::AwaitsSites);
    }
    let is_new = matches!(change, Change::Add(_));
    let mut row = match change {
        Change::Add(row) => added(txn, progress, row)?,
        Change::Remove(member) if member != progress.member.0 => {
            let mut row = present(txn, member)?;
            let mut numbers = exchange.numbers_of(Member(member))?;
            numbers.join(&encoding::vector(&row.numbers)?);
            row.numbers = encoding::vector_bytes(&numbers);
            row.removed = true;
            row
        }
        Change::Relocate(row) => SharedMember {
            addresses: row.addresses,
            ..present(txn, row.member)?
        },
        _ => return refuse(Refusal::InUse),
    };
    let position = txn.next_version();
    row.stamp = stamps::stored(Some(position));
    put(txn, &mut exchange, &row)?;
    log(txn, context, &row, position, origin)?;
    progress::store(txn, &exchange)?;
    if is_new {
        join_tokens::use_site_token(txn, context, &row)?;
    }
    Ok(Reply::default())
}

/// Gives a member a later key. That includes a removed member, which could not learn of its removal otherwise.
fn rekey(
    txn: &mut Transaction<'_>,
    context: &Context,
    new: SharedMember,
    origin: Option<&Origin>,
) -> Result<Reply, Stop> {
    let mut exchange = progress::load(txn)?;
    let known = txn.get(&MemberKey(new.member))?;
    let Some(known) = known.filter(|known| known.key_number < new.key_number) else {
        return Ok(Reply::default());
    };
    let mut row = SharedMember {
        public_key: new.public_key,
        key_number: new.key_number,
        ..known
    };
    // At a peer the row keeps its stamp. It would otherwise win over the member's own row, which may have newer addresses.
    if row.member == exchange.progress.member.0 {
        let position = txn.next_version();
        row.stamp = stamps::stored(Some(position));
        log(txn, context, &row, position, origin)?;
    }
    put(txn, &mut exchange, &row)?;
    progress::store(txn, &exchange)?;
    Ok(Reply::default())
}

/// All members, also the removed ones.
pub(crate) fn all(txn: &Transaction<'_>) -> Result<Vec<SharedMember>, Stop> {
    let rows = txn.scan::<MemberKey>(&[MemberKey::PREFIX], usize::MAX)?;
    Ok(rows.into_iter().map(|(_, row)| row).collect())
}

fn present(txn: &Transaction<'_>, member: u32) -> Result<SharedMember, Stop> {
    let row = txn.get(&MemberKey(member))?.filter(|row| !row.removed);
    row.map_or_else(|| refuse(Refusal::NoSuchNode), Ok)
}

fn added(
    txn: &Transaction<'_>,
    progress: &Progress,
    row: SharedMember,
) -> Result<SharedMember, Stop> {
    let all = all(txn)?;
    for other in &all {
        // A site that was removed returns under a new number.
        if other.member == row.member {
            return refuse(Refusal::RowChanged);
        }
        if other.token == row.token {
            return refuse(Refusal::NoSuchToken);
        }
        if other.name == row.name && !other.removed {
            return refuse(Refusal::NodeConflict);
        }
    }
    if progress.peers.len() >= limits::SITE_PEERS_MAX
        || progress.vector.stamps().count() >= limits::SITE_NUMBERS_MAX
    {
        return refuse(Refusal::TooMany);
    }
    Ok(SharedMember {
        removed: false,
        ..row
    })
}

fn begin(
    txn: &mut Transaction<'_>,
    context: &Context,
    site: BeginSite,
    origin: Option<&Origin>,
) -> Result<Reply, Stop> {
    let mut own = site.member.unwrap_or_default();
    let has_keys =
        site.sum_key.len() == sums::KEY_LEN && site.sealed_key.len() <= limits::SEALED_KEY_LEN_MAX;
    if !has_keys
        || site
            .sponsor
            .as_ref()
            .is_some_and(|sponsor| sponsor.member == own.member)
    {
        return malformed("the keys of a site have a wrong length, or it is its own sponsor");
    }
    if context.is_site() {
        return refuse(Refusal::RowChanged);
    }
    if !context.cluster()?.site_rows_from.is_empty() {
        return refuse(Refusal::TooSoon);
    }
    let data = joining::known_data(context, site.data);
    if let Some(data) = &data {
        joining::follow_clock(txn, context, data);
    }
    let position = txn.next_version();
    let (member, first) = (Member(own.member), encoding::timed(position));
    let mut exchange = match site.sponsor {
        None => {
            check_buckets(txn, context)?;
            own.stamp = stamps::stored(Some(position));
            let mut progress = Progress::first(member, first);
            progress
                .vector
                .join(&encoding::vector(&context.cluster()?.former_numbers)?);
            Exchange::new(progress)
        }
        Some(mut sponsor) => {
            // Without stamps, both rows give way to those that the sponsor sends.
            own.stamp.clear();
            sponsor.stamp.clear();
            let mut exchange =
                Exchange::new(Progress::joining(member, first, Member(sponsor.member)));
            if let Some(data) = &data {
                check_buckets(txn, context)?;
                joining::bring_data(txn, &mut exchange, data, position)?;
            } else if let Some(content) = content(txn)? {
                return Err(Stop::Refused(Refusal::BucketNotEmpty, content));
            }
            put(txn, &mut exchange, &sponsor)?;
            exchange
        }
    };
    put(txn, &mut exchange, &own)?;
    log(txn, context, &own, position, origin)?;
    let cluster = ClusterRow {
        sum_key: site.sum_key,
        sealed_site_key: site.sealed_key,
        is_summing: true,
        former_numbers: joining::former_numbers(context, data.as_ref())?,
        ..context.cluster()?.clone()
    };
    txn.put(&ClusterKey, &cluster);
    exchange.defaults = site.defaults.filter(|_| local_buckets::exist(context));
    progress::store(txn, &exchange)?;
    if local_buckets::exist(context) {
        local_buckets::keep(txn, context, site.local_buckets)?;
    }
    sums::add_next(txn)
}

/// Refuses to make a site of a cluster whose buckets it could not keep.
fn check_buckets(txn: &Transaction<'_>, context: &Context) -> Result<(), Stop> {
    for (_, bucket) in txn.scan::<BucketKey>(&[BucketKey::PREFIX], usize::MAX)? {
        if local_buckets::exist(context) {
            // The sum of a bucket is in its usage row.
            usage::require_counted(txn, bucket.id)?;
        } else if bucket.versioning() != Versioning::Enabled {
            return Err(Stop::Refused(Refusal::BucketState, bucket.name));
        }
    }
    Ok(())
}

/// Describes something that sites would share, if the cluster has any.
pub(crate) fn content(txn: &Transaction<'_>) -> Result<Option<String>, Stop> {
    let buckets = txn.scan::<BucketKey>(&[BucketKey::PREFIX], 1)?.into_iter();
    let accounts = txn
        .scan::<AccountKey>(&[AccountKey::PREFIX], 2)?
        .into_iter();
    let records = txn.scan::<RecordKey>(&[RecordKey::PREFIX], 1)?.into_iter();
    let users = txn.scan::<UserKey>(&[UserKey::PREFIX], 2)?.into_iter();
    let keys = txn
        .scan::<EncryptionKeyKey>(&[EncryptionKeyKey::PREFIX], 1)?
        .into_iter();
    let mut all = (buckets.map(|(_, row)| format!("the bucket {}", row.name)))
        .chain(
            accounts
                .filter(|(_, row)| !row.root)
                .map(|(key, _)| format!("the account {}", key.0)),
        )
        .chain(
            records.map(|(key, _)| format!("the user, group, role, policy or limit {}", key.name)),
        )
        .chain(
            users
                .filter(|(_, row)| !row.user.is_empty())
                .map(|(key, _)| format!("the access key {}", key.0)),
        )
        .chain(keys.map(|(key, _)| format!("the KMS key {}", key.0)));
    Ok(all.next())
}

pub(super) fn put(
    txn: &mut Transaction<'_>,
    exchange: &mut Exchange,
    row: &SharedMember,
) -> Result<(), Stop> {
    let is_address = |address: &String| (1..=limits::ADDRESS_LEN_MAX).contains(&address.len());
    let cluster = txn.cluster()?.unwrap_or_default();
    let may_lack_address = cluster.has_level(LEVEL_OF_SITE_ROUTES);
    let is_valid = row.member != 0
        && (1..=limits::SITE_NAME_LEN_MAX).contains(&row.name.len())
        && (may_lack_address || !row.addresses.is_empty())
        && row.addresses.len() <= limits::SITE_ADDRESSES_MAX
        && row.addresses.iter().all(is_address)
        && row.public_key.len() == 32
        && row.token.len() <= 32;
    if !is_valid {
        return malformed("the number, the name, the addresses or the key of a site");
    }
    if row.removed {
        exchange.progress.remove_peer(Member(row.member));
    } else {
        exchange.progress.add_peer(Member(row.member));
    }
    let mut row = row.clone();
    if !cluster.has_level(LEVEL_OF_UNITED_STORES) {
        // Voters of older builds do not know the field.
        row.numbers.clear();
    }
    row.was_empty &= cluster.has_level(LEVEL_OF_ROUNDS);
    if !cluster.has_level(LEVEL_OF_SAFE_DEFAULTS) {
        row.key_number = 0;
    }
    encoding::vector(&row.numbers)?;
    txn.put(&MemberKey(row.member), &row);
    Ok(())
}

fn record(row: &SharedMember) -> ChangeRecord {
    ChangeRecord {
        event: ChangeEvent::SitesChanged.into(),
        member: row.member,
        name: row.name.clone(),
        ..ChangeRecord::default()
    }
}

pub(super) fn log(
    txn: &mut Transaction<'_>,
    context: &Context,
    row: &SharedMember,
    position: RowVersion,
    origin: Option<&Origin>,
) -> Result<(), Stop> {
    changes::log_at(txn, context, position, record(row), origin)
}

/// Merges the row of a member. A removal wins over all other changes, and no change brings a replaced key back.
pub(super) fn merge(
    txn: &mut Transaction<'_>,
    context: &Context,
    exchange: &mut Exchange,
    source: Source,
    received: &SharedMember,
) -> Result<(), Stop> {
    source.check([encoding::stamp(&received.stamp)?])?;
    let own = txn.get(&MemberKey(received.member))?;
    let rank = |row: &SharedMember| {
        let key_number = context
            .has_level(LEVEL_OF_SAFE_DEFAULTS)
            .then_some(row.key_number);
        (row.removed, key_number, row.stamp.clone())
    };
    if own.is_some_and(|own| rank(&own) >= rank(received)) {
        return Ok(());
    }
    put(txn, exchange, received)?;
    source.log(txn, context, record(received)).map(drop)
}
