//! One history: random events, and the healing after them.

use cairn_model::RowVersion;
use cairn_sites::{Bucket, Member, Stamp, SumKey, Version};

use crate::checks::{self, Outcome};
use crate::clients::{self, CALLS, Call, Change, Effect, Fate, Written};
use crate::exchange::Message;
use crate::random::Random;
use crate::rows::{AnyRow, Etag, Name, shown};
use crate::site::Site;

/// The time at which a history begins.
const START_MS: u64 = 1_000_000;
const DAY_MS: u64 = 24 * 3_600_000;
/// The changes that clients make at most. The remaining bits of `may_know` are for buckets that are kept.
const CHANGES_MAX: usize = 100;
/// The rounds of exchanges after which nothing may change any more.
const ROUNDS_MAX: usize = 40;

#[derive(Clone, Copy, Debug)]
enum Event {
    Call,
    Request,
    Compare,
    Deliver,
    /// A request and its answer, without delay.
    Pull,
    /// Each site pulls from all others.
    Calm,
    Purge,
    Trim,
    Skew,
    Jump,
    Backup,
    Restore,
    Replace,
    Join,
}

const EVENTS: [(Event, usize); 10] = [
    (Event::Call, 8),
    (Event::Request, 4),
    (Event::Compare, 2),
    (Event::Deliver, 8),
    (Event::Pull, 6),
    (Event::Calm, 1),
    (Event::Purge, 3),
    (Event::Trim, 1),
    (Event::Skew, 1),
    (Event::Backup, 1),
];

/// A site in its surroundings.
struct Machine {
    site: Site,
    /// How far its clock is ahead.
    skew_ms: u64,
    /// A removed site goes on, because it may never hear of its removal.
    is_removed: bool,
}

struct World {
    random: Random,
    is_traced: bool,
    key: SumKey,
    now_ms: u64,
    /// The last site number that was drawn.
    numbers: u32,
    machines: Vec<Machine>,
    /// The messages on their way, with their receivers.
    flight: Vec<(Member, Message)>,
    changes: Vec<Change>,
    /// The backups of the last of the first three sites, with the number of changes at their time.
    backups: Vec<(Site, usize)>,
}

/// Runs the history of a seed.
pub(crate) fn run(seed: u64, is_traced: bool) -> Outcome {
    let mut world = World::new(seed, is_traced)?;
    let mut calls = world.random.mix(&CALLS);
    calls.extend([Call::Put, Call::Delete]);
    let mut events = world.random.mix(&EVENTS);
    events.extend([Event::Call; 4]);
    // An operator restores one site any number of times, and adds or replaces one.
    let rare: [&[Event]; 6] = [
        &[],
        &[Event::Jump],
        &[Event::Restore],
        &[Event::Restore, Event::Join],
        &[Event::Join],
        &[Event::Replace],
    ];
    events.extend(world.random.pick(&rare).unwrap_or_default());
    for _ in 0..20 + world.random.below(130) {
        world.now_ms += world.random.pick(&[0, 0, 1, 300]).unwrap_or_default();
        world.set_clocks();
        let event = world.random.pick(&events).unwrap_or(Event::Call);
        world.happen(event, &calls)?;
        let mut sites = world.machines.iter().map(|one| &one.site);
        sites.try_for_each(checks::between_events)?;
    }
    world.heal()?;
    let sites = world.machines.iter().filter(|one| !one.is_removed);
    checks::at_end(
        &sites.map(|one| &one.site).collect::<Vec<_>>(),
        &world.changes,
    )
}

