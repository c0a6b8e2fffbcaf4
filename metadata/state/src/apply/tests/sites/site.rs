//! Several state machines, and what their gateways would do between them.

use cairn_model::format_version::FEATURE_LEVEL;
use cairn_wire::metadata::change_sites::Change;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{
    BeginSite, Bucket, BumpGeneration, ChangeSites, CountUsage, DeleteVersion, DeleteVersions,
    DeltaAnswer, GetDelta, GetDigest, GetSiteProgress, MergeDelta, PurgeTombstones, PutObjectLock,
    RaiseLevel, Retention, ScanVersions, SharedMember, SiteDelta, SiteProgress, TrimChanges,
    Versioning, site_delta,
};

use super::super::*;
use crate::keyspace::bucket::{BucketKey, BucketNameKey, BucketSettingKey, BucketSettingRow};
use crate::keyspace::cluster::{ClusterKey, CountersKey};
use crate::keyspace::object::{ObjectKey, ObjectRow};
use crate::keyspace::partition::PartitionKey;
use crate::keyspace::site::{FormerBucketKey, PurgeKey, SharedBucketKey, TombstoneKey};
use crate::keyspace::user::RecordKey;
use crate::keyspace::version::VersionKey;
use crate::testing::begin;
use crate::testing::versions::put_versioning;

pub(super) const PHOTOS: &str = "photos";

/// A cluster with an open session.
#[derive(Clone)]
pub(super) struct Site {
    pub(super) state: State,
    session: u64,
}

/// The buckets with their settings, and the versions with their bucket, their key and whether they are current. All that
/// only has a meaning in one site is left out.
#[derive(Debug, PartialEq)]
pub(super) struct Contents {
    pub(super) buckets: BTreeMap<String, (Bucket, Vec<(u8, BucketSettingRow)>)>,
    pub(super) versions: BTreeMap<Bytes, (String, Vec<u8>, bool, ObjectRow)>,
}

pub(super) fn sites(change: Change) -> Command {
    Command::ChangeSites(ChangeSites {
        change: Some(change),
        origin: None,
    })
}

pub(super) fn member(member: u32) -> SharedMember {
    SharedMember {
        member,
        name: format!("site-{member}"),
        addresses: vec!["gateway:9200".to_owned()],
        public_key: vec![member as u8; 32].into(),
        token: vec![member as u8].into(),
        ..SharedMember::default()
    }
}

pub(super) fn begin_site(own: u32, sponsor: u32) -> Command {
    sites(Change::Begin(Box::new(BeginSite {
        member: Some(member(own)),
        sponsor: (sponsor != 0).then(|| member(sponsor)),
        sum_key: vec![7; 16].into(),
        ..BeginSite::default()
    })))
}

/// Returns sites that are in step. The first one has brought the bucket `photos`, with the null version `old` from before
/// feature level 8.
pub(super) fn joined<const N: usize>() -> [Site; N] {
    joined_at([FEATURE_LEVEL; N])
}

/// Like [`joined`], with the feature level of each site.
pub(super) fn joined_at<const N: usize>(levels: [u32; N]) -> [Site; N] {
    let mut state = State::with_bucket();
    state.done(put_inline("old", b"before"));
    let mut first = Site::at_level(state, 1, levels[0]);
    first.state.done(secrets::seal(&["alice-key"], true));
    first
        .state
        .done(Command::CountUsage(CountUsage { bucket: 1 }));
    first.state.done(put_versioning(Versioning::Enabled));
    first.state.done(begin_site(1, 0));
    let mut all = vec![first];
    for number in 2..=N as u32 {
        let mut site = Site::at_level(empty_state(), number, levels[number as usize - 1]);
        all[0].state.done(sites(Change::Add(member(number))));
        site.state.done(begin_site(number, 1));
        all.push(site);
    }
    converge(&mut all);
    all.try_into().ok().unwrap()
}

/// Lets each site pull from all others and purge, until nothing changes any more.
pub(super) fn converge(all: &mut [Site]) {
    let latest = all.iter().map(|site| site.state.now_ms).max().unwrap();
    all.iter_mut().for_each(|site| site.state.now_ms = latest);
    for _ in 0..20 {
        let before: Vec<_> = all.iter().map(Site::progress).collect();
        for (to, from) in (0..all.len().pow(2))
            .map(|pair| (pair / all.len(), pair % all.len()))
            .collect::<Vec<_>>()
        {
            if let Ok([receiver, sender]) = all.get_disjoint_mut([to, from]) {
                receiver.pull(sender);
            }
        }
        all.iter_mut().for_each(Site::purge);
        if all.iter().map(Site::progress).eq(before) {
            return;
        }
    }
    panic!("the exchange never ends");
}

