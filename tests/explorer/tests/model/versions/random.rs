//! Random histories of several keys. After each request, all queries are compared with the model.

use bytes::Bytes;
use cairn_explorer::versions::listing::{After, Listing};
use cairn_explorer::versions::order::{Told, are_logged, told};
use cairn_explorer::versions::{
    Act, Bucket, Condition, Content, DefaultRetention, Key, Lock, Mode, Moment, Number, Quota,
    Retention, TEXTS, Which,
};
use cairn_model::format_version::{FEATURE_LEVEL, LEVEL_OF_STAMPS};
use cairn_model::limits;
use cairn_state::keyspace::cluster::CountersKey;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    AcceptClock, BeginDelete, ChangeEvent, ChangeRecord, ChangesAnswer, GetChanges, ListObjects,
    TrimChanges,
};
use proptest::collection::vec;
use proptest::prelude::*;

use super::planted;
use super::product::{CHUNK, Product, same};

const KEYS: &[Key] = &["a", "a/b", "a/c", "b"];
const MINUTE_MS: u64 = 60_000;
/// More entries than row versions of one millisecond can tell apart.
const ENTRIES_PER_MILLISECOND: u32 = 300;

/// Random numbers from which a request and some queries are made.
#[derive(Clone, Debug)]
struct Wish {
    kind: u8,
    key: usize,
    other: usize,
    pick: usize,
    small: u32,
    is_so: bool,
}

fn wish() -> impl Strategy<Value = Wish> {
    let keys = 0..KEYS.len();
    let numbers = (
        0_u8..43,
        keys.clone(),
        keys,
        any::<usize>(),
        1_u32..9,
        any::<bool>(),
    );
    numbers.prop_map(|(kind, key, other, pick, small, is_so)| Wish {
        kind,
        key,
        other,
        pick,
        small,
        is_so,
    })
}

impl Wish {
    fn key(&self) -> Key {
        KEYS[self.key]
    }

    fn only_if(&self) -> Condition {
        match self.pick % 5 {
            0 => Condition::Absent,
            1 => Condition::Etag(self.small),
            _ => Condition::None,
        }
    }

    fn retention(&self, now_ms: u64) -> Retention {
        let end = now_ms + u64::from(self.small) * 20 * MINUTE_MS;
        match self.pick % 3 {
            0 => Retention::Nothing,
            1 => Retention::Governance(end),
            _ => Retention::Compliance(end),
        }
    }

    fn write(&self, has_lock: bool, now_ms: u64) -> Act {
        let length = match self.kind % 3 {
            0 => CHUNK * u64::from(1 + self.small % 3),
            _ => u64::from(self.small) * 10 - 10,
        };
        let lock = Lock {
            retention: self.retention(now_ms),
            is_held: self.is_so,
        };
        Act::Put {
            key: self.key(),
            content: Content {
                etag: self.small,
                length,
            },
            tags: u8::from(self.is_so),
            // In a bucket without object lock, such a request is refused.
            lock: if has_lock || self.pick.is_multiple_of(16) {
                lock
            } else {
                Lock::default()
            },
            only_if: self.only_if(),
        }
    }

    /// The request, and a version that it may name.
    fn act(&self, bucket: &Bucket, number: Number, now_ms: u64) -> Act {
        let (key, bypass) = (self.key(), self.is_so);
        match self.kind {
            0..=7 => self.write(bucket.has_lock, now_ms),
            8 | 9 => Act::Complete {
                key,
                content: Content {
                    etag: self.small,
                    length: CHUNK,
                },
            },
            10..=12 => Act::Copy {
                from: key,
                number,
                to: KEYS[self.other],
                etag: self.small,
                annotations: self.is_so,
            },
            13..=16 => Act::Delete {
                key,
                only_if: self.only_if(),
            },
            17..=21 => Act::DeleteVersion {
                key,
                which: match self.pick % 4 {
                    0 => Which::Null,
                    _ => Which::Number(number),
                },
                bypass,
            },
            _ => self.setting(number, now_ms),
        }
    }

    fn setting(&self, number: Number, now_ms: u64) -> Act {
        let (key, bypass) = (self.key(), self.is_so);
        let small = u8::try_from(self.small).unwrap();
        match self.kind {
            22 => Act::PutTags {
                key,
                number,
                tags: small - 1,
            },
            23 => Act::PutList {
                key,
                number,
                list: small - 1,
            },
            24 | 25 => Act::Retain {
                key,
                number,
                retention: self.retention(now_ms),
                bypass,
            },
            26 => Act::Hold {
                key,
                number,
                is_held: self.is_so,
            },
            27..=29 => Act::SetMode(Mode::Enabled),
            30 => Act::SetMode(Mode::Suspended),
            31 => Act::EnableLock(self.is_so.then_some(DefaultRetention {
                is_compliance: self.pick.is_multiple_of(2),
                days: self.small,
            })),
            36..=40 => Act::Annotate {
                key,
                number,
                name: small % 3,
                text: u8::try_from(self.pick / 3 % usize::from(TEXTS)).unwrap(),
            },
            _ => Act::SetQuota(Quota {
                versions: u64::from(self.small) % 8 * 3,
                bytes: u64::from(self.small % 2) * 8 * CHUNK,
            }),
        }
    }

