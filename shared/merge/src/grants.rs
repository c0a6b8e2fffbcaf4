//! Tells the changes of IAM records that only add rights, and may therefore wait, from those that may revoke something.
//!
//! Every doubt counts as a revocation. Tags, names and paths can decide a condition or a bucket policy either way, for example.

use crate::denials::{self, Reference, denials_in, policy_in};
use crate::parts::{
    self, DEFAULT_VERSION, GROUP, POLICY, PROVIDER, PartConflict, PartValues, ROLE, USER,
};
use crate::policy;

/// The ID of the root user's record. That user works without the record, which can only restrict it in its own account.
const ROOT_ID: &str = "root";

/// The lists whose items can be removed before the rest of a change.
const REMOVABLE: [&str; 4] = ["attached", "groups", "inline", "keys"];

/// A record of another site, and the same record at this site.
#[derive(Clone, Copy, Debug)]
pub struct RecordChange<'a> {
    /// The kind of the record.
    pub kind: u32,
    /// Its unique ID.
    pub id: &'a str,
    /// Its parts at this site, or `None` if it is unknown or deleted.
    pub own: Option<&'a PartValues>,
    /// Its parts at the other site, or `None` if it was deleted.
    pub received: Option<&'a PartValues>,
}

/// What the change of one part does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    None,
    Grants,
    MayRevoke,
}

impl RecordChange<'_> {
    /// Returns whether the change adds rights and takes none away. `find` returns a group or a policy as this site has it.
    ///
    /// # Errors
    /// Those of `find`.
    pub fn only_grants<E>(
        &self,
        find: &dyn Fn(&Reference) -> Result<Option<PartValues>, E>,
    ) -> Result<bool, E> {
        let Some(received) = self.received else {
            return Ok(false);
        };
        let Some(own) = self.own else {
            // Nobody can use these before they exist. A new group or policy can have members that are merged already.
            return Ok([USER, ROLE, PROVIDER].contains(&self.kind) && self.id != ROOT_ID);
        };
        let mut grants = false;
        for name in own.keys().chain(received.keys()) {
            match effect(name, own.get(name), received.get(name), find)? {
                Effect::None => {}
                Effect::Grants => grants = true,
                Effect::MayRevoke => return Ok(false),
            }
        }
        Ok(grants)
    }

    /// Returns this site's parts with only the revocations of the change, if the rest of the change then only grants.
    ///
    /// # Errors
    /// Those of `find`.
    pub fn revocations<E>(
        &self,
        find: &dyn Fn(&Reference) -> Result<Option<PartValues>, E>,
    ) -> Result<Option<PartValues>, E> {
        let Some((own, received)) = self.own.zip(self.received) else {
            return Ok(None);
        };
        let mut revoked = own.clone();
        for (name, value) in own {
            let new = received.get(name);
            if effect(name, Some(value), new, find)? != Effect::MayRevoke {
                continue;
            }
            match new {
                None if REMOVABLE.contains(&parts::field_of(name)) => drop(revoked.remove(name)),
                Some(new) if policy_in(name, value).is_some() => {
                    let both = PartConflict {
                        name,
                        earlier: new,
                        later: value,
                        is_added_twice: false,
                    };
                    revoked.insert(name.clone(), both.resolve());
                }
                _ => return Ok(None),
            }
        }
        let rest = RecordChange {
            own: Some(&revoked),
            ..*self
        };
        let is_divided = revoked != *own && !self.may_deny(find)? && rest.only_grants(find)?;
        Ok(is_divided.then_some(revoked))
    }

    /// Returns whether a group or a policy with denials has changed. Joining or leaving it may then no longer only add rights,
    /// so such changes must not wait any longer.
    ///
    /// # Errors
    /// Those of `find`.
    pub fn may_deny<E>(
        &self,
        find: &dyn Fn(&Reference) -> Result<Option<PartValues>, E>,
    ) -> Result<bool, E> {
        match self.own.zip(self.received) {
            Some((own, received)) if [GROUP, POLICY].contains(&self.kind) && own != received => {
                Ok(!denies_nothing(own, find)? || !denies_nothing(received, find)?)
            }
            _ => Ok(false),
        }
    }
}

