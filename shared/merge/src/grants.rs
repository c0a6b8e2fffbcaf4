//! Divides the change of an IAM record into its revocations, which take effect at once, and its grants, which may wait.
//!
//! Every doubt counts as a revocation. Tags, names and paths can decide a condition or a bucket policy either way, for example.

use std::collections::BTreeSet;

use crate::denials::{self, Reference, denials_in, policy_in};
use crate::parts::{
    self, DEFAULT_VERSION, GROUP, POLICY, PROVIDER, PartConflict, PartValues, ROLE, USER,
};
use crate::policy;

/// The ID of the root user's record. That user works without the record, which can only restrict it in its own account.
const ROOT_ID: &str = "root";

/// The inline policy of an interim record with the denials of the policies and groups that it gains or loses.
pub(crate) const INTERIM_DENIALS: &str = "inline/denials.from-other-site";

/// When a record of another site is merged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordTiming {
    /// It grants nothing, or cannot be divided.
    AtOnce,
    /// It only grants, and may wait.
    Waits,
    /// It may wait once this site's record has these parts.
    WaitsAfter(PartValues),
}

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
    /// Decides when the change is merged. `find` returns a group or a policy as this site has it.
    ///
    /// # Errors
    /// Those of `find`.
    pub fn timing<E>(
        &self,
        find: &dyn Fn(&Reference) -> Result<Option<PartValues>, E>,
    ) -> Result<RecordTiming, E> {
        // Nobody can use these before they exist. A new group or policy can have members that are merged already.
        let is_inert = [USER, ROLE, PROVIDER].contains(&self.kind) && self.id != ROOT_ID;
        let (own, received) = match (self.own, self.received) {
            (Some(own), Some(received)) => (own, received),
            (None, Some(_)) if is_inert => return Ok(RecordTiming::Waits),
            _ => return Ok(RecordTiming::AtOnce),
        };
        let mut interim = Interim {
            parts: own.clone(),
            denying: Vec::new(),
            withholds: false,
        };
        for name in own.keys().chain(received.keys()).collect::<BTreeSet<_>>() {
            let (old, new) = (own.get(name), received.get(name));
            match effect(name, old, new, find)? {
                Effect::None => {}
                Effect::Grants => interim.withholds = true,
                Effect::MayRevoke if interim.revoke(name, old, new, find)? => {}
                Effect::MayRevoke => return Ok(RecordTiming::AtOnce),
            }
        }
        if !interim.withholds {
            return Ok(RecordTiming::AtOnce);
        }
        let parts = interim.into_parts();
        Ok(if parts == *own {
            RecordTiming::Waits
        } else {
            RecordTiming::WaitsAfter(parts)
        })
    }

    /// Returns whether a group or a policy with denials has changed. The timing of the records that wait to join or
    /// leave it must then be decided again.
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

/// A record while the revocations of a change are applied to it.
struct Interim {
    parts: PartValues,
    /// The policies and groups that the change adds or removes. Their denials apply meanwhile.
    denying: Vec<PartValues>,
    /// Whether the change may allow something that this record does not.
    withholds: bool,
}

impl Interim {
    /// Applies what the change of a part may revoke. Returns `false` if that is unknown.
    fn revoke<E>(
        &mut self,
        name: &str,
        old: Option<&Vec<u8>>,
        new: Option<&Vec<u8>>,
        find: &dyn Fn(&Reference) -> Result<Option<PartValues>, E>,
    ) -> Result<bool, E> {
        let text = |value: Option<&Vec<u8>>| text_in(name, value?);
        if text(new).is_some_and(|text| !policy::has_statements(&text)) {
            return Ok(false);
        }
        if let Some((later, earlier)) = old.zip(new)
            && let Some((before, after)) = text(old).zip(text(new))
        {
            let both = PartConflict {
                name,
                earlier,
                later,
                is_added_twice: false,
            };
            self.parts.insert(name.to_owned(), both.resolve());
            self.withholds |= !policy::only_widens(&after, &before);
            return Ok(true);
        }
        let value = new.or(old).cloned().unwrap_or_default();
        let part = PartValues::from([(name.to_owned(), value)]);
        let mut records = vec![part];
        // The first step finds a group or a policy, and the second one the policies of a group.
        for step in 0..2 {
            for reference in records
                .get(step)
                .map(denials::references)
                .unwrap_or_default()
            {
                match find(&reference)? {
                    Some(record) => records.push(record),
                    None if new.is_some() => return Ok(false),
                    None => {}
                }
            }
        }
        match new {
            None => {
                self.parts.remove(name);
                self.withholds |= denials_in(&records).is_some();
            }
            Some(_) if ["attached", "groups"].contains(&parts::field_of(name)) => {
                self.withholds |= !only_denies(name, find)?;
            }
            Some(value) => match text(new) {
                Some(policy) => self.withholds |= !is_only_denials(&policy),
                None => drop(self.parts.insert(name.to_owned(), value.clone())),
            },
        }
        self.denying.extend(records);
        Ok(true)
    }