/// Checks that the sites have equal contents, consistent rows and no tombstones. Returns the contents.
#[track_caller]
pub(super) fn assert_equal(all: &[Site]) -> Contents {
    assert!(all.iter().all(|site| site.tombstones() == 0));
    assert_equal_rows(all)
}

/// Like [`assert_equal`], but tombstones may have stayed for a removed site.
#[track_caller]
pub(super) fn assert_equal_rows(all: &[Site]) -> Contents {
    let contents = all[0].contents();
    for site in all {
        assert_eq!(site.contents(), contents);
        assert_eq!(
            site.state.rows_of::<RecordKey>(),
            all[0].state.rows_of::<RecordKey>()
        );
        assert_eq!(site.sum_of_accounts(), all[0].sum_of_accounts());
        audit::check(&site.state);
        site.check_sums();
    }
    contents
}

fn empty_state() -> State {
    let mut state = State {
        now_ms: 1_000_000,
        ..State::default()
    };
    state.done(init());
    state
}

impl Site {
    /// A cluster without accounts. Its site number is `number`.
    pub(super) fn empty(number: u32) -> Self {
        Self::of(empty_state(), number)
    }

    /// Raises a cluster to the highest level, with a site number.
    pub(super) fn of(state: State, site: u32) -> Self {
        Self::at_level(state, site, FEATURE_LEVEL)
    }

    pub(super) fn at_level(state: State, number: u32, level: u32) -> Self {
        let mut site = Self { state, session: 0 };
        site.raise(level, number);
        site.state.done(secrets::use_key(1));
        site.begin_session();
        site
    }

    pub(super) fn upgrade(&mut self) {
        self.raise(FEATURE_LEVEL, self.progress().member);
    }

    fn raise(&mut self, level: u32, site: u32) {
        self.state.done(Command::RaiseLevel(RaiseLevel {
            level,
            last_session: self.session,
            site,
        }));
    }

    fn begin_session(&mut self) {
        let Command::BeginSession(session) = begin() else {
            unreachable!()
        };
        let level = FEATURE_LEVEL;
        self.session = self
            .state
            .done(Command::BeginSession(BeginSession { level, ..session }))
            .number;
    }

    /// Continues as after a restore from a backup of this state.
    pub(super) fn restore(&mut self, site: u32) {
        self.state.done(Command::BumpGeneration(BumpGeneration {
            site,
            ..BumpGeneration::default()
        }));
        self.begin_session();
    }

    pub(super) fn run(&mut self, command: Command) -> Reply {
        self.state.run_in(self.session, command)
    }

    /// The id of a bucket, or one that no bucket has.
    pub(super) fn id(&self, bucket: &str) -> u64 {
        let row = self.state.row(&BucketNameKey(bucket.to_owned()));
        row.map_or(u64::MAX, |row| row.id)
    }

    /// Uploads of chunks in the present session.
    pub(super) fn upload(&mut self, chunks: &[u8]) -> Place {
        let generation = self.state.row(&ClusterKey).unwrap().generation as u16;
        let renumbered = |stamp: &Bytes| {
            let stamp = Incarnation::from_bytes(stamp).unwrap();
            Bytes::copy_from_slice(
                &Incarnation {
                    generation,
                    ..stamp
                }
                .to_bytes(),
            )
        };
        let epoch = self.state.rows_of::<PartitionKey>()[0].1.epoch;
        let extent = |name: &u8| {
            let extent = self.state.extent(self.session, *name);
            let incarnation = renumbered(&extent.incarnation);
            ExtentWrite {
                incarnation,
                epoch,
                ..extent
            }
        };
        let extents = chunks.iter().map(extent).collect();
        let manifest = renumbered(&self.state.stamp(self.session));
        Place::Extents(Extents { manifest, extents })
    }

