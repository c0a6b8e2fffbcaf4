//! Buckets that stay at their site, and their sharing.
//!
//! A local bucket has none of the rows that sites merge, and its changes name no owner, so no delta finds it. The other sites
//! get only a register with its name.

use cairn_model::format_version::{LEVEL_OF_BUCKET_SHARING, LEVEL_OF_UNITED_STORES};
use cairn_model::planted::{Bug, planted};
use cairn_model::{RowVersion, limits};
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{
    Bucket, BucketDefaults, BucketSharing, ChangeEvent, ChangeRecord, LocalBucketName, Origin,
    Refusal, Reply, SharedRow, SiteProgress, Versioning,
};

use super::progress::{older_peer, require_level_of_peers};
use super::{Source, accounts, buckets, encoding, joining, names, sums, tombstones, versions};
use crate::apply::{
    self, Context, Stop, Transaction, bucket_snapshots, changes, malformed, refuse, reply_with,
    stamps,
};
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::{BucketKey, BucketNameKey};
use crate::keyspace::site::{
    MemberKey, ProgressKey, RegisterKey, RegisterRow, SharedBucketKey, TombstoneKey,
};
use crate::keyspace::version::VersionKey;

/// The versions that one entry stamps.
const STAMPED_PER_ENTRY: usize = 128;

/// Whether the cluster has reached the level of local buckets, and of shared ones without versioning.
pub(crate) fn exist(context: &Context) -> bool {
    context.has_level(LEVEL_OF_BUCKET_SHARING)
}

fn stored_progress(txn: &Transaction<'_>) -> Result<SiteProgress, Stop> {
    txn.get(&ProgressKey)?
        .map_or_else(|| malformed("the cluster is no site"), Ok)
}

fn name_of_site(txn: &Transaction<'_>, member: u32) -> Result<String, Stop> {
    Ok(txn.get(&MemberKey(member))?.unwrap_or_default().name)
}

/// Replaces what the new buckets of this site are like.
pub(super) fn put_defaults(
    txn: &mut Transaction<'_>,
    defaults: BucketDefaults,
) -> Result<Reply, Stop> {
    let mut progress = stored_progress(txn)?;
    if defaults != BucketDefaults::default() {
        require_level_of_peers(txn, LEVEL_OF_BUCKET_SHARING, Refusal::OlderSite)?;
    }
    progress.defaults = Some(defaults);
    txn.put(&ProgressKey, &progress);
    Ok(Reply::default())
}

/// Decides whether a new bucket stays at this site, and returns the versioning that it gets by default.
pub(crate) fn before_bucket_creation(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &mut Bucket,
    is_local: bool,
) -> Result<Versioning, Stop> {
    let kind = admit_new(txn, context, &bucket.name, is_local)?;
    if kind.local || context.cluster()?.serves_own {
        bucket.is_local = true;
        bucket.awaits_sharing = !kind.local;
        take_name(txn, context, &bucket.name)?;
    }
    if kind.without_versioning {
        Ok(Versioning::None)
    } else {
        Ok(Versioning::Enabled)
    }
}

/// Returns what a new bucket is like. The command is refused if a local bucket of another site has its name.
fn admit_new(
    txn: &Transaction<'_>,
    context: &Context,
    name: &str,
    is_local: bool,
) -> Result<BucketDefaults, Stop> {
    if !context.is_site() && is_local && exist(context) {
        return refuse(Refusal::BucketState);
    }
    if !context.is_site() || !exist(context) {
        return Ok(BucketDefaults {
            without_versioning: !context.is_site(),
            local: false,
        });
    }
    let progress = stored_progress(txn)?;
    for peer in &progress.peers {
        if read(txn, name, peer.member)?.is_some_and(|row| !row.released) {
            return Err(Stop::Refused(
                Refusal::LocalElsewhere,
                name_of_site(txn, peer.member)?,
            ));
        }
    }
    let mut kind = progress.defaults.unwrap_or_default();
    kind.local |= is_local;
    kind.without_versioning &= older_peer(txn, LEVEL_OF_BUCKET_SHARING)?.is_none();
    if kind.local {
        require_level_of_peers(txn, LEVEL_OF_BUCKET_SHARING, Refusal::OlderSite)?;
    }
    Ok(kind)
}

/// Makes buckets local while their cluster becomes a site.
pub(super) fn keep(
    txn: &mut Transaction<'_>,
    context: &Context,
    names: Vec<String>,
) -> Result<(), Stop> {
    if names.len() > limits::SITE_LOCAL_BUCKETS_NAMED {
        return malformed("too many local buckets for one entry");
    }
    for name in names {
        let Some(named) = txn.get(&BucketNameKey(name.clone()))? else {
            return Err(Stop::Refused(Refusal::NoSuchBucket, name));
        };
        let mut bucket = apply::buckets::require(txn, named.id)?;
        bucket.is_local = true;
        bucket.awaits_sharing = false;
        bucket.settings = stamps::stored(Some(txn.next_version()));
        txn.put(&BucketKey(bucket.id), &bucket);
        take_name(txn, context, &name)?;
    }
    Ok(())
}