    fn listing(&self, number: Number) -> Listing {
        let version = match self.pick % 3 {
            0 => Which::Null,
            _ => Which::Number(number),
        };
        let other = KEYS[self.other].to_owned();
        Listing {
            prefix: ["", "a", "a/", "b"][self.pick / 3 % 4].to_owned(),
            delimiter: ["", "/"][usize::from(self.is_so)].to_owned(),
            after: match self.kind % 4 {
                0 => After::Start,
                1 => After::Name(other),
                2 => After::Name("a/".to_owned()),
                _ => After::Version(self.key().to_owned(), version),
            },
            limit: usize::try_from(self.small).unwrap(),
        }
    }
}

/// The product and the model after the same requests.
struct World {
    product: Product,
    bucket: Bucket,
    /// State-machine time after the last entry.
    time_ms: u64,
    /// Whether a jump of the clock waits for an operator.
    is_suspended: bool,
    log: Vec<ChangeRecord>,
    /// Number of changes that were trimmed.
    trimmed: usize,
}

impl World {
    fn new(level: u32) -> Self {
        let product = Product::at_level(level);
        Self {
            time_ms: product.state.now_ms,
            log: product.state.changes(&Bytes::new()),
            product,
            bucket: Bucket::default(),
            is_suspended: false,
            trimmed: 0,
        }
    }

    /// A version of the key, or any other number.
    fn number(&self, wish: &Wish) -> Number {
        let versions = self.bucket.versions(wish.key());
        let other = Number::try_from(wish.pick).unwrap() % (self.product.written() + 1);
        let version = versions.get(wish.pick % (versions.len() + 1));
        version.map_or(other, |version| version.number)
    }

    /// Moves state-machine time forward, as every entry does. It stays while the clock is behind.
    fn advance(&mut self) {
        let stamp_ms = self.product.state.now_ms;
        self.is_suspended |= stamp_ms > self.time_ms + limits::CLOCK_JUMP_MAX_MS;
        self.time_ms = self.time_ms.max(stamp_ms);
    }

    /// Applies entries with row versions until no more of them fit into the millisecond.
    fn fill_millisecond(&mut self) {
        self.advance();
        let time_ms = |product: &Product| product.state.row(&CountersKey).unwrap().time_ms;
        for _ in 0..ENTRIES_PER_MILLISECOND {
            self.product
                .state
                .done(Command::BeginDelete(BeginDelete::default()));
            if time_ms(&self.product) > self.time_ms {
                self.time_ms += 1;
                return;
            }
        }
    }

    fn play(&mut self, wish: &Wish) -> Result<(), String> {
        match wish.kind {
            33 => {
                self.product.state.now_ms += u64::from(wish.small) * 10 * MINUTE_MS;
                return Ok(());
            }
            34 => {
                self.advance();
                self.is_suspended = false;
                let accept = Command::AcceptClock(AcceptClock::default());
                self.product.state.done(accept);
                self.log.extend(self.product.new_changes());
                return Ok(());
            }
            41 => {
                // An entry without a stamp would have the time 0.
                let now_ms = &mut self.product.state.now_ms;
                *now_ms = now_ms
                    .saturating_sub(u64::from(wish.small) * MINUTE_MS)
                    .max(1);
                return Ok(());
            }
            42 => {
                self.fill_millisecond();
                return Ok(());
            }
            35 if self.trimmed < self.log.len() => {
                self.advance();
                self.trimmed += wish.pick % (self.log.len() - self.trimmed);
                let before = self.log[self.trimmed].position.clone();
                let trim = Command::TrimChanges(TrimChanges { before });
                self.product.state.done(trim);
                return Ok(());
            }
            _ => self.advance(),
        }
        let act = wish.act(&self.bucket, self.number(wish), self.time_ms);
        let moment = Moment {
            time_ms: self.time_ms,
            is_suspended: self.is_suspended,
            number: self.product.written() + 1,
        };
        let expected = self.bucket.act(moment, &act);
        let answer = self.product.act(&act);
        let (wanted, changes) = match &expected {
            Ok(outcome) => (told(&act, outcome), outcome.changes.as_slice()),
            Err(refusal) => (Told::Refused(*refusal), [].as_slice()),
        };
        same(answer.told, wanted, &act.to_string())?;
        // The model keeps no log of quotas.
        let known = |one: &&ChangeRecord| one.event() != ChangeEvent::QuotaChanged;
        let changed = answer.changes.iter().filter(known);
        let records = changed.map(|one| self.product.record(one));
        let records: Vec<_> = records.collect();
        if !are_logged(changes, &records) {
            return Err(format!("{act}: the change log has {records:?}"));
        }
        self.log.extend(answer.changes);
        Ok(())
    }