    /// Writes an object with these chunks. Without chunks, its bytes are its key.
    pub(super) fn put(&mut self, bucket: &str, key: &str, chunks: &[u8]) -> Reply {
        let place = match chunks {
            [] => Place::Inline(Bytes::copy_from_slice(key.as_bytes())),
            chunks => self.upload(chunks),
        };
        let Command::PutObject(put) = put_content(key, place) else {
            unreachable!()
        };
        let bucket = self.id(bucket);
        self.run(Command::PutObject(PutObject { bucket, ..put }))
    }

    /// Writes a delete marker.
    pub(super) fn mark(&mut self, bucket: &str, key: &str) -> Reply {
        let Command::DeleteObjects(command) = delete(key) else {
            unreachable!()
        };
        let bucket = self.id(bucket);
        self.run(Command::DeleteObjects(DeleteObjects { bucket, ..command }))
    }

    /// The id of the bucket and the key of a version that this site has.
    pub(super) fn place_of(&self, version: &Bytes) -> (u64, Bytes) {
        let (bucket, key, ..) = &self.contents().versions[version];
        (self.id(bucket), key.clone().into())
    }

    /// Deletes a version with the permission to bypass governance mode.
    pub(super) fn delete(&mut self, version: &Bytes) -> Refusal {
        let (bucket, key) = self.place_of(version);
        let item = DeleteVersion {
            key,
            version: version.clone(),
            conditions: None,
        };
        let reply = self.run(Command::DeleteVersions(DeleteVersions {
            bucket,
            items: vec![item],
            bypass_governance: true,
            ..DeleteVersions::default()
        }));
        reply
            .deleted
            .first()
            .map_or(reply.refusal(), |outcome| outcome.refusal())
    }

    pub(super) fn lock(
        &mut self,
        version: &Bytes,
        retention: Option<Retention>,
        legal_hold: Option<bool>,
    ) -> Refusal {
        let (bucket, key) = self.place_of(version);
        let command = PutObjectLock {
            bucket,
            key,
            version: version.clone(),
            retention,
            legal_hold,
            bypass_governance: true,
            origin: None,
        };
        self.run(Command::PutObjectLock(command)).refusal()
    }

    pub(super) fn trim(&mut self) {
        let before = Bytes::from_static(&[0xff; 12]);
        self.state
            .done(Command::TrimChanges(TrimChanges { before }));
    }

    pub(super) fn purge(&mut self) {
        while self
            .state
            .done(Command::PurgeTombstones(PurgeTombstones {
                last: Bytes::from_static(&[0xff; 12]),
            }))
            .number
            == 1
        {}
    }

    pub(super) fn progress(&self) -> SiteProgress {
        match self
            .state
            .answer(Asked::GetSiteProgress(GetSiteProgress {}))
        {
            Kind::SiteProgress(progress) => progress,
            other => panic!("{other:?}"),
        }
    }

    /// Asks another site for the next delta.
    pub(super) fn ask(&self, sender: &Self, limit: u32) -> DeltaAnswer {
        let (own, member) = (self.progress(), sender.progress().member);
        let peer = own.peers.into_iter().find(|peer| peer.member == member);
        let query = GetDelta {
            member: own.member,
            vector: own.vector,
            is_joining: own.is_joining,
            cursor: peer.unwrap_or_default().cursor,
            limit,
            ..GetDelta::default()
        };
        match sender.state.answer(Asked::GetDelta(query)) {
            Kind::Delta(answer) => answer,
            other => panic!("{other:?}"),
        }
    }

    /// Uploads the chunks of a delta, and merges it.
    pub(super) fn merge(&mut self, mut delta: SiteDelta) -> Reply {
        for row in &mut delta.rows {
            if let Some(Row::Version(version)) = &mut row.row
                && let Some(Content {
                    place: Some(place), ..
                }) = &mut version.content
                && let Place::Extents(list) = &place
            {
                *place = self.upload(&chunks(list));
            }
        }
        let delta = Some(delta);
        self.run(Command::MergeDelta(MergeDelta { delta }))
    }

    /// Merges deltas of another site until it has no more, or one is refused.
    pub(super) fn pull(&mut self, sender: &Self) {
        while let Some(delta) = self.ask(sender, 5).delta {
            let is_last = delta.extent == Some(site_delta::Extent::Whole(true));
            let reply = self.merge(delta);
            assert_expected(&reply);
            if is_last || reply.refusal() != Refusal::None {
                return;
            }
        }
    }

