//! What a start would make of the files outside the metadata, for `cairn doctor`. It calls the decisions of the start
//! in the same order, and changes nothing.

use std::path::{Path, PathBuf};

use cairn_metadata::KeyError;
use cairn_rpc::quic::Role;

use crate::damaged_metadata::StoredFacts;
use crate::fast_dirs::FastDirs;
use crate::identity::{self, Survey};
use crate::member::node_dir::{self, NodeDir};
use crate::settings::FastDirSettings;
use crate::{Fatal, master_key};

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
    let member = NodeDir::newest(dirs)?.map(|member| member.profile);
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
