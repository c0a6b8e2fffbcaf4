//! The policies of the users and groups of an LDAP directory.
//!
//! A mapping is stored as a group without members, whose ID is derived from the DN. Sites of every release therefore merge
//! it like a group: a detachment wins, and the denials of a deleted policy remain. Two sites that attach policies to one
//! DN change the same record.

use std::sync::Arc;

use cairn_digest::Sha256;
use serde::{Deserialize, Serialize};

use super::directory::{Directory, Kept};
use super::documents::{GroupDocument, Holder, PolicySet, Record, Tag};
use super::error::IamError;
use super::names::letters;
use super::request::Target;
use crate::ldap::{Dn, EntryKind};

/// The beginning of the IDs. Those of ordinary groups begin with `AGPA`.
const ID_PREFIX: &str = "LDAP";
/// The letters of the digest in an ID. Session tokens contain the IDs.
const ID_LETTERS: usize = 26;
/// The beginnings of the names. No ordinary group can have a colon in its name.
const NAME_PREFIXES: [(EntryKind, &str); 2] =
    [(EntryKind::User, "user:"), (EntryKind::Group, "group:")];

/// The policies of one user or group of the directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DnMapping {
    /// The unique ID.
    pub id: String,
    /// `user:DN` or `group:DN`.
    pub name: String,
    /// The path, under which older releases list the record.
    pub path: String,
    /// The attached policies. Inline policies come only from merges of sites.
    pub policies: PolicySet,
}

impl DnMapping {
    fn new(kind: EntryKind, dn: &Dn) -> Self {
        let mut prefixes = NAME_PREFIXES.iter();
        let prefix = prefixes.find(|(known, _)| *known == kind);
        let name = format!("{}{dn}", prefix.map_or("", |(_, prefix)| prefix));
        let digest = letters(Sha256::of(&name).iter().take(ID_LETTERS));
        Self {
            id: format!("{ID_PREFIX}{digest}"),
            name,
            path: "/ldap/".to_owned(),
            policies: PolicySet::default(),
        }
    }

    /// Returns the ID of the mapping of an entry.
    #[must_use]
    pub fn id_of(kind: EntryKind, dn: &Dn) -> String {
        Self::new(kind, dn).id
    }

    /// Returns whether a record of a group with this ID is a mapping.
    #[must_use]
    pub fn has_id(id: &str) -> bool {
        id.starts_with(ID_PREFIX)
    }

    /// Returns the resource on which a change of the mapping of an entry needs a permission.
    #[must_use]
    pub fn target(kind: EntryKind, dn: &Dn) -> Target {
        let resource = match kind {
            EntryKind::User => "ldap-user",
            EntryKind::Group => "ldap-group",
        };
        Target::Place(resource, "/".to_owned(), dn.to_string())
    }

    /// Returns the entry that has the policies.
    #[must_use]
    pub fn entry(&self) -> Option<(EntryKind, Dn)> {
        NAME_PREFIXES.iter().find_map(|(kind, prefix)| {
            let dn = Dn::parse(self.name.strip_prefix(prefix)?)?;
            Some((*kind, dn))
        })
    }
}

impl Record for DnMapping {
    const KIND: u32 = GroupDocument::KIND;
    const NOUN: &'static str = "LDAP mapping";
    const ARN: &'static str = "group";
    const COUNT_MAX: usize = 5_000;

    fn id(&self) -> &str {
        &self.id
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn path(&self) -> &str {
        &self.path
    }

    fn tags(&self) -> &[Tag] {
        &[]
    }
}

impl Holder for DnMapping {
    const INLINE_LEN_MAX: usize = 0;

    fn policies(&self) -> &PolicySet {
        &self.policies
    }

    fn policies_mut(&mut self) -> &mut PolicySet {
        &mut self.policies
    }
}

impl Directory {
    /// Returns the mapping of an entry.
    #[must_use]
    pub fn dn_mapping(&self, kind: EntryKind, dn: &Dn) -> Option<&Arc<DnMapping>> {
        DnMapping::all(self).get(&DnMapping::id_of(kind, dn))
    }

