//! Reports a directory that cannot be used as a faulty part of this process.

use std::sync::Mutex;

use cairn_world::{Fault, FaultKind, FaultSource, lock};

use super::LdapFailure;

/// The failures of the latest connection and of the latest check of owners.
#[derive(Debug, Default)]
pub struct LdapHealth {
    connection: Mutex<Option<LdapFailure>>,
    check: Mutex<Option<String>>,
}

impl LdapHealth {
    pub(super) fn note_connection(&self, failure: Option<&LdapFailure>) {
        *lock(&self.connection) = failure.cloned();
    }

    pub(super) fn note_check(&self, failure: Option<&String>) {
        *lock(&self.check) = failure.cloned();
    }

    pub(super) fn is_unreachable(&self) -> bool {
        lock(&self.connection).is_some()
    }
}

impl FaultSource for LdapHealth {
    fn faults(&self) -> Vec<Fault> {
        let problem = match (&*lock(&self.connection), &*lock(&self.check)) {
            (Some(LdapFailure { summary, detail }), _) => format!(
                "nobody can sign in, and users who leave keep their access, because it {summary}: {detail}"
            ),
            (None, Some(why)) => {
                format!(
                    "users who leave may keep their access, because the last check failed: {why}"
                )
            }
            (None, None) => return Vec::new(),
        };
        vec![Fault {
            kind: FaultKind::Ldap,
            part: "LDAP directory".to_owned(),
            problem,
            remedy: "Check the directory and the --ldap options. `cairn admin provider revoke` stops a user meanwhile"
                .to_owned(),
        }]
    }
}
