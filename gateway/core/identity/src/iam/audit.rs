//! Describes changes of records for the audit log.
//!
//! The old and the new record are compared as JSON, so that no operation and no new field can be forgotten. Only the
//! names in [`MEMBERS`], expiries and boolean values are shown. Of all other fields, such as policy documents and tags, the log
//! only says that they have changed.

use std::collections::{BTreeMap, BTreeSet};

use cairn_objects::Timestamp;
use cairn_wire::metadata::AccountRecord;
use serde_json::Value;

use super::directory::{Directory, Kept, KeyChange};
use super::dn_mappings::DnMapping;
use super::documents::{
    GroupDocument, ManagedPolicy, ProviderDocument, ROOT_ID, Record, RoleDocument, UserDocument,
};
use super::request::{Request, Target as Named};
use super::service_accounts::OWNER;
use super::users::Who;
use crate::trail::{self, Change, Target, shortened};

/// The maximum number of entries in each list of a target.
const LIST_LEN_MAX: usize = 50;
/// What a record can gain and lose: where its JSON has the names, and their kind.
const MEMBERS: [(&str, &str); 10] = [
    ("/policies/attached", "policy"),
    ("/policies/inline", "inline-policy"),
    ("/groups", "group"),
    ("/keys", "access-key"),
    ("/parent/id", "parent"),
    ("/person/subject", "person"),
    ("/person/policies", "policy"),
    ("/versions", "version"),
    ("/default_version", "default-version"),
    ("/client_ids", "client-id"),
];
/// Fields that change with others, or that [`MEMBERS`] describes completely.
const IMPLIED: [&str; 8] = [
    "client_ids",
    "deactivated_keys",
    "default_version",
    "groups",
    "last_version",
    "name",
    "policies.attached",
    "updated_ms",
];

/// The records of an account before and after an operation.
pub(super) struct Difference<'a> {
    pub(super) account: &'a str,
    pub(super) old: &'a Directory,
    pub(super) new: &'a Directory,
}