/// The register of a name at one site.
pub(crate) fn read(
    txn: &Transaction<'_>,
    name: &str,
    member: u32,
) -> Result<Option<LocalBucketName>, Stop> {
    let name = name.to_owned();
    Ok(
        match tombstones::register(txn, &RegisterKey::LocalBucket { name, member })? {
            Some(Row::LocalBucket(row)) => Some(row),
            _ => None,
        },
    )
}

/// The first local buckets of all sites.
pub(crate) fn first(txn: &Transaction<'_>) -> Result<Vec<LocalBucketName>, Stop> {
    let rows = txn.scan::<RegisterKey>(
        &RegisterKey::LOCAL_BUCKETS,
        limits::SITE_LOCAL_BUCKETS_NAMED,
    )?;
    let taken = rows
        .into_iter()
        .filter_map(|(_, stored)| match stored.row?.row? {
            Row::LocalBucket(row) if !row.released => Some(row),
            _ => None,
        });
    Ok(taken.collect())
}

/// Tells the other sites that this one has a local bucket.
pub(crate) fn take_name(
    txn: &mut Transaction<'_>,
    context: &Context,
    name: &str,
) -> Result<(), Stop> {
    announce(txn, context, name, false)
}

/// Tells the other sites that a local bucket was deleted or shared.
pub(crate) fn release_name(
    txn: &mut Transaction<'_>,
    context: &Context,
    name: &str,
) -> Result<(), Stop> {
    announce(txn, context, name, true)
}

fn announce(
    txn: &mut Transaction<'_>,
    context: &Context,
    name: &str,
    released: bool,
) -> Result<(), Stop> {
    let position = txn.next_version();
    let row = LocalBucketName {
        name: name.to_owned(),
        member: stored_progress(txn)?.member,
        stamp: stamps::stored(Some(position)),
        released,
    };
    changes::log_at(txn, context, position, record(&row), None)?;
    put(txn, row, position);
    Ok(())
}

fn record(row: &LocalBucketName) -> ChangeRecord {
    ChangeRecord {
        event: ChangeEvent::LocalBucketChanged.into(),
        name: row.name.clone(),
        member: row.member,
        ..ChangeRecord::default()
    }
}

fn put(txn: &mut Transaction<'_>, row: LocalBucketName, position: RowVersion) {
    let key = RegisterKey::LocalBucket {
        name: row.name.clone(),
        member: row.member,
    };
    if row.released {
        tombstones::queue(txn, &key, position);
    }
    let stored = RegisterRow {
        row: Some(SharedRow {
            row: Some(Row::LocalBucket(row)),
        }),
        position: stamps::stored(Some(position)),
    };
    txn.put(&key, &stored);
}

/// Merges the register of a name. Only one site writes it, so the newest stamp wins.
pub(super) fn merge(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    row: LocalBucketName,
) -> Result<(), Stop> {
    let (shortest, longest) = limits::BUCKET_NAME_LEN;
    if !exist(context) {
        return malformed("a row of an unknown kind");
    }
    if !(shortest..=longest).contains(&row.name.len()) {
        return malformed("the name of a local bucket");
    }
    let own = read(txn, &row.name, row.member)?;
    if accounts::is_newer(source, &row.stamp, own.map(|own| own.stamp))? {
        let position = source.log(txn, context, record(&row))?;
        put(txn, row.clone(), position);
        correct_own(txn, context, &row)?;
    }
    Ok(())
}

/// A restored site gets its later registers back, but not the changes of its local buckets. It tells what it really has.
fn correct_own(
    txn: &mut Transaction<'_>,
    context: &Context,
    row: &LocalBucketName,
) -> Result<(), Stop> {
    if row.member != stored_progress(txn)?.member {
        return Ok(());
    }
    let released = match txn.get(&BucketNameKey(row.name.clone()))? {
        Some(named) => !apply::buckets::require(txn, named.id)?.is_local,
        None => true,
    };
    if released != row.released {
        announce(txn, context, &row.name, released)?;
    }
    Ok(())
}

