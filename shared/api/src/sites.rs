//! Multi-site replication: the status of the sites, their membership, and the comparison of buckets.
//!
//! Requests leave out the unused fields that were added later, because older servers refuse fields that they do not know.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The permission for one cluster to join within an hour.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SiteToken {
    /// The token.
    pub token: String,
}

/// The join tokens that can still be used.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct TokenList {
    /// The tokens, without their secrets.
    pub tokens: Vec<ListedToken>,
}

/// An unused join token.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ListedToken {
    /// The ID, which the audit log also names.
    pub id: String,
    /// When the token expires, in ISO 8601.
    pub expires: String,
    /// The identity or the node that has created the token.
    pub creator: String,
    /// `site`, or the roles of a node.
    pub admits: String,
}

/// The sites as one of them sees them.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[schema(as = Sites)]
pub struct Report {
    /// Whether this cluster is a site, and accepts writes.
    pub state: State,
    /// Why `/health/ready` fails at this gateway, although it answers requests.
    #[serde(default)]
    pub unready: Option<String>,
    /// Why the state or the options of this cluster keep it from replicating, with the remedy.
    #[serde(default)]
    pub cut_off: Option<String>,
    /// The removed sites whose owed versions have never arrived.
    #[serde(default)]
    pub lost: Vec<LostChanges>,
    /// This site.
    pub site: Option<SiteName>,
    /// The other sites.
    pub peers: Vec<PeerReport>,
    /// The deletions that this site remembers for the others.
    pub tombstones: u64,
    /// The open conflicts in buckets whose owners decide them.
    pub undecided_conflicts: u64,
    /// The chunks that this site cannot read, if it can tell that now.
    #[serde(default)]
    pub unreadable_chunks: Option<u64>,
    /// Buckets of other sites that clients cannot reach here, because a local bucket or one of another owner has their name.
    pub shadowed_buckets: Vec<ShadowedBucket>,
    /// What merges at this site have made stricter in the last week, and claim mappings in conflict, oldest first.
    #[serde(default)]
    pub restrictions: Vec<MergeRestriction>,
    /// The limits for what this site receives.
    pub bandwidth: Bandwidth,
    /// What the new buckets of this site are like.
    #[serde(default)]
    pub new_buckets: Option<NewBuckets>,
    /// Up to 1,000 local buckets of all sites.
    #[serde(default)]
    pub local_buckets: Vec<LocalBucket>,
    /// The buckets of this site whose sharing is unfinished. What the other sites lack is unknown meanwhile.
    #[serde(default)]
    pub sharing_buckets: Vec<String>,
    /// What the operator must know about a join. Only its response has this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub join_warnings: Vec<String>,
}

/// The owed versions of a site that was removed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LostChanges {
    /// The name that the site had.
    pub site: String,
    /// Its buckets with owed versions.
    pub buckets: Vec<IncompleteBucket>,
}

/// The state of a cluster among the sites.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[schema(as = SiteState)]
pub enum State {
    /// The cluster is no site.
    #[default]
    Alone,
    /// The site does not have everything of the others yet, and answers no clients.
    Joining,
    /// The site has joined with data. It serves its own buckets, and the sites do not have everything of each other yet.
    Uniting,
    /// The site was restored from a backup, and accepts no writes until it has heard from all others.
    CatchingUp,
    /// The site accepts writes.
    Ready,
    /// Another site has removed this one. It accepts no writes.
    Removed,
}

impl State {
    /// Returns why a site in this state accepts no writes, if it does not.
    #[must_use]
    pub fn refusal(self) -> Option<&'static str> {
        match self {
            Self::Alone | Self::Uniting | Self::Ready => None,
            Self::Joining => Some("this site is joining, and has not caught up with the others"),
            Self::CatchingUp => {
                Some("this site was restored, and has not caught up with the others")
            }
            Self::Removed => Some("this site was removed, and exchanges nothing with the others"),
        }
    }

    /// Returns whether load balancers should send clients elsewhere.
    #[must_use]
    pub fn is_closed(self) -> bool {
        matches!(self, Self::Joining | Self::Removed)
    }
}

/// A site.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SiteName {
    /// Its name.
    pub name: String,
    /// Its ID, which no other site has had.
    pub id: String,
    /// The addresses of its gateways.
    pub addresses: Vec<String>,
}

