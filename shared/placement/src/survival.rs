//! Says what a store survives, in the same words at every start, in `cairn admin cluster`, `cairn doctor` and the
//! console.

use cairn_model::{Coding, DomainLevel, limits};

/// The parts that a store can lose: the shards of a chunk are on different ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// A data directory of a server.
    Directory,
    /// A disk of a cluster.
    Disk,
    /// A machine of a cluster.
    Node,
    /// A zone of a cluster.
    Zone,
}

impl Part {
    /// Returns the part for a level of failure domains. An unknown level counts as that of disks.
    pub fn of(level: Option<DomainLevel>, is_server: bool) -> Self {
        match level {
            Some(DomainLevel::Node) => Self::Node,
            Some(DomainLevel::Zone) => Self::Zone,
            _ if is_server => Self::Directory,
            _ => Self::Disk,
        }
    }

    /// Returns a number of parts in words, such as `1 directory` or `4 directories`.
    #[must_use]
    pub fn count(self, number: usize) -> String {
        let (one, more) = match self {
            Self::Directory => ("directory", "directories"),
            Self::Disk => ("disk", "disks"),
            Self::Node => ("node", "nodes"),
            Self::Zone => ("zone", "zones"),
        };
        format!("{number} {}", if number == 1 { one } else { more })
    }
}

/// The voters of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Voters {
    /// Their number.
    pub all: usize,
    /// The names of those that do not answer.
    pub missing: Vec<String>,
    /// The nodes of the other voters.
    pub current: Vec<u64>,
    /// The nodes of the missing voters that do not report at all.
    pub offline: Vec<u64>,
}

impl Voters {
    /// The number of voters that the cluster can lose while none is missing.
    fn losses(&self) -> usize {
        self.all.saturating_sub(1) / 2
    }

    /// The number of voters that the cluster can lose now. `None` if the current voters are no majority.
    pub fn reserve(&self) -> Option<usize> {
        self.losses().checked_sub(self.missing.len())
    }
}

/// The shards that are known to be missing, whether all disks answer or not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PendingRepair {
    /// The number of lost disks that still have slots.
    pub lost_disks: usize,
    /// The number of chunks with missing or suspect shards, up to `limits::STATUS_COUNT_MAX`.
    pub chunks: u64,
    /// How many more shards the most endangered of these chunks can lose.
    pub least_spare: Option<usize>,
    /// How many more parts the least protected data can lose, with its listed and its unreachable shards together. Below
    /// 0 it cannot be read. `None` if the leader has not counted it.
    pub counted_spare: Option<i64>,
    /// The number of directories with a complete copy of the metadata, if the store has only one machine.
    pub metadata_copies: Option<usize>,
    /// The number of these copies that the options of that machine allow.
    pub metadata_copies_wanted: Option<usize>,
}

/// Data that still has a coding which its class has given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OldCoding {
    /// That coding.
    pub coding: Coding,
    /// The length of the data.
    pub bytes: u64,
    /// How many parts the least protected of it can lose. Below 0 it cannot be read.
    pub spare: i32,
}

/// What there is to say about the coding of a store, besides k and m.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CodingFacts {
    /// The most shards of a chunk in one part. 0 counts as 1.
    pub per_part: usize,
    /// How many disks the least protected data can lose now, if the leader has counted it.
    pub spare_disks: Option<i32>,
    /// The data that waits for its recoding.
    pub old: Vec<OldCoding>,
    /// A better coding that the disks allow, with the command that sets it.
    pub advice: Option<String>,
    /// What a new cluster waits for before it takes objects.
    pub awaited: Option<String>,
}

/// The names of the disks whose counters do not fit the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rollbacks {
    /// Those that have gone back in time, until they are rechecked.
    pub stale: Vec<String>,
    /// Those that are newer than the metadata.
    pub ahead: Vec<String>,
}