fn effect<E>(
    name: &str,
    own: Option<&Vec<u8>>,
    received: Option<&Vec<u8>>,
    find: &dyn Fn(&Reference) -> Result<Option<PartValues>, E>,
) -> Result<Effect, E> {
    let field = parts::field_of(name);
    if own == received || ["versions", "last_version", "updated_ms"].contains(&field) {
        return Ok(Effect::None);
    }
    let text = |value: &[u8]| policy_in(name, value).unwrap_or_default();
    let grants = match (field, own, received) {
        // The row of the key decides. An inactive key can disable the service accounts of its user.
        ("keys", None, Some(key)) if !is_inactive(key) => return Ok(Effect::None),
        ("inline", None, Some(added)) => policy::only_widens("{}", &text(added)),
        ("inline" | DEFAULT_VERSION, Some(own), Some(received)) => {
            policy::only_widens(&text(own), &text(received))
        }
        ("attached" | "groups", None, Some(_)) => match Reference::in_part(name) {
            Some(reference) => match find(&reference)? {
                Some(record) => denies_nothing(&record, find)?,
                None => false,
            },
            // Built-in policies only allow.
            None => true,
        },
        ("inline", Some(removed), None) => is_only_denials(&text(removed)),
        ("attached" | "groups", Some(_), None) => only_denies(name, find)?,
        _ => false,
    };
    Ok(if grants {
        Effect::Grants
    } else {
        Effect::MayRevoke
    })
}

fn is_only_denials(policy: &str) -> bool {
    denials::only_denials(policy).is_some_and(|denials| denials == policy)
}

/// Returns whether the group or the policy in a part is known to have Deny statements and no others.
fn only_denies<E>(
    name: &str,
    find: &dyn Fn(&Reference) -> Result<Option<PartValues>, E>,
) -> Result<bool, E> {
    let Some(reference) = Reference::in_part(name) else {
        return Ok(false);
    };
    let mut denies = false;
    for (part, value) in &find(&reference)?.unwrap_or_default() {
        let is_denial = match policy_in(part, value) {
            Some(policy) => is_only_denials(&policy),
            None if parts::field_of(part) != "attached" => continue,
            None => reference.kind == GROUP && only_denies(part, find)?,
        };
        if !is_denial {
            return Ok(false);
        }
        denies = true;
    }
    Ok(denies)
}

fn is_inactive(key: &[u8]) -> bool {
    parts::json(key).get("is_inactive") != Some(&false.into())
}

