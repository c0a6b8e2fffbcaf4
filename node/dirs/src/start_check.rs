//! What a start would make of the metadata and of the other files, for `cairn doctor`. It calls the decisions of the
//! start in the same order, and changes nothing.

use std::path::{Path, PathBuf};

use cairn_host::Fatal;
use cairn_metadata::KeyError;
use cairn_metadata::mirror::MirrorError;
use cairn_metadata::raft::RaftSettings;
use cairn_rpc::quic::Role;

use crate::damaged_metadata::{self, FoundCopies, MetadataState, StoredFacts, others_can_rebuild};
use crate::data_dirs::{self, StoreIn};
use crate::fast_dirs::{FastDirSettings, FastDirs};
use crate::identity::node_dir::{self, NodeDir, State};
use crate::identity::{self, Directories, Survey};
use crate::{master_key, metadata_files, partial_mirror, rollback};

/// What a start that succeeds would find.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct StartOutlook {
    /// What it would go on without, or rebuild.
    pub warnings: Vec<String>,
    /// Whether the store has a master key, and the start would have it.
    pub has_master_key: bool,
}

/// Looks at the directories as a start with this `--master-key-file` would. `stored` comes from the metadata.
///
/// # Errors
/// The error with which that start would end.
pub fn check(
    dirs: &[PathBuf],
    key_file: Option<&Path>,
    stored: &StoredFacts,
) -> Result<StartOutlook, Fatal> {
    let given = master_key::given_for(key_file, dirs)?;
    identity::sealed::note_supplied(given.as_ref());
    let member = NodeDir::newest(dirs)?;
    if member.as_ref().is_none_or(NodeDir::is_server) {
        partial_mirror::check(dirs, &FastDirSettings::default(), member.as_ref())?;
    }
    let member = member.map(|member| member.profile);
    let survey = match &member {
        Some(member) if member.roles.has(Role::StorageNode) => {
            Some(Survey::of_member(dirs, member.identity())?)
        }
        Some(_gateway) => None,
        None => Survey::of_server(dirs)?,
    };
    let Some(survey) = survey else {
        return Ok(StartOutlook::default());
    };
    let reasons = survey.reasons.iter();
    let left_out = reasons.map(|why| format!("it goes on without a directory: {why}"));
    let rebuilt = survey.rebuilt.iter().map(|dir| {
        let path = dir.join(identity::FILE);
        format!(
            "it rebuilds {}, which is damaged or missing",
            path.display()
        )
    });
    let mut outlook = StartOutlook {
        warnings: left_out.chain(rebuilt).collect(),
        has_master_key: false,
    };
    let data = &survey.directories.paths;
    if stored.has_nodes && member.is_none() {
        return Err(node_dir::missing(data));
    }
    let fast = FastDirs::find(&FastDirSettings::default(), &survey.directories)?;
    let places = fast.with_metadata(data);
    match master_key::check(given.as_ref(), &places, stored.key_check.as_deref()) {
        Ok(()) => {
            outlook.has_master_key =
                stored.key_check.is_some() || places.iter().any(|dir| master_key::is_used(dir));
        }
        Err(error) if member.is_none() || (error == KeyError::Other && given.is_some()) => {
            return Err(master_key::refusal(error, data));
        }
        Err(error) => outlook.warnings.push(format!(
            "it needs another voter to give it the master key: {}",
            master_key::refusal(error, data)
        )),
    }
    Ok(outlook)
}

/// Reads all metadata that a start with the data directories `data` would need, and notes what it finds in `facts`.
///
/// # Errors
/// The start would fail, with this message.
pub fn examine(data: &[PathBuf], facts: &mut StoredFacts) -> Result<MetadataState, Fatal> {
    let found = data
        .iter()
        .find_map(|dir| Some((dir, Directories::existing(dir).ok()?)));
    let Some((first, owner)) = found else {
        return Ok(MetadataState::Absent);
    };
    let member = data
        .iter()
        .find_map(|dir| NodeDir::open(dir).ok().flatten());
    if member
        .as_ref()
        .is_some_and(|member| !member.profile.roles.has(Role::MetadataVoter))
    {
        return Ok(MetadataState::Absent);
    }
    let settings = RaftSettings::new(owner.cluster, owner.node.0);
    let copies = FoundCopies::find(data, &settings)?;
    let has_metadata = metadata_files::has_metadata(&copies.dirs, &settings);
    if member.as_ref().is_some_and(others_can_rebuild)
        && (!has_metadata || matches!(copies.complete(&settings), Err(MirrorError::Missing)))
    {
        return Ok(MetadataState::Rejoins("no directory has a current copy. The start will rebuild the metadata from the other voters. If a disk is only unmounted, mount it first".to_owned()));
    }
    if !has_metadata {
        let state = member.as_ref().map(NodeDir::state);
        let had_metadata = match state {
            Some(state) => state == State::Member,
            None => matches!(data_dirs::store_in(data), Some(StoreIn::Server(_))),
        };
        if had_metadata {
            return Err(damaged_metadata::lost(first, state));
        }
        return Ok(MetadataState::Absent);
    }
    if member.is_none() {
        rollback::check(&copies, data, &settings)?;
    }
    copies.examine_unless_used(data, &settings, facts)
}