    /// Checks that the sum of each bucket is that of its versions.
    pub(super) fn check_sums(&self) {
        let mut buckets = self.state.rows_of::<BucketKey>();
        buckets.retain(|(_, bucket)| !bucket.is_local);
        for (_, Bucket { name, owner, .. }) in buckets {
            let scan = ScanVersions {
                bucket: name.clone(),
                owner: owner.clone(),
                ..ScanVersions::default()
            };
            let digest = self.state.answer(Asked::GetDigest(GetDigest {
                bucket: name,
                owner,
            }));
            match (digest, self.state.answer(Asked::ScanVersions(scan))) {
                (Kind::Digest(digest), Kind::Scanned(scanned)) => {
                    assert_eq!(digest.versions, scanned.sum)
                }
                other => panic!("{other:?}"),
            }
        }
    }

    pub(super) fn sum_of_accounts(&self) -> Bytes {
        match self.state.answer(Asked::GetDigest(GetDigest::default())) {
            Kind::Digest(digest) if digest.exists => digest.settings,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn tombstones(&self) -> usize {
        let buckets = self.state.rows_of::<SharedBucketKey>().into_iter();
        let buckets = buckets.filter(|(_, row)| row.bucket.as_ref().unwrap().deleted);
        buckets.count()
            + self.state.rows_of::<FormerBucketKey>().len()
            + self.state.rows_of::<TombstoneKey>().len()
            + self.state.rows_of::<PurgeKey>().len()
            + self.state.row(&CountersKey).unwrap().tombstones as usize
    }

    pub(super) fn contents(&self) -> Contents {
        let bucket = |(_, row): (BucketKey, Bucket)| {
            let settings = self.state.rows_of::<BucketSettingKey>().into_iter();
            let settings = settings.filter(|(key, _)| key.bucket == row.id);
            let settings = settings.map(|(key, setting)| (key.kind, setting)).collect();
            let shared = Bucket {
                id: 0,
                settings: Bytes::new(),
                versioning_stamp: Bytes::new(),
                owner_number: 0,
                domain: 0,
                ..row
            };
            (shared.name.clone(), (shared, settings))
        };
        let newest = self.state.rows_of::<ObjectKey>().into_iter();
        let newest = newest.map(|(key, row)| self.version(key.bucket, key.key, true, row));
        let older = self.state.rows_of::<VersionKey>().into_iter();
        let older = older.map(|(key, row)| self.version(key.bucket, key.key, false, row));
        Contents {
            buckets: self
                .state
                .rows_of::<BucketKey>()
                .into_iter()
                .map(bucket)
                .collect(),
            versions: newest.chain(older).collect(),
        }
    }

    /// Describes a version, with its bytes or the names of its chunks as its content.
    fn version(
        &self,
        bucket: u64,
        key: Vec<u8>,
        is_current: bool,
        mut row: ObjectRow,
    ) -> (Bytes, (String, Vec<u8>, bool, ObjectRow)) {
        let bytes = match (
            row.inline().unwrap(),
            row.content.take().and_then(|content| content.place),
        ) {
            (Some(inline), _) => self.state.row(&inline).unwrap().bytes,
            (None, Some(Place::Extents(list))) => chunks(&list).into(),
            (None, Some(Place::Inline(bytes))) => bytes,
            _ => Bytes::new(),
        };
        row.content.get_or_insert_default().place = Some(Place::Inline(bytes));
        // A site drops these until it is upgraded.
        if let Some(stamps) = &mut row.stamps {
            (stamps.acl_history, stamps.tags_history) = (None, None);
        }
        let bucket = self.state.row(&BucketKey(bucket)).unwrap().name;
        (row.version.clone(), (bucket, key, is_current, row))
    }
}

fn chunks(list: &Extents) -> Vec<u8> {
    list.extents.iter().map(|extent| extent.sha256[0]).collect()
}

/// Checks that a delta was merged, or refused as a whole by the rules of the exchange.
#[track_caller]
pub(super) fn assert_expected(reply: &Reply) {
    let is_ruled = matches!(reply.refusal(), Refusal::RowChanged | Refusal::TooSoon)
        && !reply.detail.is_empty();
    assert!(is_ruled || reply.refusal() == Refusal::None, "{reply:?}");
}