    fn into_parts(mut self) -> PartValues {
        let earlier = self.parts.get_key_value(INTERIM_DENIALS);
        let earlier: PartValues = earlier
            .map(|(name, value)| (name.clone(), value.clone()))
            .into_iter()
            .collect();
        if let Some(denials) = denials_in([&earlier].into_iter().chain(&self.denying)) {
            let value = parts::bytes(&denials.into());
            self.parts.insert(INTERIM_DENIALS.to_owned(), value);
        }
        self.parts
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
    let text = |value: &[u8]| text_in(name, value).unwrap_or_default();
    let grants = match (field, own, received) {
        // The row of the key decides. An inactive key can disable the service accounts of its user.
        ("keys", None, Some(key)) if !is_inactive(key) => return Ok(Effect::None),
        ("inline", None, Some(added)) => policy::only_widens("{}", &text(added)),
        ("inline" | "trust" | DEFAULT_VERSION, Some(own), Some(received)) => {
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

/// Returns the policy in a part, which can also be the trust policy of a role.
pub(crate) fn text_in(name: &str, value: &[u8]) -> Option<String> {
    match name {
        "trust" => parts::json(value).as_str().map(str::to_owned),
        _ => policy_in(name, value),
    }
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
        let waits = change.timing(&find).unwrap() == RecordTiming::Waits;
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
            (json!({"trust": text("Allow", "*")}), true),
            (json!({"trust": text("Deny", "*")}), false),
        ] {
            assert_eq!(waits(&none, &added), expected, "{added}");
            assert!(!waits(&added, &Value::Null));
            assert!(!waits(&added, &added), "it can revoke what still waits");
        }
    }

    #[test]
    fn a_role_trusts_a_further_principal_only_after_the_deletions() {
        let trusting = |users: &[&str]| {
            let statement =
                json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": users}});
            values(&json!({"trust": json!({"Statement": statement}).to_string()}))
        };
        let timing = |own: &[&str], received: &[&str]| {
            let (own, received) = (trusting(own), trusting(received));
            let change = RecordChange {
                kind: ROLE,
                id: "backup",
                own: own.as_ref(),
                received: received.as_ref(),
            };
            change.timing(&find).unwrap()
        };
        assert_eq!(timing(&["anna", "bob"], &["anna"]), RecordTiming::AtOnce);
        assert_eq!(timing(&["anna"], &["anna", "bob"]), RecordTiming::Waits);
        let RecordTiming::WaitsAfter(interim) = timing(&["anna"], &["bob"]) else {
            panic!("the revocation must not wait");
        };
        let trust = String::from_utf8_lossy(&interim["trust"]);
        assert!(!trust.contains("anna") && !trust.contains("bob"), "{trust}");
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
    fn the_revocations_and_denials_of_a_change_come_first() {
        let timing = |own: &Value, received: &Value| {
            let (own, received) = (values(own), values(received));
            let change = RecordChange {
                kind: USER,
                id: "anna",
                own: own.as_ref(),
                received: received.as_ref(),
            };
            change.timing(&find).unwrap()
        };
        let after = |record: &Value| RecordTiming::WaitsAfter(values(record).unwrap());
        let groups = |ids: &[&str]| json!({"groups": ids});
        let denying =
            json!({"policies": {"inline": {"denials.from-other-site": text("Deny", "*")}}});
        let tagged = json!({"tags": [{"key": "k"}]});
        for (own, received, expected) in [
            (
                groups(&["readers"]),
                attached(&["allow"]),
                after(&json!({})),
            ),
            (groups(&["readers"]), groups(&["interns"]), after(&denying)),
            (denying.clone(), groups(&["interns"]), RecordTiming::Waits),
            (groups(&["interns"]), json!({}), after(&denying)),
            (json!({}), attached(&["allow", "deny"]), after(&denying)),
            (
                json!({}),
                json!({"groups": ["readers"], "tags": [{"key": "k"}]}),
                after(&tagged),
            ),
            (
                groups(&["readers"]),
                groups(&["guests"]),
                RecordTiming::AtOnce,
            ),
            (
                json!({}),
                groups(&["readers", "newcomers"]),
                RecordTiming::AtOnce,
            ),
        ] {
            assert_eq!(timing(&own, &received), expected, "{own} to {received}");
        }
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