impl World {
    /// Creates a site with a bucket and a version from before feature level 8, and two sites that join it.
    fn new(seed: u64, is_traced: bool) -> Result<Self, String> {
        let key = SumKey::new(u128::from(seed).to_le_bytes());
        let mut world = Self {
            random: Random::new(seed),
            is_traced,
            key,
            now_ms: START_MS,
            numbers: 0,
            machines: Vec::new(),
            flight: Vec::new(),
            changes: Vec::new(),
            backups: Vec::new(),
        };
        world.add_site(None);
        let id = RowVersion::of_entry(7, 0);
        let (name, row) = (
            Name::version(0, id),
            AnyRow::Version(Version::new(id, Etag([0]))),
        );
        let position = world.machine(0).site.clock;
        world.machine(0).site.write_unlogged(name, row, position);
        world.note(0, name, Effect::Put, position);
        let site = &mut world.machine(0).site;
        let stamp = site.tick();
        let bucket = AnyRow::Bucket(Bucket::create(stamp, None, &site.progress));
        world.commit(0, (Name::bucket(0), bucket, Effect::CreateBucket), stamp)?;
        world.machine(0).site.set_member(Member(1), true);
        for _ in 0..2 {
            world.add_site(Some(0));
        }
        world.round()?;
        world.round()?;
        world.back_up();
        Ok(world)
    }

    fn machine(&mut self, at: usize) -> &mut Machine {
        self.machines.get_mut(at).expect("a machine")
    }

    #[expect(clippy::print_stdout, reason = "the trace of a test")]
    fn trace(&self, text: impl FnOnce() -> String) {
        if self.is_traced {
            println!("{} {}", self.now_ms, text());
        }
    }

    fn add_site(&mut self, sponsor: Option<usize>) {
        self.numbers += 1;
        let number = self.numbers;
        let sponsor = sponsor.map(|at| {
            let site = &mut self.machine(at).site;
            site.set_member(Member(number), true);
            site.member
        });
        self.machines.push(Machine {
            site: Site::new(number, sponsor, self.key.clone(), self.now_ms),
            skew_ms: 0,
            is_removed: false,
        });
    }

    fn set_clocks(&mut self) {
        for Machine { site, skew_ms, .. } in &mut self.machines {
            site.now_ms = self.now_ms + *skew_ms;
            site.highest_ms = site.highest_ms.max(site.now_ms);
        }
    }

    fn happen(&mut self, event: Event, calls: &[Call]) -> Outcome {
        let at = self.random.index(self.machines.len());
        let peers = self.machine(at).site.peers();
        let peer = self.random.pick(&peers).unwrap_or(Member(1));
        let limit = self.random.pick(&[1, 1, 2, usize::MAX]).unwrap_or(1);
        self.trace(|| format!("{event:?} at machine {at}"));
        match event {
            Event::Call => return self.call(at, calls),
            Event::Request | Event::Compare => {
                let request = self
                    .machine(at)
                    .site
                    .request(peer, matches!(event, Event::Compare));
                let answer = self.deliver(peer, &request, limit);
                self.flight.extend(answer);
                if self.random.one_in(4) {
                    self.flight.push((peer, request));
                }
            }
            Event::Deliver => self.deliver_any(limit),
            Event::Pull => self.pull(at, peer, limit),
            Event::Calm => return self.round(),
            Event::Purge => return self.purge(at),
            Event::Trim => {
                let length = self.machine(at).site.log.len();
                let count = self.random.index(length + 1);
                self.machine(at).site.trim(count);
            }
            Event::Skew => self.machine(at).skew_ms = self.random.below(5_000),
            Event::Jump => self.machine(at).skew_ms = self.random.below(2) * DAY_MS,
            Event::Backup => self.back_up(),
            Event::Restore => self.restore(),
            Event::Replace if self.machines.len() == 3 => self.replace(at),
            Event::Join if self.machines.len() == 3 => return self.join(at % 2),
            Event::Replace | Event::Join => {}
        }
        Ok(())
    }

    fn call(&mut self, at: usize, calls: &[Call]) -> Outcome {
        let (call, number) = (self.random.pick(calls), self.changes.len());
        let site = &mut self.machines.get_mut(at).expect("a machine").site;
        let Some(call) = call.filter(|_| site.progress.accepts_writes() && number < CHANGES_MAX)
        else {
            return Ok(());
        };
        let stamp = site.tick();
        match clients::decide(site, call, (stamp, number as u8), &mut self.random) {
            Some(written) => self.commit(at, written, stamp),
            None => Ok(()),
        }
    }

