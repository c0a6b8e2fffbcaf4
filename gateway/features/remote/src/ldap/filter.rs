//! Search filters with the placeholders `%s` for a login name and `%d` for the DN of a user.

use ldap3::{ldap_escape, parse_filter};

/// The maximum length of a filter in bytes. The parser is recursive, so this also limits its depth.
const LEN_MAX: usize = 1_024;

/// A search filter with placeholders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LdapFilter(String);

impl LdapFilter {
    /// Reads a filter that finds a user by login name.
    ///
    /// # Errors
    /// What is wrong with the filter.
    pub fn for_users(text: &str) -> Result<Self, String> {
        if !text.contains("%s") || text.contains("%d") {
            return Err("a user filter has %s for the login name and no %d, as in (uid=%s)".into());
        }
        Self::checked(text)
    }

    /// Reads a filter that finds the groups of a user.
    ///
    /// # Errors
    /// What is wrong with the filter.
    pub fn for_groups(text: &str) -> Result<Self, String> {
        if !text.contains("%s") && !text.contains("%d") {
            let why = "a group filter has %d for the DN of the user or %s for the login name, as in (member=%d)";
            return Err(why.into());
        }
        Self::checked(text)
    }

    fn checked(text: &str) -> Result<Self, String> {
        let filter = Self(text.trim().to_owned());
        if text.len() > LEN_MAX {
            Err(format!("a filter has at most {LEN_MAX} bytes"))
        } else if parse_filter(filter.for_user("name", "uid=name")).is_err() {
            Err("this is no LDAP filter such as (&(objectClass=person)(uid=%s))".into())
        } else {
            Ok(filter)
        }
    }

    /// Fills in both placeholders in one pass, because a name can contain a placeholder too.
    pub(super) fn for_user(&self, name: &str, dn: &str) -> String {
        let (name, dn) = (ldap_escape(name), ldap_escape(dn));
        let pieces = self.0.split("%s").map(|piece| piece.replace("%d", &dn));
        pieces.collect::<Vec<_>>().join(&*name)
    }

    /// Returns a user filter that matches every login name.
    pub(super) fn for_anybody(&self) -> String {
        let mut filter = self.0.replace("%s", "*");
        while filter.contains("**") {
            filter = filter.replace("**", "*");
        }
        filter
    }

    /// Returns the attributes whose whole value is compared with the login name.
    pub(super) fn name_attributes(&self) -> impl Iterator<Item = &str> {
        let items = self.0.split(['(', ')']);
        items.filter_map(|item| item.strip_suffix("=%s"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_change_a_filter() {
        let filter = LdapFilter::for_groups("(|(memberUid=%s)(member=%d))").unwrap();
        assert_eq!(
            filter.for_user("*)(%d", r"cn=a\,%s"),
            r"(|(memberUid=\2a\29\28%d)(member=cn=a\5c,%s))"
        );
    }

    #[test]
    fn a_filter_needs_its_placeholder() {
        for text in ["(uid=anna)", "(uid=%s", "(&(uid=%s)(member=%d))", ""] {
            assert!(LdapFilter::for_users(text).is_err(), "{text}");
        }
        assert!(LdapFilter::for_groups("(objectClass=group)").is_err());
        assert!(LdapFilter::for_groups("(member:1.2.840.113556.1.4.1941:=%d)").is_ok());
        let filter = LdapFilter::for_users("(|(uid=%s)(mail=%s@*)(cn=%s*))").unwrap();
        assert_eq!(filter.for_anybody(), "(|(uid=*)(mail=*@*)(cn=*))");
        assert_eq!(filter.name_attributes().collect::<Vec<_>>(), ["uid"]);
    }
}