/// What a store consists of, as far as its survival depends on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survival {
    /// The erasure code.
    pub coding: Coding,
    /// More about it.
    pub codings: CodingFacts,
    /// The kind of the parts.
    pub part: Part,
    /// The number of parts that have data.
    pub parts: usize,
    /// The number of parts that lack a disk which still has slots.
    pub incomplete: usize,
    /// The names of the directories, disks and nodes that are missing.
    pub missing: Vec<String>,
    /// Whether all of them belong to machines that run with new disks already.
    pub are_missing_replaced: bool,
    /// What has to be rebuilt.
    pub repair: PendingRepair,
    /// What has gone back in time.
    pub rollbacks: Rollbacks,
    /// The directories that share a device with others, one list for each device.
    pub shared: Vec<Vec<String>>,
    /// The voters of a cluster. A server has none: it keeps the metadata in its first directories.
    pub voters: Option<Voters>,
}

impl Survival {
    /// A store that lacks nothing, and has at most `per_part` shards of a chunk in each of its `parts`.
    pub fn whole(coding: Coding, part: Part, parts: usize, per_part: usize) -> Self {
        Self {
            coding,
            codings: CodingFacts {
                per_part,
                ..CodingFacts::default()
            },
            part,
            parts,
            incomplete: 0,
            missing: Vec::new(),
            are_missing_replaced: false,
            repair: PendingRepair::default(),
            rollbacks: Rollbacks::default(),
            shared: Vec::new(),
            voters: None,
        }
    }

    /// The number of parts that the store can lose while none is missing.
    #[must_use]
    pub fn losses(&self) -> usize {
        // The coding protects nothing until a new cluster has the parts for it.
        if self.codings.awaited.is_some() {
            return 0;
        }
        let copies = self.copies_wanted().min(self.parts).saturating_sub(1);
        match self.part {
            Part::Directory => self.coding.parity().min(copies),
            Part::Disk if self.repair.metadata_copies.is_some() => self.coding.parity().min(copies),
            _ => self.coding.parity() / self.per_part(),
        }
    }

    fn copies_wanted(&self) -> usize {
        let chosen = self.repair.metadata_copies_wanted;
        chosen.unwrap_or(limits::METADATA_COPIES)
    }

    fn per_part(&self) -> usize {
        self.codings.per_part.max(1)
    }

    /// The number of parts that the shards of a chunk need.
    fn needed(&self) -> usize {
        self.coding.shards().div_ceil(self.per_part())
    }

    /// The disks that can be lost after `parts` parts, if a part has several shards.
    fn more_disks(&self, parts: usize) -> usize {
        let spare = self.codings.spare_disks.filter(|_| self.per_part() > 1);
        let spare = spare.and_then(|spare| usize::try_from(spare).ok());
        spare.unwrap_or(0).saturating_sub(parts * self.per_part())
    }

    /// The number of parts that the store can lose now. `None` if data cannot be read already.
    #[must_use]
    pub fn losses_now(&self) -> Option<usize> {
        let left = match self.repair.counted_spare {
            Some(spare) => usize::try_from(spare).ok()?.min(self.losses()),
            None if self.codings.awaited.is_some() => 0,
            None => self.losses().checked_sub(self.incomplete)?,
        };
        let copies = self.repair.metadata_copies;
        let left = copies.map_or(left, |copies| left.min(copies.saturating_sub(1)));
        let old = self.codings.old.iter().map(|old| old.spare).min();
        let left = left.min(usize::try_from(old.unwrap_or(i32::MAX)).ok()?);
        let listed = self.repair.least_spare.map(|spare| spare / self.per_part());
        Some(left.min(listed.unwrap_or(left)))
    }

