//! The options that say whether a start may create a store, and with which buckets.

use cairn_declarations::buckets::{BucketDeclaration, BucketEntry};
use cairn_model::typed;
use cairn_objects::BucketName;
use clap::{ArgAction, Parser};

use super::setting::Setting;

/// Options for the creation of a store.
#[derive(Debug, Parser)]
pub(crate) struct NewStoreArgs {
    /// Refuse to start on empty directories, which guards against unmounted disks that are not in /etc/fstab. A systemd
    /// service needs this only against a reinstallation. Set this after the first start
    #[arg(long = "no-new-store", env = "CAIRN_NO_NEW_STORE", action = ArgAction::SetTrue, value_parser = Setting(typed::switch))]
    pub(super) is_forbidden: bool,
    /// Buckets to create for the root user if they do not exist. A server does this at every start, a storage node only
    /// when it creates a cluster. NAME:read lets anyone read the objects of a new bucket; download, upload and public
    /// (which includes writing) work as in MinIO
    #[arg(long, visible_alias = "bucket", value_name = "NAME,...", env = "CAIRN_BUCKETS", value_parser = Setting(bucket_list))]
    buckets: Vec<BucketList>,
}

#[derive(Clone, Debug)]
struct BucketList(Vec<BucketDeclaration>);

impl NewStoreArgs {
    /// The buckets of all lists.
    pub(super) fn buckets(&self) -> Vec<BucketDeclaration> {
        self.buckets
            .iter()
            .flat_map(|list| list.0.clone())
            .collect()
    }

    /// Adds buckets to those of the command line.
    pub(crate) fn add_buckets(&mut self, names: Vec<BucketName>) {
        let buckets = names.into_iter().map(BucketDeclaration::from);
        self.buckets.push(BucketList(buckets.collect()));
    }
}

fn bucket_list(text: &str) -> Result<BucketList, String> {
    let names = text.split([',', ';']).flat_map(str::split_whitespace);
    let buckets = names.map(|name| BucketEntry::of_option(name)?.declaration(None));
    buckets.collect::<Result<_, _>>().map(BucketList)
}
