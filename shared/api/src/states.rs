//! The states and kinds in responses to which a later release may add.
//!
//! A state that this release does not know keeps its text, so that the command line can show it. The fields are plain strings
//! in the OpenAPI description, so that generated clients accept such states too.

use std::fmt;

use serde::{Deserialize, Serialize};

macro_rules! states {
    ($(
        $(#[$about:meta])*
        enum $name:ident { $($(#[$meaning:meta])* $variant:ident = $text:literal,)+ }
    )+) => {$(
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(from = "String", into = "String")]
        pub enum $name {
            $($(#[$meaning])* $variant,)+
            /// A state of a later release.
            Unrecognized(String),
        }

        impl $name {
            /// The name in JSON.
            #[must_use]
            pub fn name(&self) -> &str {
                match self {
                    $(Self::$variant => $text,)+
                    Self::Unrecognized(text) => text,
                }
            }

            /// The state with this name in JSON.
            #[must_use]
            pub fn named(name: &str) -> Self {
                match name {
                    $($text => Self::$variant,)+
                    other => Self::Unrecognized(other.to_owned()),
                }
            }
        }

        impl From<String> for $name {
            fn from(name: String) -> Self {
                Self::named(&name)
            }
        }

        impl From<$name> for String {
            fn from(state: $name) -> Self {
                state.name().to_owned()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.name())
            }
        }
    )+};
}

states! {
    /// What a job is doing.
    #[derive(Default)]
    enum JobState {
        /// No gateway has taken the job yet.
        #[default]
        Waiting = "waiting",
        /// A gateway works on the job.
        Running = "running",
        /// The job has nothing to do until a later time.
        Resting = "resting",
        /// The job was paused, and its gateway has not left it yet.
        Pausing = "pausing",
        /// The job waits until it is resumed.
        Paused = "paused",
        /// A user has ended the job.
        Cancelled = "cancelled",
        /// The job has reached its end. Single objects may have failed.
        Done = "done",
        /// The job has given up.
        Failed = "failed",
    }

    /// The status in the response of `/health`.
    enum HealthState {
        /// Reads and writes work, and no part has a fault.
        Ok = "ok",
        /// A part has a fault, or the data survives fewer failures than usual.
        Degraded = "degraded",
        /// Writes fail.
        ReadOnly = "read-only",
        /// The gateway cannot serve clients.
        Unavailable = "unavailable",
    }

    /// The reasons of `/health` that a client treats specially.
    enum HealthCause {
        /// Shards, disks or voters are missing.
        LessTolerant = "less-tolerant",
        /// The other members refuse this process.
        RemovedMember = "removed-member",
        /// Too few disks work to store an erasure-coded chunk.
        TooFewDisks = "too-few-disks",
        /// All disks work, but too few have space for an erasure-coded chunk.
        DisksFull = "disks-full",
        /// The metadata takes no contents of small objects.
        MetadataNearlyFull = "metadata-nearly-full",
        /// The metadata takes no new objects.
        MetadataFull = "metadata-full",
    }

    /// Why the repair has a warning.
    enum RepairCause {
        Unreadable = "unreadable",
        MetadataNearlyFull = "metadata-nearly-full",
        MetadataFull = "metadata-full",
        NoPlacement = "no-placement",
        AwaitsUploads = "awaits-uploads",
        DiskSizesUnknown = "disk-sizes-unknown",
        AwaitsRestoreCheck = "awaits-restore-check",
        Other = "other",
    }

    /// The `cairn_world::FaultKind::cause` that a process has reported.
    enum FaultCause {
        MissingCopy = "missing-copy",
        LowSpace = "low-space",
    }

    /// Whether the resource use of a process is known.
    enum ProcessState {
        /// The process has reported it.
        Reported = "reported",
        /// The process is offline or too old, or the responding metadata node is too old.
        Unknown = "unknown",
    }

    /// Whether the version of a process is known.
    enum BuildState {
        /// The process has reported it.
        Reported = "reported",
        /// The process is too old to report it.
        Unreported = "unreported",
        /// The process is unresponsive.
        Away = "away",
        /// The responding metadata node is too old to know it.
        Unknown = "unknown",
    }

    /// How far a disk has left the cluster.
    enum DiskLeaving {
        /// The disk drains.
        Leaving = "leaving",
        /// The disk is drained.
        Emptied = "emptied",
        /// The disk was declared lost.
        Lost = "lost",
    }

    /// What is wrong with a disk that has not failed.
    enum DiskTrouble {
        /// The disk hangs or is slow.
        Unresponsive = "unresponsive",
        /// Other files have taken its space.
        Filled = "filled",
        /// Its directory could not be opened.
        LeftOut = "left-out",
    }

    /// Which of a disk and the metadata has gone back in time.
    enum DiskRollback {
        /// The disk is older than the metadata.
        Stale = "stale",
        /// The metadata is older than the disk.
        Ahead = "ahead",
    }

    /// What happens to the shards of an offline disk, or why nothing does.
    enum RebuildState {
        /// The gateway is too old to know.
        Unknown = "unknown",
        /// The rebuild begins unless the disk returns soon.
        Waiting = "waiting",
        /// The shards are being rebuilt on other disks.
        Emptying = "emptying",
        /// All shards are rebuilt.
        Emptied = "emptied",
        /// Automatic rebuilds are disabled.
        SwitchedOff = "switched_off",
        /// The node of the disk is in maintenance.
        Maintenance = "maintenance",
        /// Several failure domains are offline.
        SeveralDomains = "several_domains",
        /// Too few failure domains remain.
        TooFewDomains = "too_few_domains",
        /// The other disks lack free space.
        NoRoom = "no_room",
        /// The checks after a restore have not ended.
        Restore = "restore",
        /// The feature level is too low.
        OldLevel = "old_level",
    }

    /// Whether a personal access key works.
    enum PersonalKeyState {
        /// The key works.
        Active = "active",
        /// The key was deactivated.
        Inactive = "inactive",
        /// Its person has no access.
        Suspended = "suspended",
        /// Its time has run out.
        Expired = "expired",
    }

    /// What a node does in its cluster.
    enum NodeRole {
        Gateway = "gateway",
        Storage = "storage",
        Metadata = "metadata",
    }

    /// The part whose failures the tolerance counts.
    #[derive(Default)]
    enum FailingPart {
        /// All directories share a device.
        Directory = "directory",
        #[default]
        Disk = "disk",
        /// All nodes share a machine.
        Node = "node",
        Machine = "machine",
        Zone = "zone",
    }

    /// The `cairn_world::FaultKind` that a process has reported, which may run a later release.
    enum ClusterFaultKind {
        Clock = "clock",
        Resource = "resource",
        Variable = "variable",
        Ldap = "ldap",
        OpenId = "openid",
        MetadataDisk = "metadata-disk",
        MetadataErasure = "metadata-erasure",
        ShardDisk = "shard-disk",
        Link = "link",
        SlowPeer = "slow-peer",
        Import = "import",
        Credentials = "credentials",
    }
}

impl JobState {
    /// Whether the job will never work again.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        matches!(self, Self::Cancelled | Self::Done | Self::Failed)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn known_and_unknown_states_keep_their_text() {
        for (text, state) in [
            ("left-out", DiskTrouble::LeftOut),
            ("melted", DiskTrouble::Unrecognized("melted".to_owned())),
        ] {
            assert_eq!(from_value::<DiskTrouble>(json!(text)).unwrap(), state);
            assert_eq!(
                (json!(state), state.to_string()),
                (json!(text), text.to_owned())
            );
        }
    }
}