    /// What the data survives, in a sentence such as `2+2: survives the loss of any 2 of 4 directories`.
    #[must_use]
    pub fn data(&self) -> String {
        if let Some(awaited) = &self.codings.awaited {
            return format!("no object can be stored yet: {awaited}");
        }
        let whole = self.data_when_whole();
        let when = if self.codings.old.is_empty() {
            "when it is whole"
        } else {
            "when the recoding has ended"
        };
        if self.losses() == 0 || self.parts < self.needed() {
            return whole;
        }
        let Some(left) = self.losses_now() else {
            return format!("{whole} {when}. Now too many are missing");
        };
        let more = self.more_disks(left);
        let lacks_disks =
            self.codings.spare_disks.is_some() && more < self.coding.parity() % self.per_part();
        let now = match (left, more) {
            _ if left == self.losses() && !lacks_disks => return whole,
            (0, 0) => "no loss".to_owned(),
            (0, _) => format!("only the loss of {}", Part::Disk.count(more)),
            _ if self.per_part() > 1 => format!("the loss of {}", self.part.count(left)),
            _ => format!("the loss of {left}"),
        };
        format!("{whole} {when}. Now it survives {now}")
    }

    fn data_when_whole(&self) -> String {
        let (coding, all) = (self.coding, self.part.count(self.parts));
        if self.parts < self.needed() {
            let needed = self.part.count(self.needed());
            return format!("{coding}: needs {needed}, and there are {}", self.parts);
        }
        match (self.losses(), self.parts) {
            (0, 1) => format!("{coding}: there is {all}, and its loss is the loss of all data"),
            (0, _) => format!("{coding}: the loss of any of {all} is a loss of data"),
            (losses, _) if coding.parity() % self.per_part() > 0 => format!(
                "{coding}: survives the loss of any {losses} of {all} and of {} more",
                Part::Disk.count(coding.parity() % self.per_part())
            ),
            (losses, _)
                if losses < coding.parity() / self.per_part()
                    && self.copies_wanted() < limits::METADATA_COPIES =>
            {
                format!(
                    "{coding}: survives the loss of any {losses} of {all} or of a --metadata-dir, because the metadata has only {} copies",
                    self.copies_wanted()
                )
            }
            (losses, _) if losses < coding.parity() / self.per_part() => format!(
                "{coding}: survives the loss of any {losses} of {all}, because {} have the metadata",
                limits::METADATA_COPIES
            ),
            (losses, _) => format!("{coding}: survives the loss of any {losses} of {all}"),
        }
    }

    /// What the metadata of a cluster survives.
    #[must_use]
    pub fn metadata(&self) -> Option<String> {
        let voters = self.voters.as_ref()?;
        let all = voters.all;
        let now = match voters.reserve() {
            _ if voters.missing.is_empty() => String::new(),
            None => " when it is whole. Now too many are missing".to_owned(),
            Some(0) => " when it is whole. Now it survives no loss".to_owned(),
            Some(left) => format!(" when it is whole. Now it survives the loss of {left}"),
        };
        Some(match (all, voters.losses()) {
            (0, _) => return None,
            (1, _) => {
                "metadata: there is 1 voter, and the cluster stops while it is away".to_owned()
            }
            (_, 0) => format!(
                "metadata: there are {all} voters, and the cluster stops while one of them is away"
            ),
            (_, losses) => {
                format!("metadata: survives the loss of any {losses} of {all} voters{now}")
            }
        })
    }