impl Difference<'_> {
    /// Describes the changed records and access keys, if the request has a line in the audit log.
    pub(super) fn targets_if_audited(&self, records: &[AccountRecord]) -> Vec<Target> {
        if trail::is_followed() {
            self.targets(records)
        } else {
            Vec::new()
        }
    }

    fn targets(&self, records: &[AccountRecord]) -> Vec<Target> {
        let parse = |record: &AccountRecord| serde_json::from_slice::<Value>(&record.document).ok();
        // The changes that lead back contain the old documents.
        let old = self.old.changes_since(self.new).unwrap_or_default();
        let old: BTreeMap<_, _> = old
            .iter()
            .map(|record| ((record.kind, record.name.as_str()), record))
            .collect();
        let expiries = records.iter().flat_map(|record| self.expiries(record));
        let records = records
            .iter()
            .filter(|record| !self.has_only_new_marks(record));
        let records = records.map(|record| {
            let before = old.get(&(record.kind, record.name.as_str()));
            let before = before.and_then(|before| parse(before));
            self.record(record, before.as_ref(), parse(record).as_ref())
        });
        let keys = self
            .new
            .key_changes
            .iter()
            .filter_map(|change| self.key(change));
        let of_account = |target| Target {
            account: Some(self.account.to_owned()),
            ..target
        };
        let all = records.chain(keys).chain(expiries);
        all.map(of_account).collect()
    }

    /// Returns whether a record has changed only in the marks of promotions, which the caller has not asked for.
    fn has_only_new_marks(&self, record: &AccountRecord) -> bool {
        let without_marks = |all: &Directory| {
            let root = UserDocument::all(all).get(ROOT_ID);
            UserDocument {
                id: String::new(),
                promotions: Vec::new(),
                ..root
                    .map(|root| UserDocument::clone(root))
                    .unwrap_or_default()
            }
        };
        (record.kind, record.name.as_str()) == (UserDocument::KIND, ROOT_ID)
            && self.old.marks() != self.new.marks()
            && without_marks(self.old) == without_marks(self.new)
    }

    /// Describes the access keys of a user whose expiry has changed. The record has it only as an inline policy.
    fn expiries(&self, record: &AccountRecord) -> Vec<Target> {
        let [old, new] = [self.old, self.new].map(|all| UserDocument::all(all).get(&record.name));
        let Some(new) = new.filter(|_| record.kind == UserDocument::KIND) else {
            return Vec::new();
        };
        let of_account = self
            .new
            .key_changes
            .iter()
            .filter_map(|change| match change {
                KeyChange::RequireAccountKey { access_key } => Some(access_key),
                KeyChange::Create { .. }
                | KeyChange::SetStatus { .. }
                | KeyChange::Remove { .. } => None,
            });
        let keys = new.keys.iter().map(|key| &key.id).chain(of_account);
        let changed = keys.filter_map(|key| {
            let expires = new.expiry_of(key);
            let shown = expires.map_or_else(|| "never".to_owned(), Timestamp::to_iso8601);
            (old.and_then(|old| old.expiry_of(key)) != expires).then(|| Target {
                change: Some(Change::Changed),
                fields: vec![format!("expires={shown}")],
                ..Target::new("access-key", key)
            })
        });
        changed.collect()
    }

    fn record(&self, record: &AccountRecord, old: Option<&Value>, new: Option<&Value>) -> Target {
        let document = new.or(old).unwrap_or(&Value::Null);
        let (mut before, mut after) = (self.members(old), self.members(new));
        let (change, fields) = match (old, new) {
            (None, _) => (Change::Created, Vec::new()),
            (Some(_), None) => (Change::Deleted, Vec::new()),
            (Some(old), Some(new)) => {
                before.insert(format!("name:{}", name_of(record, old)));
                after.insert(format!("name:{}", name_of(record, new)));
                let mut fields = Vec::new();
                compare("", old, new, &mut fields);
                (Change::Changed, fields)
            }
        };
        let mut omitted = 0;
        let mut limited = |list: Vec<&String>| -> Vec<String> {
            omitted += list.len().saturating_sub(LIST_LEN_MAX);
            let shown = list.into_iter().take(LIST_LEN_MAX);
            shown.map(|entry| shortened(entry)).collect()
        };
        let added = limited(after.difference(&before).collect());
        let removed = limited(before.difference(&after).collect());
        let fields = limited(fields.iter().collect());
        Target {
            change: Some(change),
            added,
            removed,
            fields,
            omitted: (omitted > 0).then_some(omitted),
            ..Target::new(kind_of(record, document), name_of(record, document))
        }
    }

    fn key(&self, change: &KeyChange) -> Option<Target> {
        let (access_key, change, field) = match change {
            KeyChange::Create { access_key, .. } if has_key(self.old, access_key) => {
                (access_key, Change::Changed, Some("secret_key".to_owned()))
            }
            KeyChange::Create { access_key, .. } => (access_key, Change::Created, None),
            KeyChange::SetStatus {
                access_key,
                is_inactive,
            } => {
                let field = format!("is_inactive={is_inactive}");
                (access_key, Change::Changed, Some(field))
            }
            // A key gets another secret by being removed and created again.
            KeyChange::Remove { access_key } if has_key(self.new, access_key) => return None,
            KeyChange::Remove { access_key } => (access_key, Change::Deleted, None),
            // Only a change of its expiry asks for the key of the account.
            KeyChange::RequireAccountKey { .. } => return None,
        };
        Some(Target {
            change: Some(change),
            fields: field.into_iter().collect(),
            ..Target::new("access-key", access_key)
        })
    }

    /// Returns what a record has, such as `group:admins`.
    fn members(&self, document: Option<&Value>) -> BTreeSet<String> {
        let mut members = BTreeSet::new();
        for (place, kind) in MEMBERS {
            let ids = match document.and_then(|document| document.pointer(place)) {
                None => Vec::new(),
                Some(Value::Array(items)) => items.iter().filter_map(id_of).collect(),
                Some(Value::Object(named)) => named.keys().cloned().collect(),
                Some(one) => Vec::from_iter(id_of(one)),
            };
            for id in &ids {
                let id = id.strip_prefix(OWNER).unwrap_or(id);
                let name = match kind {
                    "policy" => self.name::<ManagedPolicy>(id),
                    "group" => self.name::<GroupDocument>(id),
                    "parent" => self.name::<UserDocument>(id),
                    _ => None,
                };
                members.insert(format!("{kind}:{}", name.unwrap_or(id)));
            }
        }
        members
    }

    /// Returns the name of the record with a unique ID.
    fn name<T: Kept>(&self, id: &str) -> Option<&str> {
        let record = T::all(self.new)
            .get(id)
            .or_else(|| T::all(self.old).get(id))?;
        (!record.name().is_empty()).then(|| record.name())
    }
}