    /// Attaches a managed policy to an entry. Nothing changes if it is attached already.
    ///
    /// # Errors
    /// `NoSuchEntity`, `LimitExceeded`.
    pub fn attach_to_dn(&mut self, kind: EntryKind, dn: &Dn, arn: &str) -> Result<(), IamError> {
        if self.dn_mapping(kind, dn).is_none() {
            self.make_room_for_mapping();
            self.add(DnMapping::new(kind, dn))?;
        }
        let name = self.name_of_mapping(kind, dn)?;
        self.attach::<DnMapping>(&name, arn)
    }

    /// Detaches a managed policy from an entry. The record stays even without policies, because its deletion would win
    /// over a policy with denials that another site attaches at the same time.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn detach_from_dn(&mut self, kind: EntryKind, dn: &Dn, arn: &str) -> Result<(), IamError> {
        let name = self.name_of_mapping(kind, dn)?;
        self.detach::<DnMapping>(&name, arn)
    }

    fn name_of_mapping(&self, kind: EntryKind, dn: &Dn) -> Result<String, IamError> {
        let name = self.dn_mapping(kind, dn).map(|found| found.name.clone());
        name.ok_or_else(|| IamError::missing(DnMapping::NOUN, dn.as_str()))
    }

    /// Removes one record without policies if the account has no room for another mapping.
    fn make_room_for_mapping(&mut self) {
        let all = DnMapping::all(self);
        let mut records = all.values();
        if all.len() >= DnMapping::COUNT_MAX
            && let Some(empty) = records.find(|one| one.policies == PolicySet::default())
        {
            let id = empty.id.clone();
            self.remove::<DnMapping>(&id);
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_sites::parts;
    use cairn_sites::{PartedRow, SiteVectors, Stamp, Vector};

    use super::*;

    const READ: &str = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess";
    const WRITE: &str = "arn:aws:iam::aws:policy/AmazonS3FullAccess";

    fn team() -> Dn {
        Dn::parse("cn=team,dc=org").unwrap()
    }

    fn stamp(site: u32, time_ms: u64) -> Stamp {
        Stamp {
            time_ms,
            site,
            ..Stamp::default()
        }
    }

    fn stored(before: &PartedRow, at: Stamp, all: &Directory) -> PartedRow {
        let records = all.changes_since(&Directory::default()).unwrap();
        let mut row = before.clone();
        row.write(
            at,
            Some(parts::split(records[0].kind, &records[0].document)),
        );
        row
    }

    #[test]
    fn a_detachment_wins_over_a_later_change_at_another_site() {
        let mut here = Directory::default();
        here.attach_to_dn(EntryKind::Group, &team(), WRITE).unwrap();
        let base = stored(&PartedRow::default(), stamp(1, 1), &here);
        let mut there = here.clone();
        here.detach_from_dn(EntryKind::Group, &team(), WRITE)
            .unwrap();
        there.attach_to_dn(EntryKind::Group, &team(), READ).unwrap();
        let rows = [
            stored(&base, stamp(1, 2), &here),
            stored(&base, stamp(2, 3), &there),
        ];
        let none = Vector::default();
        for [own, received] in [[&rows[0], &rows[1]], [&rows[1], &rows[0]]] {
            let vectors = SiteVectors {
                own: &none,
                sender: &none,
            };
            let merged = own.merge(received, vectors, || stamp(1, 4)).row;
            let document = parts::join(&merged.values.unwrap());
            let mapping: DnMapping = serde_json::from_slice(&document).unwrap();
            assert_eq!(mapping.policies.attached, [READ]);
            assert_eq!(mapping.entry(), Some((EntryKind::Group, team())));
        }
    }

    #[test]
    fn a_mapping_is_no_group_and_survives_a_release_that_takes_it_for_one() {
        let mut all = Directory::default();
        all.attach_to_dn(EntryKind::Group, &team(), READ).unwrap();
        let mut record = all.changes_since(&Directory::default()).unwrap().remove(0);
        let group: GroupDocument = serde_json::from_slice(&record.document).unwrap();
        record.document = serde_json::to_vec(&group).unwrap().into();
        let mut read = Directory::default();
        read.load(&record).unwrap();
        assert!(read.changes_since(&all).unwrap().is_empty());
        assert_eq!(read.named::<GroupDocument>().count(), 0);
        assert!(read.dn_mapping(EntryKind::User, &team()).is_none());
    }
}