    /// What makes the store survive less than it could, and what to do about it.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        warnings.extend(self.older_metadata());
        warnings.extend(self.missing_parts());
        warnings.extend(self.stale_disks());
        warnings.extend(self.lost_disks());
        warnings.extend(self.incomplete_chunks());
        warnings.extend(self.codings.old.iter().map(|old| self.old_coding(old)));
        warnings.extend(self.missing_voters());
        warnings.extend(self.layout_warnings());
        warnings
    }

    /// The warnings about the way in which the store was set up.
    pub fn layout_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::from_iter(self.few_voters());
        if matches!(self.part, Part::Directory | Part::Disk) && self.losses() > 0 {
            let shared = self.shared.iter().map(|directories| {
                let directories = directories.join(", ");
                format!("{directories} are on one device, so they would fail together")
            });
            warnings.extend(shared);
        }
        warnings
    }

    /// The warning about data that waits for its recoding.
    pub fn old_coding(&self, old: &OldCoding) -> String {
        let state = match usize::try_from(old.spare) {
            Err(_) => "some of it cannot be read now, which keeps the re-encoding from ending. `cairn admin lost` lists the objects to upload again or to delete".to_owned(),
            Ok(0) => format!("does not survive the loss of {}", self.part.count(1)),
            Ok(spare) => format!("survives the loss of {}", self.part.count(spare)),
        };
        format!(
            "{} of data still has the old coding {}, and {state}. `cairn admin repair` shows the re-encoding",
            crate::amounts::size(old.bytes),
            old.coding
        )
    }

    fn missing_parts(&self) -> Option<String> {
        let names = names(&self.missing)?;
        let further = if self.incomplete == 0 && self.losses_now() == Some(self.losses()) {
            "Their shards have been rebuilt on other disks".to_owned()
        } else {
            self.until_then("Data cannot be read until they are back")
        };
        let advice = match self.part {
            Part::Directory => {
                "Mount or repair them. The server needs a restart only if its command line lacks them"
            }
            _ if self.are_missing_replaced => "Keep their replacements running",
            _ => "Start them again, or replace them",
        };
        Some(format!("missing: {names}. {advice}. {further}"))
    }

    fn stale_disks(&self) -> Option<String> {
        let names = names(&self.rollbacks.stale)?;
        let further = self.until_then("Some data cannot be read now");
        Some(format!(
            "stale, because they have gone back in time: {names}. They are being rechecked and repaired. {further}"
        ))
    }

    /// The warning about metadata that has gone back in time.
    pub fn older_metadata(&self) -> Option<String> {
        let names = names(&self.rollbacks.ahead)?;
        let stop = match self.voters {
            Some(_) => "stop all voters, and run `cairn restore DIR` on one of them",
            None => "stop the server, and run `cairn restore DIR`",
        };
        Some(format!(
            "the metadata has gone back in time, because it is older than {names}. Later changes are missing, and deletion is frozen. To continue, {stop}, with the newer metadata put back if you have it: see docs/runbooks/rollback.md"
        ))
    }

    fn lost_disks(&self) -> Option<String> {
        let lost = self.repair.lost_disks;
        let further = self.until_then("Some data may be lost");
        (lost > 0).then(|| {
            format!(
                "lost and not rebuilt yet: {}. The repair needs {} that take data. {further}",
                Part::Disk.count(lost),
                self.part.count(self.needed())
            )
        })
    }

    /// The warning about chunks that wait for their repair.
    pub fn incomplete_chunks(&self) -> Option<String> {
        let number = match self.repair.chunks {
            0 => return None,
            most if most >= limits::STATUS_COUNT_MAX as u64 => format!("at least {most}"),
            number => number.to_string(),
        };
        let further = self.until_then("Some data cannot be read now");
        Some(format!(
            "chunks with missing or suspect shards, which wait for their repair: {number}. {further}"
        ))
    }

    /// What the store survives until it is whole again. `unreadable` is the sentence for too many missing parts.
    fn until_then(&self, unreadable: &str) -> String {
        match self.losses_now() {
            None => unreadable.to_owned(),
            Some(0) if self.more_disks(0) > 0 => format!(
                "Until then, the data tolerates only the loss of {} more",
                Part::Disk.count(self.more_disks(0))
            ),
            Some(0) => "Until then, another failure could lose data".to_owned(),
            Some(left) => format!(
                "Until then, the data tolerates the loss of {} more",
                self.part.count(left)
            ),
        }
    }

    /// A cluster of several nodes can have the three voters that it takes to survive the loss of one.
    fn few_voters(&self) -> Option<String> {
        let voters = self.voters.as_ref()?.all;
        let could_have_more = voters == 2 || (voters == 1 && self.parts > 1);
        could_have_more.then(|| {
            format!(
                "{} no loss. Add machines until three vote: start them with --peers, or with a token of `cairn token DIR --roles server`. After a restore, run `cairn restore --rejoin DIR` on the former voters",
                if voters == 1 { "one voter survives" } else { "two voters survive" }
            )
        })
    }

    /// The warning about voters that do not answer.
    pub fn missing_voters(&self) -> Option<String> {
        let voters = self.voters.as_ref()?;
        let names = names(&voters.missing)?;
        let further = match voters.reserve() {
            // Only a majority can give the answers from which this warning is made, so it is not lost yet.
            None => {
                "The others are no majority, so writes fail or can fail at any moment. Start them again"
            }
            Some(0) => "The cluster stops if another one is lost",
            Some(_) => "The cluster continues without them",
        };
        Some(format!("voters that do not answer: {names}. {further}"))
    }
}