/// Shares a local bucket. For the other sites it is a new one, whose versions follow step by step.
pub(super) fn share(
    txn: &mut Transaction<'_>,
    context: &Context,
    id: u64,
    origin: Option<&Origin>,
) -> Result<Reply, Stop> {
    let bucket = apply::buckets::require(txn, id)?;
    if !bucket.is_local {
        return Ok(Reply::default());
    }
    // Other sites would serve a part of the fork: an older release at once, and any release if the job ended before the sharing.
    if !bucket.fork_job.is_empty() {
        return Err(Stop::Refused(Refusal::TooSoon, bucket.fork_job));
    }
    let progress = stored_progress(txn)?;
    require_level_of_peers(txn, LEVEL_OF_BUCKET_SHARING, Refusal::OlderSite)?;
    let with_snapshots =
        joining::exists(context) && older_peer(txn, LEVEL_OF_UNITED_STORES)?.is_none();
    if !with_snapshots {
        // Older sites could not tell when they have all versions of a snapshot.
        bucket_snapshots::require_none(txn, &bucket)?;
    }
    if names::find(txn, &SharedBucketKey::of(&bucket))?.is_some() {
        return refuse(Refusal::BucketExists);
    }
    if progress.sharings.len() >= limits::SITE_SHARINGS_MAX {
        return refuse(Refusal::TooMany);
    }
    begin_sharing(txn, context, bucket, with_snapshots, origin)?;
    stamp_next(txn, context)
}

/// Logs a local bucket for the other sites, and adds it to those whose versions are to be stamped.
pub(super) fn begin_sharing(
    txn: &mut Transaction<'_>,
    context: &Context,
    mut bucket: Bucket,
    with_snapshots: bool,
    origin: Option<&Origin>,
) -> Result<(), Stop> {
    let mut progress = stored_progress(txn)?;
    let id = bucket.id;
    let position = txn.next_version();
    bucket.awaits_sharing = false;
    buckets::note_sharing(txn, context, &mut bucket, position)?;
    txn.put(&BucketKey(id), &bucket);
    let record = changes::of_bucket(ChangeEvent::BucketChanged, &bucket);
    changes::log_at(txn, context, position, record, origin)?;
    release_name(txn, context, &bucket.name)?;
    progress.sharings.push(BucketSharing {
        bucket: id,
        name: bucket.name,
        begun: stamps::stored(Some(position)),
        after: VersionKey::keys_with(id, b"").into(),
        with_snapshots,
    });
    txn.put(&ProgressKey, &progress);
    Ok(())
}

/// Whether a bucket has versions that other sites cannot get yet.
pub(crate) fn is_sharing(txn: &Transaction<'_>, bucket: u64) -> Result<bool, Stop> {
    Ok(stored_progress(txn)?
        .sharings
        .iter()
        .any(|one| one.bucket == bucket))
}

/// Stamps and logs the next versions of a bucket that was local.
pub(super) fn stamp_next(txn: &mut Transaction<'_>, context: &Context) -> Result<Reply, Stop> {
    let Some(mut progress) = txn
        .get(&ProgressKey)?
        .filter(|row| !row.sharings.is_empty())
    else {
        return Ok(Reply::default());
    };
    super::serving::require_caught_up(context)?;
    // The buckets take turns, so that a small one does not wait for a large one.
    let mut sharing = progress.sharings.remove(0);
    if let Some(bucket) = txn.get(&BucketKey(sharing.bucket))? {
        let next = sums::versions_after(txn, &sharing.after, Some(bucket.id), STAMPED_PER_ENTRY)?;
        let goes_on = next.len() == STAMPED_PER_ENTRY;
        for (place, row) in next {
            sharing.after = place.encode().into();
            if row.version < sharing.begun && !planted(Bug::ExchangeSharingUnstamped) {
                stamp(txn, context, &bucket, place)?;
            }
        }
        if goes_on {
            progress.sharings.push(sharing);
        } else {
            super::bucket_snapshots::share(txn, context, &sharing)?;
        }
    }
    txn.put(&ProgressKey, &progress);
    Ok(reply_with(u64::from(!progress.sharings.is_empty())))
}

fn stamp(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    place: VersionKey,
) -> Result<(), Stop> {
    let name = TombstoneKey {
        bucket: SharedBucketKey::of(bucket),
        key: place.key,
        version: place.version,
    };
    let Some((_, mut found)) = versions::find(txn, &name)? else {
        return Ok(());
    };
    let before = found.row.clone();
    let position = txn.next_version();
    let stamps = found.row.stamps.get_or_insert_default();
    let mut shared = encoding::vector(&stamps.shared)?;
    shared.include(encoding::timed(position));
    stamps.shared = encoding::vector_bytes(&shared);
    sums::replace(
        txn,
        context,
        (bucket.id, &name.key),
        Some(&before),
        &found.row,
    )?;
    // A store that joins again has kept its losers, but not their list.
    super::losers::save(txn, (bucket.id, &name.key), &mut found)?;
    // Without the id of the bucket, the bytes count for the lag, but not as written by a client.
    let record = ChangeRecord {
        bucket: 0,
        bucket_owner: name.bucket.owner,
        written: found.row.length,
        ..changes::of_object(ChangeEvent::RowMerged, bucket, &name.key, &found.row)
    };
    changes::log_at(txn, context, position, record, None)
}
