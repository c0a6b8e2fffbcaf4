//! Arguments of `cairn admin import`, `import-iam` and `omission`.

use std::path::PathBuf;

use clap::{Parser, Subcommand, ValueEnum};

use super::import_all::ScopeArgs;
use super::parse;
use super::{AccountArgs, WaitArgs};

#[derive(Debug, Parser)]
pub(crate) struct ImportArgs {
    /// URL of the source store, for example https://minio.example:9000. The server connects to it with the credentials
    /// in `CAIRN_SOURCE_ACCESS_KEY`, `CAIRN_SOURCE_SECRET_KEY` and optionally `CAIRN_SOURCE_SESSION_TOKEN`.
    /// `minio-volume` names the volume of a server that
    /// runs with --from-minio
    #[arg(long, value_name = "URL")]
    pub(crate) from: String,
    /// Bucket to copy. Can be repeated
    #[arg(
        long = "bucket",
        value_name = "BUCKET",
        required_unless_present = "all"
    )]
    pub(crate) buckets: Vec<String>,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
    /// Name of the destination bucket, if different from the source. Only for a single bucket
    #[arg(long, value_name = "BUCKET")]
    pub(crate) to: Option<String>,
    /// Copy only keys with this prefix, and skip the bucket's settings
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) prefix: String,
    /// Live migration: make the bucket usable immediately. Objects that have not been copied yet are read from the
    /// source store, which must stay reachable
    #[arg(long, conflicts_with = "prefix")]
    pub(crate) live: bool,
    /// Also copy the objects and versions that were permanently deleted here since an earlier import
    #[arg(long, conflicts_with = "compare")]
    pub(crate) restore_deleted: bool,
    /// Region of the source buckets
    #[arg(long, default_value = "us-east-1")]
    pub(crate) region: String,
    /// SHA-1 fingerprint of a certificate to trust, for a store without a publicly trusted certificate. Can be repeated
    #[arg(long = "thumbprint", value_name = "SHA-1")]
    pub(crate) thumbprints: Vec<String>,
    /// What to do if the bucket or its objects use KMS keys that do not exist here. By default, the command prompts on
    /// a terminal and otherwise creates the keys
    #[arg(long, value_name = "WHAT", conflicts_with = "compare")]
    pub(crate) missing_keys: Option<MissingKeys>,
    /// Throttle the import to run for this percentage of the time, leaving capacity for client requests
    #[arg(long, value_name = "PERCENT", value_parser = parse::share)]
    pub(crate) share: Option<u32>,
    /// List the objects that the import would create, replace or delete here, without changing anything
    #[arg(long, conflicts_with_all = ["compare", "no_wait"])]
    pub(crate) dry_run: bool,
    /// With --delete, do not ask for confirmation
    #[arg(long, requires = "delete")]
    pub(crate) yes: bool,
    /// With --delete, delete the imported objects even if the source bucket or prefix is empty
    #[arg(long, requires = "delete")]
    pub(crate) allow_empty: bool,
    /// With --delete, select every key that begins with the prefix. Otherwise a prefix such as log is refused if it would also
    /// select logins.db
    #[arg(long, requires = "delete")]
    pub(crate) plain_prefix: bool,
    #[command(flatten)]
    pub(crate) waiting: WaitArgs,
}

/// What happens if objects need a KMS key that does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum MissingKeys {
    /// Create keys with the same names
    Create,
    /// Skip the affected objects and bucket setting, and report them as failures
    Skip,
}

impl MissingKeys {
    /// The name in the specification of the job.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Skip => "skip",
        }
    }
}

#[derive(Debug, Parser)]
pub(crate) struct ImportIamArgs {
    #[command(flatten)]
    pub(crate) account: AccountArgs,
    /// Also create the users, keys, groups, policies and attachments that were removed here since an earlier import
    #[arg(long)]
    pub(crate) restore_deleted: bool,
    /// The `iam-assets` directory from the unpacked archive of `mc admin cluster iam export`
    pub(crate) dir: PathBuf,
}

#[derive(Debug, Subcommand)]
pub(crate) enum OmissionCommand {
    /// List the buckets, objects, settings and IAM records that were left behind, each with its reason and remedy
    List,
    /// Accept omissions, so that they no longer fail imports and health checks
    Accept {
        /// IDs, as shown by `cairn admin omission list`
        #[arg(value_name = "ID", required_unless_present = "all")]
        ids: Vec<String>,
        /// Accept all open omissions
        #[arg(long, conflicts_with = "ids")]
        all: bool,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_needs_a_store_and_a_bucket() {
        let parse = |line: &str| ImportArgs::try_parse_from(line.split(' '));
        let args = parse("import --from http://a --bucket b --bucket c").unwrap();
        assert_eq!(args.buckets, ["b", "c"]);
        assert_eq!(args.region, "us-east-1");
        assert!(parse("import --from http://a --all --detach").is_ok());
        assert!(parse("import --from http://a --all --compare").is_ok());
        assert!(parse("import --from http://a --all --missing-keys skip").is_ok());
        for wrong in [
            "import --from http://a",
            "import --bucket b",
            "import --from a --bucket b --share 0",
            "import --from a --all --bucket b",
            "import --from a --all --live",
            "import --from a --bucket b --wait --no-wait",
            "import --from a --all --compare --missing-keys skip",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