    /// Compares random queries with the model.
    fn ask(&self, wish: &Wish) -> Result<(), String> {
        let listing = wish.listing(self.number(wish));
        let page = self.product.compare_page(&self.bucket, KEYS, &listing);
        page.map_err(|why| format!("{listing:?}: {why}"))?;
        let back = u64::try_from(wish.pick % 50).unwrap() * 10 * MINUTE_MS;
        let time_ms = match self.log.get(wish.pick % (2 * self.log.len() + 1)) {
            Some(change) => change.time_ms,
            None => (self.time_ms + MINUTE_MS).saturating_sub(back),
        };
        let found = self.product.as_of(wish.key(), time_ms);
        let expected = self.bucket.as_of(wish.key(), time_ms, self.time_ms);
        same(found, expected, &format!("{} at {time_ms}", wish.key()))?;
        self.list_past(time_ms, wish.small)?;
        self.read_changes(wish)
    }

    /// Lists the objects as they were at a time, in pages.
    fn list_past(&self, time_ms: u64, limit: u32) -> Result<(), String> {
        let mut query = ListObjects {
            bucket: 1,
            limit,
            as_of_ms: Some(time_ms),
            ..ListObjects::default()
        };
        let mut lengths = Vec::new();
        let found = loop {
            let Kind::List(page) = self.product.state.answer(Asked::ListObjects(query.clone()))
            else {
                return Err("there is no listing of the past".to_owned());
            };
            lengths.extend(page.objects.iter().map(|one| one.length));
            if page.earliest_ms != 0 {
                break Err(page.earliest_ms);
            }
            if !page.truncated {
                break Ok(lengths);
            }
            (query.after, query.from) = (page.next_after, page.next_from);
        };
        let objects = KEYS.iter().filter_map(|key| {
            let version = self.bucket.as_of(key, time_ms, self.time_ms);
            let object = version.transpose()?;
            Some(object.map(|one| (!one.is_marker).then_some(one.content.length)))
        });
        let expected: Result<Vec<Option<u64>>, u64> = objects.collect();
        // A bucket without keys knows the same times.
        let earliest = self.bucket.as_of("", time_ms, self.time_ms);
        let expected = earliest.and(expected);
        let expected = expected.map(|all| all.into_iter().flatten().collect());
        same(found, expected, &format!("listing at {time_ms}"))
    }

    /// Reads the change log in pages, from a random position on.
    fn read_changes(&self, wish: &Wish) -> Result<(), String> {
        let from = wish.pick % (self.log.len() + 1);
        let mut after = match from.checked_sub(1) {
            Some(last) => self.log[last].position.clone(),
            None => Bytes::new(),
        };
        let has_gap = from != 0 && from < self.trimmed;
        let bucket = u64::from(wish.small % 3);
        let mut found = Vec::new();
        loop {
            let page = self.changes(&after, bucket, wish.small)?;
            same(page.gap, has_gap, "gap")?;
            if has_gap {
                let end = self.log.last().map(|last| last.position.clone());
                return same(page.position, end.unwrap_or_default(), "end of the log");
            }
            found.extend(page.changes);
            after = page.position;
            if !page.more {
                break;
            }
        }
        let expected = self.log.iter().skip(from.max(self.trimmed));
        let expected = expected.filter(|one| bucket == 0 || one.bucket == bucket);
        same(found, expected.cloned().collect(), "changes")
    }

    fn changes(&self, after: &Bytes, bucket: u64, limit: u32) -> Result<ChangesAnswer, String> {
        let query = GetChanges {
            after: after.clone(),
            bucket,
            limit,
            since_ms: 0,
        };
        match self.product.state.answer(Asked::GetChanges(query)) {
            Kind::Changes(page) => Ok(page),
            other => Err(format!("{other:?}")),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(planted::histories()) })]

    #[test]
    fn random_histories_are_those_of_the_model(
        level in LEVEL_OF_STAMPS - 1..=FEATURE_LEVEL,
        wishes in vec(wish(), 1..80),
    ) {
        planted::from_environment();
        let mut world = World::new(level);
        for wish in &wishes {
            let played = world.play(wish);
            prop_assert!(played.is_ok(), "{}", played.unwrap_err());
            let compared = world.product.compare(&world.bucket, KEYS);
            prop_assert!(compared.is_ok(), "{}", compared.unwrap_err());
            let asked = world.ask(wish);
            prop_assert!(asked.is_ok(), "{}", asked.unwrap_err());
        }
    }
}