/// Another site.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[schema(as = SitePeer)]
pub struct PeerReport {
    /// Which one it is.
    #[serde(flatten)]
    pub site: SiteName,
    /// The changes of this site that it has not reported to have. This and the next two are null while it has to compare
    /// all rows.
    pub pending_changes: Option<u64>,
    /// The bytes that these changes have written.
    pub pending_bytes: Option<u64>,
    /// The age of the oldest of them, or 0.
    pub lag_seconds: Option<u64>,
    /// When its last batch has arrived.
    pub last_contact: Option<String>,
    /// Whether that is longer ago than on a working line, or a call has failed since.
    #[serde(default)]
    pub is_silent: bool,
    /// How far its clock was ahead of that of this site then.
    pub clock_offset_ms: Option<i64>,
    /// The bytes of batches and chunks that have arrived from it.
    pub received_bytes: u64,
    /// Its versions that are being transferred.
    pub waiting_versions: u64,
    /// Their length.
    pub waiting_bytes: u64,
    /// What this site lacks of it.
    #[serde(default)]
    pub missing: Option<MissingChanges>,
    /// The deleted and overwritten versions that this site keeps until the peer has fetched them.
    #[serde(default)]
    pub held_versions: u64,
    /// Their length.
    #[serde(default)]
    pub held_bytes: u64,
    /// Why its changes, or one of them, do not arrive.
    pub problem: Option<String>,
    /// The site through which it is reached, if neither it nor this one has an address.
    #[serde(default)]
    pub relay: Option<String>,
    /// The options in which its gateways differ from those of this site.
    #[serde(default)]
    pub different_options: Vec<String>,
    /// The buckets that differed at the last comparison of the sums, apart from changes on their way.
    #[serde(default)]
    pub different_buckets: u64,
    /// Whether accounts, their records or access keys differ, apart from changes on their way.
    #[serde(default)]
    pub accounts_differ: bool,
    /// The chunks that it could not read at the last contact, if it could tell.
    #[serde(default)]
    pub unreadable_chunks: Option<u64>,
    /// The unreadable chunks of this site that were replaced by its copies.
    #[serde(default)]
    pub healed_chunks: u64,
    /// Whether a repair that this site has ordered is unfinished.
    #[serde(default)]
    pub repairing: bool,
}

/// A bucket whose name another one has.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ShadowedBucket {
    /// The name.
    pub name: String,
    /// The account that owns it.
    pub owner: String,
}

/// The changes of another site that this one lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MissingChanges {
    /// The time up to which all buckets that are not listed have its changes, if there is one.
    pub complete_until: Option<String>,
    /// The length of its versions that are known to be missing. It may have made further changes since.
    pub bytes: u64,
    /// Its unreadable versions and the changes that wait for them, of the first 1,000 of all sites.
    pub owed_versions: u64,
    /// The buckets that are behind or incomplete.
    pub buckets: Vec<IncompleteBucket>,
    /// Whether there are more buckets or owed versions than these. The numbers are too small then.
    pub is_truncated: bool,
}

impl MissingChanges {
    /// Returns the time up to which all buckets are complete, if there is one.
    #[must_use]
    pub fn all_complete_until(&self) -> Option<&str> {
        let of_buckets = self.buckets.iter().map(|bucket| &bucket.complete_until);
        // These texts sort like their times, and a missing one comes first.
        of_buckets.chain([&self.complete_until]).min()?.as_deref()
    }
}

/// A bucket that lacks changes of another site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IncompleteBucket {
    /// Its name. It is empty for the users, groups, roles and policies of the account.
    pub name: String,
    /// Its account.
    pub owner: String,
    /// The time up to which it has all changes, if there is one.
    pub complete_until: Option<String>,
    /// The changes that wait for their round.
    pub waiting_changes: u64,
    /// The length of the versions that are missing.
    pub missing_bytes: u64,
    /// Whether a round is being merged. That needs no other site, and leads to a later time.
    #[serde(default)]
    pub is_merging: bool,
    /// Its owed versions. With any of them, the bucket is in no state that the other site has had.
    pub owed: Vec<OwedChange>,
}

/// A change that the rest of its bucket has passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OwedChange {
    /// The key.
    pub key: String,
    /// The version.
    pub version_id: String,
    /// Why it is missing.
    pub reason: OwedReason,
}

/// Why a change is owed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum OwedReason {
    /// The other site cannot read the version.
    Unreadable,
    /// The version would replace an object, and waits for the unreadable versions of its bucket.
    Overwrite,
    /// The same for a deletion.
    Deletion,
}