/// Joins names, of which a warning has a limited number.
#[must_use]
pub fn names(names: &[String]) -> Option<String> {
    const MOST: usize = 8;
    let shown = names.get(..MOST).unwrap_or(names).join(", ");
    match names.len() {
        0 => None,
        1..=MOST => Some(shown),
        all => Some(format!("{shown} and {} more", all - MOST)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(data: u8, parity: u8, parts: usize) -> Survival {
        Survival::whole(
            Coding::new(data, parity).unwrap(),
            Part::Directory,
            parts,
            1,
        )
    }

    #[test]
    fn several_shards_on_a_machine_count_in_machines_and_disks() {
        let with = |disks: i32| {
            let mut store = server(5, 4, 3);
            store.part = Part::Node;
            store.codings.per_part = 3;
            store.codings.spare_disks = Some(disks);
            store.repair.counted_spare = Some((disks / 3).into());
            store.data()
        };
        assert_eq!(
            with(4),
            "5+4: survives the loss of any 1 of 3 nodes and of 1 disk more"
        );
        assert!(with(3).ends_with("Now it survives the loss of 1 node"));
        assert!(with(1).ends_with("Now it survives only the loss of 1 disk"));
        assert!(with(0).ends_with("Now it survives no loss"));
    }

    #[test]
    fn data_with_an_old_coding_has_the_old_protection() {
        let mut store = server(2, 2, 4);
        store.codings.old.push(OldCoding {
            coding: Coding::new(1, 0).unwrap(),
            bytes: 3 << 30,
            spare: 0,
        });
        assert_eq!(store.losses_now(), Some(0));
        assert!(
            store
                .data()
                .ends_with("when the recoding has ended. Now it survives no loss")
        );
        assert!(store.warnings()[0].contains("GiB of data still has the old coding 1+0"));
    }

    fn cluster(voters: usize, missing: &[&str]) -> Survival {
        let missing = missing.iter().map(ToString::to_string).collect();
        Survival {
            part: Part::Node,
            voters: Some(Voters {
                all: voters,
                missing,
                ..Voters::default()
            }),
            ..server(4, 2, 6)
        }
    }

    #[test]
    fn a_store_says_how_many_parts_it_can_lose() {
        let whole = "2+2: survives the loss of any 2 of 4 directories";
        assert_eq!(server(2, 2, 4).data(), whole);
        assert!(server(1, 0, 1).data().contains("the loss of all data"));
        assert!(server(1, 0, 2).data().contains("is a loss of data"));
        let nodes = cluster(3, &[]);
        assert_eq!(nodes.data(), "4+2: survives the loss of any 2 of 6 nodes");
        let young = Survival { parts: 3, ..nodes };
        assert_eq!(young.data(), "4+2: needs 6 nodes, and there are 3");
    }

    #[test]
    fn a_cluster_that_waits_for_machines_tolerates_no_failure() {
        for incomplete in [0, 1] {
            let mut young = Survival {
                parts: 2,
                incomplete,
                ..cluster(2, &[])
            };
            young.codings.awaited = Some("4+2 needs at least 6 nodes".to_owned());
            assert_eq!((young.losses(), young.losses_now()), (0, Some(0)));
        }
    }

    /// The metadata of a server is in three directories, and all of them may be among the lost ones.
    #[test]
    fn a_server_survives_no_more_losses_than_its_metadata() {
        let wide = server(4, 4, 8);
        assert_eq!(wide.losses(), 2);
        assert!(
            wide.data()
                .contains("any 2 of 8 directories, because 3 have the metadata")
        );
    }

    #[test]
    fn missing_directories_are_named_with_what_is_still_survived() {
        let missing = |names: &[&str]| Survival {
            incomplete: names.len(),
            missing: names.iter().map(ToString::to_string).collect(),
            ..server(2, 2, 4)
        };
        assert!(missing(&[]).warnings().is_empty());
        let one = missing(&["/srv/d1"]).warnings().join("\n");
        assert!(
            one.contains("/srv/d1") && one.contains("1 directory more"),
            "{one}"
        );
        let two = missing(&["/srv/d1", "/srv/d2"]).warnings().join("\n");
        assert!(
            two.contains("/srv/d1, /srv/d2") && two.contains("another failure"),
            "{two}"
        );
        let three = missing(&["a", "b", "c"]).warnings().join("\n");
        assert!(three.contains("cannot be read"), "{three}");
        let many: Vec<String> = (0..10).map(|name| name.to_string()).collect();
        assert!(names(&many).unwrap().ends_with("7 and 2 more"));
    }

    #[test]
    fn whole_data_survives_no_more_than_its_metadata() {
        let mut store = server(2, 2, 5);
        store.repair.counted_spare = Some(2);
        assert_eq!(store.losses_now(), Some(2));
        store.repair.metadata_copies = Some(2);
        assert_eq!(store.losses_now(), Some(1));
    }

    #[test]
    fn a_store_with_two_copies_of_the_metadata_is_whole_and_survives_one_loss() {
        let mut store = server(4, 2, 6);
        store.repair.metadata_copies = Some(2);
        store.repair.metadata_copies_wanted = Some(2);
        assert_eq!((store.losses(), store.losses_now()), (1, Some(1)));
        assert!(store.data().ends_with("the metadata has only 2 copies"));
    }

    #[test]
    fn directories_on_one_device_are_named_where_others_should_protect_them() {
        let shared = vec![vec!["/a".to_owned(), "/b".to_owned()]];
        let store = Survival {
            shared,
            ..server(1, 1, 2)
        };
        assert!(
            store
                .warnings()
                .join("\n")
                .starts_with("/a, /b are on one device")
        );
        let single = Survival {
            coding: Coding::new(1, 0).unwrap(),
            ..store.clone()
        };
        assert!(single.warnings().is_empty(), "nothing protects them anyway");
        let nodes = Survival {
            part: Part::Node,
            ..store
        };
        assert!(nodes.warnings().is_empty(), "a node is lost as a whole");
    }

    #[test]
    fn the_metadata_needs_a_majority_of_the_voters() {
        let said = |voters| cluster(voters, &[]).metadata().unwrap_or_default();
        assert_eq!(said(0), "");
        assert!(said(1).contains("while it is away"));
        assert!(said(2).contains("2 voters, and the cluster stops"));
        assert_eq!(said(3), "metadata: survives the loss of any 1 of 3 voters");
        assert_eq!(said(5), "metadata: survives the loss of any 2 of 5 voters");
        let weakened = cluster(5, &["n2"]).metadata().unwrap();
        assert!(
            weakened.ends_with("Now it survives the loss of 1"),
            "{weakened}"
        );
        assert_eq!(server(2, 2, 4).metadata(), None);
        let warned = |voters, missing: &[&str]| cluster(voters, missing).warnings().join("\n");
        assert!(warned(2, &[]).contains("cairn token DIR --roles server"));
        assert!(warned(1, &[]).starts_with("one voter survives no loss"));
        assert_eq!(warned(3, &[]), "");
        assert!(warned(3, &["n2"]).contains("if another one is lost"));
        let lost = warned(3, &["n2", "n3"]);
        assert!(
            lost.contains("n2, n3. The others are no majority"),
            "{lost}"
        );
        assert!(warned(5, &["n2"]).contains("continues without them"));
    }
}
