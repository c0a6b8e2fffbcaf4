//! The permissions of a service account from `mc admin`, which is a user with a copy of its parent's groups and policies.
//!
//! IAM and other sites change the parent without its copies. So the parent is read for every request: a service account is
//! allowed what both records allow, and denied what either denies.

use cairn_sites::denials::{common_policy, only_denials};

use super::directory::Directory;
use super::documents::{PolicySet, UserDocument};

/// Returns a user with only the groups and policies whose IDs or names pass a test.
fn with_only(user: &UserDocument, keeps: impl Fn(&String) -> bool) -> UserDocument {
    let mut user = user.clone();
    user.groups.retain(&keeps);
    user.policies.attached.retain(&keeps);
    user.policies.inline.retain(|name, _| keeps(name));
    user
}

impl Directory {
    /// Returns a service account with the permissions that apply, or `None` if its parent is disabled.
    pub(super) fn limited_by_parent(
        &self,
        user: &UserDocument,
        parent: &UserDocument,
    ) -> Option<UserDocument> {
        if !parent.keys.is_empty() && parent.keys.iter().all(|key| key.is_inactive) {
            return None;
        }
        let copied = &user.parent.as_ref()?.copied;
        let is_common = |name: &String| {
            let has = |one: &UserDocument| one.permissions().any(|own| own == name);
            has(user) && has(parent)
        };
        let mut limited = with_only(user, is_common);
        let mut inline: Vec<String> = Vec::new();
        for (name, own) in &limited.policies.inline {
            let theirs = parent.policies.inline.get(name).map_or("", String::as_str);
            inline.extend(common_policy(theirs, own));
        }
        let added = with_only(user, |name| !is_common(name) && !copied.contains(name));
        let missed = with_only(parent, |name| !is_common(name));
        for one in [added, missed] {
            inline.extend(self.denials_of(&one.policies));
            for group in self.groups_of(&one) {
                inline.extend(self.denials_of(&group.policies));
            }
        }
        let numbered = inline.into_iter().enumerate();
        limited.policies.inline = numbered.map(|(at, text)| (at.to_string(), text)).collect();
        Some(limited)
    }

    fn denials_of(&self, policies: &PolicySet) -> Vec<String> {
        let attached = self.attached(policies);
        let inline = policies.inline.values().map(String::as_str);
        let all = inline.chain(attached.iter().map(|policy| policy.document()));
        all.filter_map(only_denials).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::iam::documents::GroupDocument;

    const READ: &str = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess";

    fn policy(effect: &str, action: &str) -> String {
        format!(r#"{{"Statement":{{"Action":"{action}","Effect":"{effect}","Resource":"*"}}}}"#)
    }

    fn put(user: &mut UserDocument, name: &str, text: String) {
        user.policies.inline.insert(name.to_owned(), text);
    }

    #[test]
    fn a_service_account_follows_the_restrictions_of_its_parent() {
        let mut all = Directory::default();
        let mut guests = GroupDocument {
            id: "guests".to_owned(),
            ..GroupDocument::default()
        };
        let denial = policy("Deny", "s3:PutObject");
        guests
            .policies
            .inline
            .insert("p".to_owned(), denial.clone());
        all.add(guests).unwrap();
        let mut parent = UserDocument::default();
        put(&mut parent, "edited", policy("Allow", "s3:*"));
        put(&mut parent, "deleted", policy("Deny", "s3:ListBucket"));
        let mut key = UserDocument::default();
        key.inherit(&parent);
        put(&mut key, "minio", policy("Deny", "s3:DeleteObject"));
        // `mc` has attached this policy to both, and IAM has detached it from the parent.
        key.policies.attached.push(READ.to_owned());
        parent.policies.inline.remove("deleted");
        put(&mut parent, "edited", policy("Allow", "s3:GetObject"));
        put(&mut parent, "new", policy("Allow", "iam:*"));
        parent.groups.push("guests".to_owned());

        let limited = all.limited_by_parent(&key, &parent).unwrap();
        assert!(limited.policies.attached.is_empty() && limited.groups.is_empty());
        let texts: Vec<_> = limited.policies.inline.into_values().collect();
        assert!(texts[0].contains("s3:GetObject") && !texts[0].contains("s3:*"));
        assert_eq!(texts[1..], [policy("Deny", "s3:DeleteObject"), denial]);
    }
}