fn has_key(directory: &Directory, access_key: &str) -> bool {
    let users = UserDocument::all(directory).values();
    let mut keys = users.flat_map(|user| &user.keys);
    keys.any(|key| key.id == access_key)
}

fn kind_of(record: &AccountRecord, document: &Value) -> &'static str {
    match record.kind {
        UserDocument::KIND if document.get("parent").is_some() => "service-account",
        UserDocument::KIND => UserDocument::ARN,
        DnMapping::KIND if DnMapping::has_id(&record.name) => "ldap-mapping",
        GroupDocument::KIND => GroupDocument::ARN,
        RoleDocument::KIND => RoleDocument::ARN,
        ManagedPolicy::KIND => ManagedPolicy::ARN,
        ProviderDocument::KIND => ProviderDocument::ARN,
        _ => "record",
    }
}

/// Returns the name in a document. Providers and the root user have only an ID.
fn name_of<'a>(record: &'a AccountRecord, document: &'a Value) -> &'a str {
    match document.get("name").and_then(Value::as_str) {
        None | Some("") => &record.name,
        Some(name) => name,
    }
}

/// Returns what identifies an item of a list.
fn id_of(item: &Value) -> Option<String> {
    match item {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Object(fields) => id_of(fields.get("id").or_else(|| fields.get("number"))?),
        Value::Null | Value::Bool(_) | Value::Array(_) => None,
    }
}

/// Adds the paths of the fields that differ, such as `keys.AKID.is_inactive=true`.
fn compare(path: &str, old: &Value, new: &Value, fields: &mut Vec<String>) {
    if old == new || IMPLIED.contains(&path) {
        return;
    }
    let below = |name: &str| match path {
        "" => name.to_owned(),
        _ => format!("{path}.{name}"),
    };
    let has_members = |(place, _): &(&str, &str)| place.split('/').skip(1).eq(path.split('.'));
    let has_members = MEMBERS.iter().any(has_members);
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
            for name in names {
                let (before, after) = (old.get(name), new.get(name));
                if !has_members || before.and(after).is_some() {
                    let [before, after] = [before, after].map(|one| one.unwrap_or(&Value::Null));
                    compare(&below(name), before, after, fields);
                }
            }
        }
        (Value::Array(old), Value::Array(new)) if has_members => {
            for after in new {
                let id = id_of(after);
                if let Some(before) = old.iter().find(|before| id_of(before) == id) {
                    compare(&below(&id.unwrap_or_default()), before, after, fields);
                }
            }
        }
        (_, Value::Bool(value)) => fields.push(format!("{path}={value}")),
        _ => fields.push(path.to_owned()),
    }
}