    fn commit(&mut self, at: usize, (name, row, effect): Written, stamp: Stamp) -> Outcome {
        self.trace(|| {
            format!(
                "  change {} {name:?} {effect:?} {}",
                self.changes.len(),
                shown(stamp)
            )
        });
        checks::before_write(&self.machine(at).site, name, stamp)?;
        if let (Effect::CreateBucket, AnyRow::Bucket(bucket)) = (&effect, &row) {
            let site = &self.machines.get(at).expect("a machine").site;
            checks::before_creation(site, name, bucket, &self.changes)?;
        }
        self.note(at, name, effect, stamp);
        self.machine(at).site.write(name, row, stamp);
        Ok(())
    }

    /// Records a change for the checks.
    fn note(&mut self, at: usize, name: Name, effect: Effect, stamp: Stamp) {
        let (number, member) = (self.changes.len() as u8, self.machine(at).site.member);
        let has_heard = |other: &Machine| {
            other.is_removed
                || matches!(other.site.get(Name::member(member)), Some(AnyRow::Member(row)) if row.value == Some(false))
        };
        let fate = match (
            self.machines.iter().all(has_heard),
            self.machine(at).is_removed,
        ) {
            (true, true) => Fate::NeverArrives,
            (false, true) => Fate::MayBeLost,
            (_, false) => Fate::Arrives,
        };
        let site = &mut self.machine(at).site;
        site.may_know |= 1 << number;
        let (vector, may_know) = (site.progress.vector.clone(), site.may_know);
        self.changes.push(Change {
            number,
            name,
            effect,
            stamp,
            member,
            vector,
            may_know,
            fate,
        });
    }

    /// Purges most of the tombstones that a site may purge.
    fn purge(&mut self, at: usize) -> Outcome {
        let site = &mut self.machines.get_mut(at).expect("a machine").site;
        for name in site.purge(|| !self.random.one_in(4)) {
            checks::after_purge(site, name, &self.changes)?;
        }
        self.keep_buckets(at)
    }

    /// Undoes the deletion of the buckets in which a site has versions.
    fn keep_buckets(&mut self, at: usize) -> Outcome {
        for number in 0..2 {
            let site = &mut self.machines.get_mut(at).expect("a machine").site;
            if let Some(mut bucket) = site.bucket_to_keep(number).cloned() {
                checks::before_keeping(site, number, bucket.exists.stamp, &self.changes)?;
                let stamp = site.tick();
                bucket.keep(stamp);
                let written = (
                    Name::bucket(number),
                    AnyRow::Bucket(bucket),
                    Effect::KeepBucket,
                );
                self.commit(at, written, stamp)?;
            }
        }
        Ok(())
    }

    fn deliver(
        &mut self,
        to: Member,
        message: &Message,
        limit: usize,
    ) -> Option<(Member, Message)> {
        let machine = self.machines.iter_mut().find(|one| one.site.member == to)?;
        let received = machine.site.receive(message, limit);
        self.trace(|| {
            format!(
                "  to {to:?}: {message:?}: {:?}",
                received.as_ref().map(drop)
            )
        });
        received.ok()?
    }

    /// Delivers one of the messages on their way, repeats it later, or loses it.
    fn deliver_any(&mut self, limit: usize) {
        if self.flight.is_empty() {
            return;
        }
        let (to, message) = self
            .flight
            .swap_remove(self.random.index(self.flight.len()));
        if !self.random.one_in(10) {
            let answer = self.deliver(to, &message, limit);
            self.flight.extend(answer);
        }
        if self.random.one_in(3) {
            self.flight.push((to, message));
        }
    }

    fn pull(&mut self, at: usize, peer: Member, limit: usize) {
        let mut next = Some((peer, self.machine(at).site.request(peer, false)));
        while let Some((to, message)) = next {
            next = self.deliver(to, &message, limit);
        }
    }