/// Something that a merge at this site has made stricter than a client had left it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MergeRestriction {
    /// When it happened.
    pub time: String,
    /// The account.
    pub account: String,
    /// The bucket, user, group, role, policy or provider. It is empty if the account itself is meant.
    pub name: String,
    /// What has happened, and what an operator can do.
    pub message: String,
}

/// What the buckets are like that clients create at this site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NewBuckets {
    /// Whether they have versioning.
    pub versioning: bool,
    /// Whether they stay at this site.
    pub local: bool,
}

/// A change of the defaults for new buckets. What it leaves out stays as it is.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = SiteDefaultsChange)]
pub struct DefaultsChange {
    /// Whether new buckets get versioning.
    pub versioning: Option<bool>,
    /// Whether new buckets stay at this site.
    pub local: Option<bool>,
}

/// Asks to share a local bucket.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ShareRequest {
    /// Its name.
    pub bucket: String,
}

/// A bucket that stays at its site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LocalBucket {
    /// Its name.
    pub name: String,
    /// The name of the site.
    pub site: String,
}

/// What an operator wants repaired.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = SiteRepairRequest)]
pub struct RepairRequest {
    /// At most 32 buckets. Without any, all are meant.
    pub buckets: Vec<String>,
}

/// The name and the addresses of a site.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NewSite {
    /// The name.
    pub name: Option<String>,
    /// Where the other sites reach its gateways, as `HOST:PORT` or as a URL. A site without any calls the others.
    pub addresses: Vec<String>,
    /// For the token of a site without an address: where it calls the joining cluster.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub call: Vec<String>,
    /// The buckets that the first site does not share.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub local: Vec<String>,
    /// Whether the new buckets of the first site get versioning. By default they do not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub versioning: Option<bool>,
}

/// A request to join the site that has made a token.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Joining {
    /// The token.
    pub token: String,
    /// The name of the joining site.
    pub name: String,
    /// Where the other sites reach its gateways, as `HOST:PORT` or as a URL. A site without any calls the others.
    #[serde(default)]
    pub addresses: Vec<String>,
    /// The buckets of this store that it does not share.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub local: Vec<String>,
    /// Whether the operator accepts the `new_access` that the join gives.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_access: bool,
    /// Whether a returning site may drop what the others have forgotten.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drop_forgotten: bool,
    /// Whether accounts may get new numbers if the other store uses theirs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub renumber: bool,
    /// Only for a check: the `next` of the previous check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
}

impl std::fmt::Debug for Joining {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Joining({}, {:?}, ..)", self.name, self.addresses)
    }
}

/// How a cluster joins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum JoinKind {
    /// It has nothing to share.
    #[default]
    Empty,
    /// It brings buckets, accounts or keys.
    WithData,
    /// It was one of these sites, and was removed.
    Return,
}

/// What a join would meet.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct JoinCheck {
    /// How the cluster joins.
    pub kind: JoinKind,
    /// Up to 1,000 names that both stores use, each with its remedy.
    pub collisions: Vec<String>,
    /// Up to 1,000 cases in which somebody of one store may get access to the other one.
    pub new_access: Vec<String>,
    /// Whether the other sites have forgotten deletions that a returning site lacks.
    pub has_forgotten: bool,
    /// What the join would delete here because the other sites have deleted it. For a return, this is about one page of the
    /// rows of this site.
    pub dropped: Vec<String>,
    /// Up to 1,000 buckets that a former member has in common with the sites. They are merged.
    #[serde(default)]
    pub merged_buckets: Vec<String>,
    /// The value of `after` for the next page, unless this is the last one.
    pub next: Option<String>,
    /// The accounts that need a new number.
    pub renumbered: Vec<NumberChange>,
    /// The closed accounts that give way to accounts with their IDs. Only the server uses this field.
    #[serde(skip)]
    pub given_up: Vec<String>,
    /// Why the join would be refused.
    pub refusal: Option<String>,
}

/// An account that needs a new number.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NumberChange {
    /// Its ID.
    pub account: String,
    /// The 12 digits in its ARNs so far.
    pub old: String,
    /// Those after the join.
    pub new: String,
}

/// Asks a site to leave the others.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LeaveRequest {
    /// Whether it leaves although changes are still on their way.
    pub force: bool,
}

/// The result of leaving.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SiteDeparture {
    /// The name that the site had.
    pub name: String,
    /// Whether no other site has heard of it, so that an operator must remove it there.
    pub needs_removal: bool,
}