/// Returns whether a record and all its managed policies are known to have no Deny statement.
fn denies_nothing<E>(
    record: &PartValues,
    find: &dyn Fn(&Reference) -> Result<Option<PartValues>, E>,
) -> Result<bool, E> {
    for reference in denials::references(record) {
        if find(&reference)?.is_none_or(|policy| denials_in([&policy]).is_some()) {
            return Ok(false);
        }
    }
    Ok(denials_in([record]).is_none())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn text(effect: &str, resource: &str) -> String {
        json!({"Statement": {"Effect": effect, "Action": "s3:*", "Resource": resource}}).to_string()
    }

    fn managed(number: u32, document: &str) -> Value {
        let versions = json!([{"number": number, "document": document}]);
        json!({"default_version": number, "last_version": number, "versions": versions})
    }

    fn attached(ids: &[&str]) -> Value {
        json!({"policies": {"attached": ids}})
    }

    fn inline(document: &str) -> Value {
        json!({"policies": {"inline": {"p": document}}})
    }

    fn values(record: &Value) -> Option<PartValues> {
        (!record.is_null()).then(|| parts::split(USER, &parts::bytes(record)))
    }

    fn find(reference: &Reference) -> Result<Option<PartValues>, ()> {
        Ok(values(&match reference.id.as_str() {
            "allow" => managed(1, &text("Allow", "*")),
            "deny" => managed(1, &text("Deny", "*")),
            "readers" => attached(&["allow"]),
            "interns" => attached(&["allow", "deny"]),
            "guests" => inline(&text("Deny", "*")),
            "newcomers" => attached(&["unknown"]),
            _ => Value::Null,
        }))
    }

    /// Returns whether the change only grants, and whether it may deny.
    fn judge(kind: u32, id: &str, own: &Value, received: &Value) -> (bool, bool) {
        let (own, received) = (values(own), values(received));
        let change = RecordChange {
            kind,
            id,
            own: own.as_ref(),
            received: received.as_ref(),
        };
        let waits = change.only_grants(&find).unwrap();
        (waits, change.may_deny(&find).unwrap())
    }

    fn waits(own: &Value, received: &Value) -> bool {
        judge(USER, "anna", own, received).0
    }

    #[test]
    fn an_addition_waits_only_if_it_is_known_to_deny_nothing() {
        let none = json!({});
        for (added, expected) in [
            (attached(&["allow"]), true),
            (attached(&["arn:aws:iam::aws:policy/ReadOnlyAccess"]), true),
            (attached(&["allow", "deny"]), false),
            (attached(&["unknown"]), false),
            (json!({"groups": ["readers"]}), true),
            (json!({"groups": ["interns"]}), false),
            (json!({"groups": ["guests"]}), false),
            (json!({"groups": ["newcomers"]}), false),
            (inline(&text("Allow", "*")), true),
            (inline(&text("Deny", "*")), false),
            (inline("no policy"), false),
            (
                json!({"groups": ["readers"], "tags": [{"key": "k"}]}),
                false,
            ),
            (json!({"trust": text("Allow", "*")}), false),
        ] {
            assert_eq!(waits(&none, &added), expected, "{added}");
            assert!(!waits(&added, &Value::Null));
            assert!(!waits(&added, &added), "it can revoke what still waits");
        }
    }

    #[test]
    fn a_removal_waits_only_if_it_is_known_to_lift_nothing_but_denials() {
        for (removed, expected) in [
            (attached(&["deny"]), true),
            (attached(&["allow"]), false),
            (attached(&["unknown"]), false),
            (attached(&["arn:aws:iam::aws:policy/ReadOnlyAccess"]), false),
            (json!({"groups": ["guests"]}), true),
            (json!({"groups": ["interns"]}), false),
            (inline(&text("Deny", "*")), true),
            (inline(&text("Allow", "*")), false),
            (json!({"tags": [{"key": "k"}]}), false),
        ] {
            assert_eq!(waits(&removed, &json!({})), expected, "{removed}");
        }
    }

    #[test]
    fn the_revocations_of_a_change_come_first_unless_it_adds_a_denial() {
        let revoked = |own: &Value, received: &Value| {
            let (own, received) = (values(own), values(received));
            let change = RecordChange {
                kind: USER,
                id: "anna",
                own: own.as_ref(),
                received: received.as_ref(),
            };
            change.revocations(&find).unwrap()
        };
        let groups = |ids: &[&str]| json!({"groups": ids});
        let own = groups(&["guests", "interns"]);
        assert_eq!(
            revoked(&own, &groups(&["readers"])),
            values(&groups(&["guests"]))
        );
        assert_eq!(revoked(&own, &groups(&["guests"])), None);
        assert_eq!(revoked(&groups(&["readers"]), &groups(&["interns"])), None);
    }

    #[test]
    fn a_new_key_does_not_hide_a_grant_unless_it_is_inactive() {
        for is_inactive in [false, true] {
            let keys = json!([{"id": "KEY", "is_inactive": is_inactive}]);
            let received = json!({"groups": ["readers"], "keys": keys});
            assert_eq!(waits(&json!({}), &received), !is_inactive);
        }
    }

    #[test]
    fn a_policy_waits_only_if_it_gets_wider() {
        let [narrow, wide] = ["a/*", "*"].map(|resource| managed(1, &text("Allow", resource)));
        assert_eq!(judge(POLICY, "p", &narrow, &wide), (true, false));
        assert_eq!(judge(POLICY, "p", &wide, &narrow), (false, false));
        let [few, all] = ["a/*", "*"].map(|resource| managed(2, &text("Deny", resource)));
        assert_eq!(judge(POLICY, "p", &few, &all), (false, true));
        assert_eq!(judge(POLICY, "p", &wide, &few), (false, true));
        assert!(judge(POLICY, "p", &all, &few).0);
    }

    #[test]
    fn a_new_record_waits_only_if_nobody_can_act_without_it() {
        let denying = inline(&text("Deny", "*"));
        for (kind, id, expected) in [
            (USER, "anna", true),
            (ROLE, "backup", true),
            (USER, ROOT_ID, false),
            (GROUP, "guests", false),
            (POLICY, "deny", false),
            (32, "limits", false),
        ] {
            assert_eq!(judge(kind, id, &Value::Null, &denying).0, expected, "{id}");
        }
    }
}
