//! The services with actions and resources that a policy may name.

use crate::fault::quoted;
use crate::place::Place;

/// A service of Cairn, as actions and ARNs write it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Service {
    S3,
    Iam,
    Sts,
    Kms,
    Cairn,
}

/// The services as messages list them.
pub(crate) const LISTED: &str = "s3, iam, sts, kms and cairn";

impl Service {
    /// Finds a service by its name, in any letter case.
    pub(crate) fn find(name: &str) -> Option<Self> {
        const NAMES: [(&str, Service); 5] = [
            ("s3", Service::S3),
            ("iam", Service::Iam),
            ("sts", Service::Sts),
            ("kms", Service::Kms),
            ("cairn", Service::Cairn),
        ];
        let mut names = NAMES.iter();
        let found = names.find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, service)| *service)
    }
}

/// Checks the name of a service that Cairn does not have. Policies of identities may name every service, so that those
/// written for AWS can be used as they are.
///
/// # Errors
/// The end of a sentence, for a name that no service can have, and for a misspelled `s3`, which would otherwise silently
/// give no access.
pub(crate) fn check_foreign(name: &str, place: Place<'_>) -> Result<(), String> {
    let is_name = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    match place {
        Place::Identity | Place::Session if is_name && !is_almost_s3(name) => Ok(()),
        _ => {
            let name = quoted(name);
            Err(format!("names the service {name}; known are {LISTED}"))
        }
    }
}

/// Whether one wrong, missing or additional character, or a wrong order, separates a name from `s3`. No service of AWS
/// has such a name.
fn is_almost_s3(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    matches!(
        name.as_bytes(),
        [b's' | b'3']
            | [b's', _]
            | [_, b'3']
            | [b'3', b's']
            | [b's', b'3', _]
            | [b's', _, b'3']
            | [_, b's', b'3']
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policies_of_identities_may_name_every_service_of_aws() {
        for name in [
            "lambda",
            "execute-api",
            "SQS",
            "es",
            "m2",
            "sso",
            "s3express",
            "s3-outposts",
        ] {
            assert_eq!(check_foreign(name, Place::Identity), Ok(()), "{name}");
            assert_eq!(check_foreign(name, Place::Session), Ok(()), "{name}");
            for place in [Place::Trust, Place::Bucket("photos")] {
                assert!(check_foreign(name, place).is_err(), "{name}");
            }
        }
    }

    #[test]
    fn a_misspelled_s3_is_no_other_service() {
        for name in [
            "s", "3", "s4", "S2", "d3", "3s", "s33", "sw3", "as3", "", "lamb*", "a b",
        ] {
            let fault = check_foreign(name, Place::Identity).unwrap_err();
            assert!(fault.contains("known are s3"), "{name}: {fault}");
        }
    }
}
