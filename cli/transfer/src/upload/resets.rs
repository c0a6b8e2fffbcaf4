//! Warns of what an object loses when it is written again with the same content.

use serde::Deserialize;

use super::ObjectUpload;
use crate::head::ObjectHead;
use crate::store::NO_HEADERS;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AccessControlPolicy {
    #[serde(default)]
    owner: Person,
    access_control_list: Grants,
}

#[derive(Deserialize)]
struct Grants {
    #[serde(default, rename = "Grant")]
    all: Vec<Grant>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Grant {
    grantee: Person,
}

/// An account, or a group such as all users.
#[derive(Default, Deserialize)]
struct Person {
    #[serde(default, rename = "ID")]
    id: String,
    #[serde(rename = "URI")]
    group: Option<String>,
}

impl ObjectUpload<'_> {
    /// Names the ACL and the retention of the old object, which no copy takes over.
    pub(super) fn warn_of_resets(&self, old: &ObjectHead) {
        let warn = |text: &str| {
            self.run
                .store
                .output
                .note(&format!("{}: {text}", self.object))
        };
        if self.has_grants() {
            warn("the update resets its ACL, so those whom only the ACL admits lose their access");
        }
        if old.headers.contains_key("x-amz-object-lock-mode") {
            warn(
                "its new version gets the default retention of the bucket, instead of the old retention",
            );
        }
    }

    /// Returns whether the ACL of the object admits anybody but its owner. Not every store has ACLs.
    fn has_grants(&self) -> bool {
        let path = format!("{}?acl", self.object.path());
        let Ok(answer) = self
            .run
            .store
            .send_at_most(2, "GET", &path, NO_HEADERS, &[])
        else {
            return false;
        };
        if answer.status == 403 {
            let text = "you may not read its ACL, which the update resets";
            self.run.progress.explain(self.object, text);
        }
        let policy = answer.document::<AccessControlPolicy>("AccessControlPolicy");
        policy.is_ok_and(|policy| {
            policy
                .access_control_list
                .all
                .iter()
                .any(|Grant { grantee }| grantee.group.is_some() || grantee.id != policy.owner.id)
        })
    }
}
