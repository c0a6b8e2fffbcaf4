//! The intended differences between entry points and plain S3. The manual lists the same.

use super::comparison::Aspect::{self, AccessLog, Allows, AuditLog, Hides, Refuses};
use super::comparison::Difference;

/// Stands for all entry points, or for all rows.
const ANY: &[&str] = &[];

pub(super) struct Exception {
    entries: &'static [&'static str],
    /// The names of rules, or of kinds of callers.
    rows: &'static [&'static str],
    aspects: &'static [Aspect],
    /// The row of the table in the manual: the entry points, and how and why they differ.
    manual: [&'static str; 2],
}

impl Exception {
    pub(super) fn explains(&self, difference: &Difference) -> bool {
        self.aspects.contains(&difference.aspect)
            && (self.entries.is_empty() || self.entries.contains(&difference.entry))
            && (self.rows.is_empty() || self.rows.contains(&difference.row.as_str()))
    }

    /// Describes the entry points and the rows that do not need this exception.
    pub(super) fn unused(&self, differences: &[Difference]) -> Vec<String> {
        let explained = differences.iter().filter(|one| self.explains(one));
        let used: Vec<&str> = explained
            .flat_map(|one| [one.entry, one.row.as_str()])
            .collect();
        let unused = self
            .entries
            .iter()
            .chain(self.rows)
            .filter(|name| !used.contains(name));
        unused
            .map(|name| {
                format!(
                    "{name} needs no exception {:?}: {}",
                    self.aspects, self.manual[1]
                )
            })
            .collect()
    }
}

pub(super) const OF_RULES: &[Exception] = &[
    Exception {
        entries: &[
            "metadata in a listing",
            "metadata in a search",
            "tags in a search",
            "digest in the change log",
            "search for a base",
        ],
        rows: ANY,
        aspects: &[Hides, AccessLog],
        manual: [
            "Listings with metadata, searches, the change log",
            "They omit the metadata, tags and digests that the caller may not read, instead of refusing the request. The logs do not name these objects.",
        ],
    },
    Exception {
        entries: &[
            "change log",
            "change log over a WebSocket",
            "gRPC change log",
            "listener",
        ],
        rows: &["Deny of s3:ListBucket for a prefix", "home folder"],
        aspects: &[Allows],
        manual: [
            "The change log, listeners",
            "`cairn:ReadChanges` and `s3:ListenBucketNotification` show keys even if the caller may not list them, because a reader that misses changes would go wrong.",
        ],
    },
    Exception {
        entries: &[
            "change log",
            "change log over a WebSocket",
            "gRPC change log",
            "new snapshot",
            "deletion of a snapshot",
            "snapshot schedule",
        ],
        rows: ANY,
        aspects: &[AccessLog],
        manual: [
            "The change log, managing snapshots",
            "They have no line in the access log, because they use no object. The audit log has their refusals and changes.",
        ],
    },
    Exception {
        entries: &["dry run"],
        rows: &["policy removed from the user of a service account"],
        aspects: &[AccessLog],
        manual: [
            "Dry runs of jobs",
            "A caller without `s3:CreateJob` is refused before the bucket is opened, so only the audit log has that refusal.",
        ],
    },
    Exception {
        entries: &["website"],
        rows: ANY,
        aspects: &[AuditLog],
        manual: [
            "Websites",
            "Refusals are only in the access log, because a missing page can be a refusal.",
        ],
    },
    Exception {
        entries: ANY,
        rows: &["deactivated access key"],
        aspects: &[AccessLog],
        manual: [
            "Everything except S3 requests, and forms",
            "A request whose authentication fails has no line in the access log, because it never reaches a bucket.",
        ],
    },
    Exception {
        entries: &[
            "console GET",
            "console link",
            "console archive",
            "console archive of the past",
            "console listing",
            "console listing of versions",
            "console search of deletions",
            "console upload",
            "console copy",
            "console tagging",
            "console delete job",
            "verify job",
            "fork",
            "copy job",
            "move job",
            "restore job",
            "restore of a snapshot",
            "restore that deletes",
            "delete job",
            "delete job with a list",
            "delete job for versions",
            "gRPC delete job",
            "tag job",
            "list of a job",
            "report of a job",
        ],
        rows: &["deactivated access key"],
        aspects: &[AuditLog],
        manual: [
            "The console, jobs",
            "When an access key stops working, its console sessions end and its jobs pause. The audit log has the change of the key, but no refusal.",
        ],
    },
    Exception {
        entries: &["gRPC download", "gRPC upload"],
        rows: &["policy removed from the user of a service account"],
        aspects: &[AccessLog],
        manual: [
            "gRPC uploads and downloads",
            "They need `cairn:UseChunks`. A caller without that permission is refused before any bucket, so only the audit log has a line.",
        ],
    },
];

pub(super) const OF_CALLERS: &[Exception] = &[
    Exception {
        entries: &[
            "chunk list",
            "object of chunks",
            "gRPC download",
            "search",
            "put in a commit",
            "delete job",
            "console GET",
            "console archive",
            "archive of keys",
        ],
        rows: &["anonymous caller"],
        aspects: &[Refuses, AuditLog, AccessLog],
        manual: [
            "The chunk API, gRPC, the JSON API, the console",
            "They refuse anonymous callers, even for public objects.",
        ],
    },
    Exception {
        entries: &["chunk list", "object of chunks", "gRPC download"],
        rows: &["other account"],
        aspects: &[Refuses],
        manual: [
            "The chunk API, gRPC uploads and downloads",
            "They refuse other accounts, because chunks belong to an account.",
        ],
    },
    Exception {
        entries: &["gRPC download", "delete job"],
        rows: &[
            "session of a role",
            "session with a session policy",
            "session of a role with claims",
            "session without a role",
            "person of an OpenID provider",
            "person of the LDAP directory",
        ],
        aspects: &[Refuses, AuditLog, AccessLog],
        manual: [
            "gRPC, jobs",
            "They refuse temporary credentials, which a bearer token or a job could outlive.",
        ],
    },
];

#[test]
fn the_manual_lists_the_exceptions() {
    let page = include_str!("../../../docs/reference/entry-points.md");
    let (_, table) = page
        .split_once("| Entry points | Difference |\n|---|---|\n")
        .unwrap();
    let listed: Vec<&str> = table
        .lines()
        .take_while(|line| line.starts_with('|'))
        .collect();
    let rows = OF_RULES
        .iter()
        .chain(OF_CALLERS)
        .map(|one| format!("| {} |", one.manual.join(" | ")));
    assert_eq!(listed, rows.collect::<Vec<_>>());
}
