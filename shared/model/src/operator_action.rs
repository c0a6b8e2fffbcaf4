//! The actions with which policies of the root account grant the administration of the cluster.

macro_rules! actions {
    ($($(#[$about:meta])* $name:ident,)*) => {
        /// A part of the administration of the cluster.
        ///
        /// The verb tells the risk, so that wildcards are safe: `Read` shows no secret and no object data, `Manage` gives
        /// no access to either, and `Control` leads to both.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum OperatorAction {
            $($(#[$about])* $name,)*
        }

        impl OperatorAction {
            /// All actions.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Returns the action as policies write it.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => concat!("cairn.admin:", stringify!($name)),)*
                }
            }
        }
    };
}

actions! {
    /// Shows nodes, disks, repair, lost objects, backups and the settings of the cluster.
    ReadCluster,
    /// Shows all buckets and accounts with their usage, quotas, rate limits and compression.
    ReadUsage,
    /// Shows all accounts with their users, groups, roles and policies.
    ReadAccounts,
    /// Shows the KMS keys, without their key material.
    ReadKmsKeys,
    /// Shows replication targets, rules and sites.
    ReadReplication,
    /// Shows the transparency logs and their witnesses.
    ReadReceipts,
    /// Shows the jobs of all accounts, and the background work.
    ReadJobs,
    /// Reads the change log of the whole cluster.
    ReadChanges,
    /// Searches the objects of all accounts by what a listing shows, and by their encryption.
    ReadObjectNames,
    /// Changes nodes, disks, repair, erasure coding and the settings of the cluster.
    ManageCluster,
    /// Sets the compression of buckets, and restores buckets as far as the caller may change their objects.
    ManageBuckets,
    /// Sets quotas and rate limits, and ends target leases.
    ManageQuotas,
    /// Creates, rotates, disables and deletes KMS keys.
    ManageKmsKeys,
    /// Repairs and tunes the replication to existing targets and sites.
    ManageReplication,
    /// Changes the transparency log of the cluster, and the witnesses.
    ManageReceipts,
    /// Pauses, resumes and cancels the jobs of all accounts, and the background work.
    ManageJobs,
    /// Creates and removes accounts, and changes their users, keys and policies.
    ControlAccounts,
    /// Changes administrators, and the keys of the root user.
    ControlAdministrators,
    /// Takes, schedules and prunes backups.
    ControlBackups,
    /// Imports from other stores.
    ControlImports,
    /// Changes replication targets, and marks the access keys that write replicas.
    ControlReplication,
    /// Adds and removes sites, and chooses the buckets that they get.
    ControlSites,
    /// Watches the requests of all accounts live. It has a verb of its own, so that `Read*` does not include it.
    TraceRequests,
    /// Assumes a role that has operator actions, if its trust policy allows that too.
    AssumeRole,
}

impl OperatorAction {
    /// Finds an action by its name, in any letter case.
    #[must_use]
    pub fn find(name: &str) -> Option<Self> {
        let mut all = Self::ALL.iter().copied();
        all.find(|action| action.name().eq_ignore_ascii_case(name))
    }

    /// Returns whether a policy document can spell the namespace. This is much faster than parsing the document.
    #[must_use]
    pub fn may_be_in(document: &str) -> bool {
        let continues = |rest: &str| {
            let word = rest.get(.."admin:".len());
            word.is_some_and(|word| word.eq_ignore_ascii_case("admin:"))
        };
        // JSON can write every letter as an escape sequence.
        document.contains("\\u") || document.split('.').skip(1).any(continues)
    }
}
