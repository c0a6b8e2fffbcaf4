//! What the import reports about each record.

use serde::Serialize;

/// What became of a record. `kind` is, for example, `user` or `member of`.
#[derive(Serialize)]
#[serde(tag = "action", rename_all = "snake_case")]
pub enum Event<'a> {
    Added {
        kind: &'a str,
        name: &'a str,
    },
    Kept {
        kind: &'a str,
        name: &'a str,
    },
    Left {
        kind: &'a str,
        name: &'a str,
        reason: &'a str,
    },
    /// The source has withdrawn or changed a record that still applies in Cairn.
    Differs {
        kind: &'a str,
        name: &'a str,
        reason: &'a str,
        command: &'a str,
    },
    /// No import has written the record.
    OnlyHere {
        kind: &'a str,
        name: &'a str,
    },
    /// A part of a policy was not taken over.
    LeftOut {
        policy: &'a str,
        part: &'a str,
    },
    Disabled {
        access_key: &'a str,
    },
    Expires {
        access_key: &'a str,
        time: &'a str,
    },
    /// The key of an LDAP user has got the longest lifetime.
    Limited {
        access_key: &'a str,
        days: u64,
    },
}

impl Event<'_> {
    /// Returns the event as text.
    #[must_use]
    pub fn line(&self) -> String {
        match self {
            Self::Added { kind, name } => format!("added {kind} {name}"),
            Self::Kept { kind, name } => format!("kept {kind} {name}"),
            Self::Left { kind, name, reason } => format!("left {kind} {name}: {reason}"),
            Self::Differs {
                kind,
                name,
                reason,
                command,
            } => format!("differs {kind} {name}: {reason}: `{command}`"),
            Self::OnlyHere { kind, name } => format!(
                "only in Cairn: {kind} {name} (created here, or imported by release 0.3.0 and removed in the source since)"
            ),
            Self::LeftOut { policy, part } => format!("left out of policy {policy}: {part}"),
            Self::Disabled { access_key } => format!("disabled access key {access_key}"),
            Self::Expires { access_key, time } => format!("access key {access_key} ends at {time}"),
            Self::Limited { access_key, days } => {
                format!(
                    "access key {access_key} ends in {days} days, like every key of an LDAP user"
                )
            }
        }
    }
}