/// What is equal at two sites if they have the same bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BucketDigest)]
pub struct Digest {
    /// The sum of all versions with their attributes, or null while older versions are still being added.
    pub versions: Option<String>,
    /// The hash of the settings.
    pub settings: String,
    /// The number of versions and delete markers.
    pub count: u64,
    /// Their length, with their annotations.
    pub bytes: u64,
}

/// A part of the comparison of a bucket.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[schema(as = BucketDifferences)]
pub struct Comparison {
    /// Whether the bucket is local, so that nothing was compared.
    #[serde(default)]
    pub local: bool,
    /// The digest at this site.
    pub here: Option<Digest>,
    /// The digest at the other site, if it has the bucket.
    pub there: Option<Digest>,
    /// Whether each site had all changes of the other one. If not, differences can be changes that are on their way.
    pub in_step: bool,
    /// The next versions that differ.
    pub differences: Vec<Difference>,
    /// Whether this site cannot read further data now, which may belong to the bucket.
    #[serde(default)]
    pub unavailable_here: bool,
    /// The same for the other site.
    #[serde(default)]
    pub unavailable_there: bool,
    /// In the last part: whether both sites have named the damage that they know of.
    #[serde(default)]
    pub covers_data: bool,
    /// Where the comparison goes on, or null at its end.
    pub next: Option<String>,
}

/// A version in which two sites differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SiteDifference)]
pub struct Difference {
    /// The key.
    pub key: String,
    /// The version.
    pub version_id: String,
    /// Whether this site has it.
    pub here: bool,
    /// Whether the other site has it. If both have, its attributes differ.
    pub there: bool,
    /// Why one site lacks its data. `here` and `there` then only tell which site that is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<DataFault>,
}

/// Why a site lacks the data of a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DataFault {
    /// The site has lost its bytes, or those of an annotation.
    Unreadable,
    /// It is the first version of the bucket that other sites owe to the site.
    Owed,
}

/// Which of two conflicting versions becomes the current one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[schema(as = ConflictPolicy)]
pub enum Policy {
    /// The newer one.
    LastWriter,
    /// The one of the preferred site.
    PreferredSite,
    /// The newer one, until the owner of the bucket has decided.
    Manual,
}

/// How sites treat the changes of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SiteOptions)]
pub struct BucketOptions {
    /// Always true, because every bucket keeps the order of a site's changes.
    pub ordered: bool,
    /// Who decides conflicts.
    pub conflicts: Policy,
    /// The name of the preferred site, if that is the policy.
    pub preferred_site: Option<String>,
}

/// A change of the multi-site options of a bucket. What it leaves out stays as it is.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = SiteOptionsChange)]
pub struct OptionsChange {
    /// Ignored, because every bucket is ordered. The command line of 0.5.0 sends it.
    pub ordered: Option<bool>,
    /// Who decides conflicts.
    pub conflicts: Option<Policy>,
    /// The site that wins conflicts. It implies its policy.
    pub preferred_site: Option<String>,
}

/// Some conflicts of a bucket, in the order of their keys.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Conflicts)]
pub struct ConflictPage {
    /// The conflicts.
    pub conflicts: Vec<ListedConflict>,
    /// Where the next page begins, or null after the last one.
    pub next: Option<String>,
}

/// A conflict. It is listed for as long as its older version exists.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ListedConflict {
    /// The key.
    pub key: String,
    /// The older version.
    pub older: SiteVersion,
    /// The ID of the newer one.
    pub newer_version_id: String,
    /// The current version now.
    pub current: SiteVersion,
    /// Whether no site has written the key since it knew both.
    pub open: bool,
    /// Whether both are null versions with the same ETag. Such a conflict is not open.
    #[serde(default)]
    pub same_content: bool,
}

/// A version with the site that has written it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SiteVersion {
    /// Its ID.
    pub version_id: String,
    /// The name of the site, unless that was removed.
    pub site: Option<String>,
    /// When it was committed. This time selects the version in a read of the past.
    pub time: String,
    /// Its length.
    pub size: u64,
    /// Whether it is a delete marker.
    pub delete_marker: bool,
}

/// The limits for what a site receives, as an operator has typed them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = SiteBandwidth)]
pub struct Bandwidth {
    /// The limit outside of all periods, such as `10MB`. There is none without it.
    pub limit: Option<String>,
    /// Periods with another limit, such as `mon-fri 08:00-18:00 1MB`, in UTC. The first one that contains a time applies.
    pub schedule: Vec<String>,
}
