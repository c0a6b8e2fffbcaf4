//! Reads the login name of a user, and whether the account is disabled, from an entry.

use ldap3::SearchEntry;

use super::filter::LdapFilter;

/// The attributes with which directories disable an account. Lockouts after wrong passwords do not count, because anybody
/// could stop the keys of a user with them.
pub(super) const STATUS_ATTRIBUTES: [&str; 4] = [
    "userAccountControl",
    "accountExpires",
    "nsAccountLock",
    "pwdAccountLockedTime",
];
/// The flag of a disabled account in Active Directory's `userAccountControl`.
const ACCOUNT_DISABLE: i64 = 2;
/// The time with which OpenLDAP's password policy locks an account permanently.
const LOCKED_PERMANENTLY: &str = "000001010000Z";
/// The milliseconds between 1601, where the times of Active Directory begin, and 1970.
const WINDOWS_EPOCH_MS: u64 = 11_644_473_600_000;
/// The units of those times in a millisecond.
const TICKS_PER_MS: u64 = 10_000;

fn values<'e>(entry: &'e SearchEntry, attribute: &str) -> &'e [String] {
    for (name, values) in &entry.attrs {
        if name.eq_ignore_ascii_case(attribute) {
            return values;
        }
    }
    &[]
}

/// Returns the least value of an attribute, because directories return values in any order.
fn value<'e>(entry: &'e SearchEntry, attribute: &str) -> Option<&'e str> {
    values(entry, attribute).iter().min().map(String::as_str)
}

pub(super) fn login_name<'e>(entry: &'e SearchEntry, filter: &LdapFilter) -> Option<&'e str> {
    let mut attributes = filter.name_attributes();
    attributes.find_map(|attribute| value(entry, attribute))
}

pub(super) fn has_value(entry: &SearchEntry, attribute: &str, wanted: &str) -> bool {
    values(entry, attribute)
        .iter()
        .any(|value| value.eq_ignore_ascii_case(wanted))
}

/// Returns whether the entry has the class of Active Directory's users, but not their flags.
pub(super) fn lacks_account_control(entry: &SearchEntry) -> bool {
    has_value(entry, "objectClass", "user")
        && value(entry, "userAccountControl").is_none_or(|flags| flags.parse::<i64>().is_err())
}

pub(super) fn is_disabled(entry: &SearchEntry, now_ms: u64) -> bool {
    let [control, expires, lock, locked_at] = STATUS_ATTRIBUTES.map(|name| value(entry, name));
    let control = control.and_then(|flags| flags.parse::<i64>().ok());
    let expires = expires.and_then(|ticks| ticks.parse::<u64>().ok());
    control.is_some_and(|flags| flags & ACCOUNT_DISABLE != 0)
        || expires.is_some_and(|at| at != 0 && at / TICKS_PER_MS <= now_ms + WINDOWS_EPOCH_MS)
        || lock.is_some_and(|lock| lock.eq_ignore_ascii_case("true"))
        || locked_at == Some(LOCKED_PERMANENTLY)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(attribute: &str, value: &str) -> SearchEntry {
        SearchEntry {
            dn: "cn=a".to_owned(),
            attrs: [(attribute.to_owned(), vec![value.to_owned()])].into(),
            bin_attrs: [].into(),
        }
    }

    #[test]
    fn disabled_and_expired_accounts_are_recognised() {
        for (attribute, value, expected) in [
            ("userAccountControl", "512", false),
            ("useraccountcontrol", "66050", true),
            ("accountExpires", "0", false),
            ("accountExpires", "9223372036854775807", false),
            ("accountExpires", "116444736010000000", true),
            ("accountExpires", "116444736030000000", false),
            ("nsAccountLock", "TRUE", true),
            ("pwdAccountLockedTime", "000001010000Z", true),
            ("pwdAccountLockedTime", "19700101000001Z", false),
        ] {
            let found = is_disabled(&entry(attribute, value), 2_000);
            assert_eq!(found, expected, "{attribute}: {value}");
        }
    }

    #[test]
    fn the_login_name_has_the_spelling_of_the_directory() {
        let filter = LdapFilter::for_users("(|(samaccountname=%s)(mail=%s))").unwrap();
        let anna = entry("sAMAccountName", "Anna");
        assert_eq!(login_name(&anna, &filter), Some("Anna"));
    }
}