/// Describes what a request names, for a line about a request that has changed nothing.
pub(super) fn named(account: &str, request: &Request) -> Vec<Target> {
    let target = match &request.target {
        Named::Account | Named::OwnKeys => None,
        Named::User(Who::Root) => Some(Target::new(UserDocument::ARN, "root")),
        Named::User(Who::Named(name)) => Some(Target::new(UserDocument::ARN, name)),
        Named::Group(name) => Some(Target::new(GroupDocument::ARN, name)),
        Named::Role(name) => Some(Target::new(RoleDocument::ARN, name)),
        Named::Arn(arn) => Some(by_arn(arn)),
        Named::Place(kind, _, name) => (!name.is_empty()).then(|| Target::new(kind, name)),
    };
    let policy = request.policy_arn.as_deref().map(by_arn);
    let of_account = |target| Target {
        account: Some(shortened(account)),
        ..target
    };
    target.into_iter().chain(policy).map(of_account).collect()
}

fn by_arn(arn: &str) -> Target {
    match arn.split_once(":oidc-provider/") {
        Some((_, address)) => Target::new(
            ProviderDocument::ARN,
            cairn_policy::normalise_issuer(address),
        ),
        None => Target::new(ManagedPolicy::ARN, arn.rsplit('/').next().unwrap_or(arn)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn directory(records: &[(u32, Value)]) -> Directory {
        let mut directory = Directory::default();
        for (kind, document) in records {
            let record = AccountRecord {
                kind: *kind,
                name: document["id"].as_str().unwrap().to_owned(),
                document: document.to_string().into(),
            };
            directory.load(&record).unwrap();
        }
        directory
    }

    fn described(old: &Directory, new: &Directory) -> Value {
        let account = "root";
        let records = new.changes_since(old).unwrap();
        json!(Difference { account, old, new }.targets(&records))
    }

    #[test]
    fn a_change_shows_names_and_no_documents() {
        let group = (2, json!({"id": "G1", "name": "admins"}));
        let policy = (4, json!({"id": "P1", "name": "readers"}));
        let before = json!({
            "id": "U1", "name": "anna", "keys": [{"id": "KEY1"}],
            "policies": {"attached": ["P1"], "inline": {"own": "old text"}},
        });
        let after = json!({
            "id": "U1", "name": "anne", "keys": [{"id": "KEY1", "is_inactive": true}, {"id": "KEY2"}],
            "groups": ["G1"], "tags": [{"key": "pin", "value": "1234"}],
            "policies": {"inline": {"own": "new text", "more": "text"}},
        });
        let old = directory(&[group.clone(), policy.clone(), (1, before)]);
        let new = directory(&[group, policy, (1, after)]);
        let expected = json!([{
            "kind": "user", "name": "anne", "account": "root", "change": "changed",
            "added": ["access-key:KEY2", "group:admins", "inline-policy:more", "name:anne"],
            "removed": ["name:anna", "policy:readers"],
            "fields": ["keys.KEY1.is_inactive=true", "policies.inline.own", "tags"],
        }]);
        assert_eq!(described(&old, &new), expected);
    }

    #[test]
    fn a_new_secret_is_one_change_of_its_key() {
        let anna = json!({"id": "U1", "name": "anna", "keys": [{"id": "KEY"}]});
        let old = directory(&[(1, anna)]);
        let (mut new, access_key) = (old.clone(), "KEY".to_owned());
        new.key_changes = vec![
            KeyChange::Remove {
                access_key: access_key.clone(),
            },
            KeyChange::Create {
                access_key,
                secret_key: cairn_objects::SecretKey::new("the-secret"),
                user: "U1".to_owned(),
            },
        ];
        let expected = json!([{
            "kind": "access-key", "name": "KEY", "account": "root", "change": "changed", "fields": ["secret_key"],
        }]);
        assert_eq!(described(&old, &new), expected);
    }

    #[test]
    fn the_lists_of_a_deleted_record_have_a_limit() {
        let groups: Vec<String> = (0..LIST_LEN_MAX + 7).map(|at| at.to_string()).collect();
        let old = directory(&[(1, json!({"id": "U1", "name": "anna", "groups": groups}))]);
        let target = &described(&old, &Directory::default())[0];
        assert_eq!(target["name"], "anna");
        assert_eq!(target["change"], "deleted");
        assert_eq!(target["removed"].as_array().unwrap().len(), LIST_LEN_MAX);
        assert_eq!(target["omitted"], 7);
    }
}