    /// Lets each site that was not removed pull from its peers.
    fn round(&mut self) -> Outcome {
        for at in 0..self.machines.len() {
            if !self.machine(at).is_removed {
                for peer in self.machine(at).site.peers() {
                    self.pull(at, peer, usize::MAX);
                }
                self.keep_buckets(at)?;
            }
        }
        Ok(())
    }

    fn back_up(&mut self) {
        let site = self.machine(2).site.clone();
        self.backups.push((site, self.changes.len()));
    }

    fn restore(&mut self) {
        let drawn = self.random.index(self.backups.len());
        self.backups.truncate(drawn + 1);
        let (mut site, saved) = self.backups.last().expect("a backup").clone();
        self.endanger(site.member, saved);
        self.numbers += 1;
        site.clock.site = self.numbers;
        let old = &self.machine(2).site;
        (site.now_ms, site.highest_ms) = (old.now_ms, old.highest_ms);
        let position = site.tick();
        site.progress.restored(position);
        self.machine(2).site = site;
    }

    /// Notes that the changes of a site may be lost, beginning with a number.
    fn endanger(&mut self, member: Member, first: usize) {
        let changes = self.changes.iter_mut().skip(first);
        for change in changes.filter(|change| change.member == member) {
            change.fate = Fate::MayBeLost;
        }
    }

    /// Lets a fourth site join, mostly after its sponsor has purged something, and sometimes without delay.
    fn join(&mut self, sponsor: usize) -> Outcome {
        let has_purged = self
            .machine(sponsor)
            .site
            .progress
            .horizon
            .newest()
            .is_some();
        if has_purged || self.random.one_in(10) {
            self.add_site(Some(sponsor));
            if self.random.one_in(2) {
                let member = self.machine(sponsor).site.member;
                self.pull(3, member, usize::MAX);
                return self.call(3, &[Call::CreateBucket]);
            }
        }
        Ok(())
    }

    /// Removes a site while it goes on, and lets an empty one join.
    fn replace(&mut self, at: usize) {
        let member = self.machine(at).site.member;
        self.endanger(member, 0);
        self.rebuild(at);
    }

    fn rebuild(&mut self, at: usize) {
        let member = self.machine(at).site.member;
        self.machine(at).is_removed = true;
        let [remover, sponsor] = [(); 2].map(|()| (at + 1 + self.random.index(2)) % 3);
        self.machine(remover).site.set_member(member, false);
        self.add_site(Some(sponsor));
    }

    /// Exchanges and purges until nothing changes any more.
    fn settle(&mut self) -> Outcome {
        let state = |one: &Machine| (one.site.progress.clone(), one.site.rows.len());
        for _ in 0..ROUNDS_MAX {
            let before: Vec<_> = self.machines.iter().map(state).collect();
            self.round()?;
            for machine in &mut self.machines {
                machine.site.purge(|| true);
            }
            if self.machines.iter().map(state).eq(before) {
                return Ok(());
            }
        }
        Err("the exchange never ends".to_owned())
    }

    fn heal(&mut self) -> Outcome {
        self.trace(|| "healing".to_owned());
        self.now_ms += 2 * DAY_MS;
        self.machines.iter_mut().for_each(|one| one.skew_ms = 0);
        self.set_clocks();
        self.settle()?;
        let restored = &self.machine(2).site;
        let (vector, is_restored) = (
            restored.progress.vector.clone(),
            restored.clock.site != restored.member.0,
        );
        let refuses = |one: &Machine| !vector.covers_all(&one.site.progress.horizon);
        if is_restored && self.machines.iter().any(refuses) {
            self.trace(|| "the restored site is rebuilt".to_owned());
            self.rebuild(2);
            self.settle()?;
        }
        // These messages are older than all purges.
        for (to, message) in std::mem::take(&mut self.flight) {
            if let Some((to, answer)) = self.deliver(to, &message, usize::MAX) {
                self.deliver(to, &answer, usize::MAX);
            }
        }
        self.settle()
    }
}
