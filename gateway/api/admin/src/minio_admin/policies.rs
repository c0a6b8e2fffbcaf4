//! `mc admin policy`: the managed policies of the account. Policies of MinIO are converted as `cairn admin import-iam`
//! does.

use std::collections::BTreeSet;
use std::sync::Arc;

use cairn_identity::iam::documents::{
    GroupDocument, Holder, ManagedPolicy, PolicySet, UserDocument,
};
use cairn_identity::iam::{Directory, IamError, Kept, Managed, Target, builtin};
use cairn_policy::minio::{self, canned, canned_names};
use cairn_s3::Timestamp;
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use super::ask::{Ask, Need, Reply};
use super::error::AdminError;
use super::groups;
use super::users::{self, PER_CHANGE};

/// What replaces MinIO's `admin:` actions. They are not converted, because `admin:*` would make a root user of everybody whom
/// an existing script gives it.
const ADMINISTRATION: &str = " For administration, attach the policy CairnAdministrator or CairnReadOnlyAdministrator, or \
                              store a policy with cairn.admin: actions with `cairn admin policy add`.";
/// The maximum number of versions of a policy.
const VERSIONS_MAX: usize = 5;

/// The document that attaches or detaches policies.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Association {
    pub(super) policies: Vec<String>,
    #[serde(default)]
    pub(super) user: String,
    #[serde(default)]
    pub(super) group: String,
}

/// Converts a policy of MinIO.
///
/// # Errors
/// What Cairn does not have. Nothing is left out silently.
pub(super) fn converted(policy: &Value) -> Result<Value, AdminError> {
    let converted = minio::convert(policy);
    if let Some(fault) = converted.fault {
        return Err(AdminError::invalid(fault));
    }
    if let Some(why) = converted.refused_statement() {
        return Err(AdminError::invalid(super::error::short(why)));
    }
    if !converted.left.is_empty() {
        let left = super::error::short(&converted.left.join(", "));
        let is_administrative = converted.left.iter().any(|one| one.contains("admin:"));
        let hint = if is_administrative {
            ADMINISTRATION
        } else {
            ""
        };
        let message =
            format!("The policy is about something that does not exist here: {left}.{hint}");
        return Err(AdminError::invalid(message));
    }
    let message = "The policy has no statement about buckets or objects.";
    converted.policy.ok_or_else(|| AdminError::invalid(message))
}

/// Finds a policy of the account or a built-in one.
pub(super) fn find(all: &Directory, name: &str) -> Result<Managed, AdminError> {
    let own = all
        .named::<ManagedPolicy>()
        .find(|policy| policy.name == name);
    let built_in = || builtin::ALL.iter().find(|policy| policy.name == name);
    own.cloned()
        .map(Managed::Own)
        .or_else(|| built_in().map(Managed::BuiltIn))
        .ok_or_else(|| AdminError::no_policy(name))
}

fn document(policy: &Managed) -> Value {
    serde_json::from_str(policy.document()).unwrap_or_default()
}

/// `GET list-canned-policies`
pub(super) async fn list(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let all = ask.directory().await?;
    let canned = canned_names().filter_map(|name| Some((name.to_owned(), canned(name)?)));
    let built_in = builtin::ALL.iter().map(Managed::BuiltIn);
    let own = all.named::<ManagedPolicy>().cloned().map(Managed::Own);
    let others = built_in
        .chain(own)
        .map(|policy| (policy.name().to_owned(), document(&policy)));
    Ok(Reply::Plain(canned.chain(others).collect()))
}

/// `GET info-canned-policy?name=NAME&v=2`. Older clients do not send the version, and get the document only.
pub(super) async fn info(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let name = ask.need("name")?;
    let all = ask.directory().await?;
    let (document, dates) = match (find(&all, name), canned(name)) {
        (Err(_), Some(document)) => (document, None),
        (found, _) => {
            let found = found?;
            let dates = match &found {
                Managed::Own(policy) => Some((policy.created_ms, policy.updated_ms)),
                Managed::BuiltIn(_) => None,
            };
            (document(&found), dates)
        }
    };
    if ask.head.query().get("v").is_none() {
        return Ok(Reply::Plain(document));
    }
    let mut shown = json!({ "PolicyName": name, "Policy": document });
    if let (Some((created, updated)), Some(members)) = (dates, shown.as_object_mut()) {
        for (name, at) in [("CreateDate", created), ("UpdateDate", updated)] {
            let at = Timestamp::from_millis(at).to_iso8601();
            members.insert(name.to_owned(), json!(at));
        }
    }
    Ok(Reply::Plain(shown))
}

/// `PUT add-canned-policy?name=NAME`. A policy that exists gets a new version.
pub(super) async fn add(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let name = ask.need("name")?;
    let document = converted(&ask.read("a policy")?)?;
    let all = ask.directory().await?;
    match all
        .named::<ManagedPolicy>()
        .find(|policy| policy.name == name)
    {
        None => create(ask, name, &document).await?,
        Some(known) => {
            let (arn, now_ms) = (
                all.arn(known.as_ref()),
                ask.service.identities.stamp().now_ms,
            );
            let need = Need::new("iam:CreatePolicyVersion", Target::Arn(arn.clone()));
            let changed = ask.change([need], |all| {
                drop_version(all, name, &arn)?;
                all.create_version(&arn, &document.to_string(), now_ms, true)
                    .map(drop)
            });
            changed.await?;
        }
    }
    Ok(Reply::Done(StatusCode::OK))
}

async fn create(ask: &Ask<'_>, name: &str, document: &Value) -> Result<(), AdminError> {
    let stamp = ask.service.identities.stamp();
    let policy = ManagedPolicy {
        id: stamp.id("ANPA"),
        name: name.to_owned(),
        path: "/".to_owned(),
        created_ms: stamp.now_ms,
        ..ManagedPolicy::default()
    };
    let place = Target::Place("policy", "/".to_owned(), name.to_owned());
    let created = ask.change([Need::new("iam:CreatePolicy", place)], |all| {
        all.create_policy(&policy, &document.to_string(), &[])
            .map(drop)
    });
    created.await
}

/// Removes the oldest version that does not apply, if a policy has no room for another one.
fn drop_version(all: &mut Directory, name: &str, arn: &str) -> Result<(), IamError> {
    let policy = Arc::clone(all.find::<ManagedPolicy>(name)?);
    let others = policy.versions.iter().map(|version| version.number);
    let oldest = others
        .filter(|number| *number != policy.default_version)
        .min();
    match oldest.filter(|_| policy.versions.len() >= VERSIONS_MAX) {
        Some(oldest) => all.delete_version(arn, oldest),
        None => Ok(()),
    }
}

/// `DELETE remove-canned-policy?name=NAME`
pub(super) async fn remove(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let name = ask.need("name")?;
    let all = ask.directory().await?;
    let arn = all.arn_of_managed(&find(&all, name)?);
    let need = Need::new("iam:DeletePolicy", Target::Arn(arn.clone()));
    let removed = ask.change([need], |all| {
        let own = all.name_of_own(&arn)?;
        let policy = all.edit::<ManagedPolicy>(&own)?;
        let default = policy.default_version;
        policy.versions.retain(|version| version.number == default);
        all.delete_policy(&arn)
    });
    removed.await?;
    Ok(Reply::Done(StatusCode::OK))
}

/// Creates those of the policies that every MinIO has and the account lacks. Returns the account afterwards.
pub(super) async fn with_canned(
    ask: &Ask<'_>,
    mut all: Directory,
    names: &[String],
) -> Result<Directory, AdminError> {
    for name in names {
        if let (Err(_), Some(document)) = (find(&all, name), canned(name)) {
            create(ask, name, &document).await?;
            all = ask.directory().await?;
        }
    }
    Ok(all)
}

/// `PUT set-user-or-group-policy?policyName=NAME,NAME&userOrGroup=NAME&isGroup=false`. The policies replace the attached
/// ones.
pub(super) async fn set(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let holder = ask.need("userOrGroup")?;
    let is_group = ask.need("isGroup")?.parse::<bool>();
    let is_group =
        is_group.map_err(|_| AdminError::invalid("The parameter isGroup is true or false."))?;
    // An empty list detaches all policies.
    let list = ask.head.query().get("policyName");
    let list = list.ok_or_else(|| AdminError::invalid("The parameter policyName is missing."))?;
    let names = list
        .split(',')
        .map(str::trim)
        .filter(|name| !name.is_empty());
    let names: Vec<String> = names.map(str::to_owned).collect();
    let all = with_canned(ask, ask.directory().await?, &names).await?;
    let mut wanted = BTreeSet::new();
    for name in &names {
        wanted.insert(all.arn_of_managed(&find(&all, name)?));
    }
    if is_group {
        let group = groups::find(&all, holder)?;
        let replacement = Replacement::new(&all, &group.policies, wanted);
        let needs = replacement.needs(
            || Need::group("iam:DetachGroupPolicy", holder),
            || Need::group("iam:AttachGroupPolicy", holder),
        );
        replacement
            .run::<GroupDocument>(ask, &[holder.to_owned()], &needs)
            .await?;
    } else {
        let user = users::find(&all, holder)?;
        let replacement = Replacement::new(&all, &user.policies, wanted);
        let needs = replacement.needs(
            || Need::user("iam:DetachUserPolicy", &user.name),
            || Need::user("iam:AttachUserPolicy", &user.name),
        );
        let holders = users::with_copies(&all, &user);
        replacement
            .run::<UserDocument>(ask, &holders, &needs)
            .await?;
    }
    Ok(Reply::Done(StatusCode::OK))
}

/// The ARNs of the policies that a user or a group loses and gains.
struct Replacement {
    detached: BTreeSet<String>,
    attached: BTreeSet<String>,
}

impl Replacement {
    fn new(all: &Directory, present: &PolicySet, wanted: BTreeSet<String>) -> Self {
        let present = attached_arns(all, present);
        Self {
            detached: &present - &wanted,
            attached: &wanted - &present,
        }
    }

    fn needs(&self, detach: impl Fn() -> Need, attach: impl Fn() -> Need) -> Vec<Need> {
        let detached = self.detached.iter().map(|arn| detach().with_policy(arn));
        let attached = self.attached.iter().map(|arn| attach().with_policy(arn));
        detached.chain(attached).collect()
    }

    /// Changes each holder in one step, so that it has either the old policies or the new ones.
    async fn run<T: Kept + Holder>(
        &self,
        ask: &Ask<'_>,
        holders: &[String],
        needs: &[Need],
    ) -> Result<(), AdminError> {
        if needs.is_empty() {
            return Ok(());
        }
        for names in holders.chunks(PER_CHANGE) {
            let changed = ask.change(needs, |all| {
                for name in names {
                    let present = attached_arns(all, all.find::<T>(name)?.policies());
                    for arn in self.detached.intersection(&present) {
                        all.detach::<T>(name, arn)?;
                    }
                    for arn in self.attached.difference(&present) {
                        all.attach::<T>(name, arn)?;
                    }
                }
                Ok(())
            });
            changed.await?;
        }
        Ok(())
    }
}

fn attached_arns(all: &Directory, policies: &PolicySet) -> BTreeSet<String> {
    let attached = all.attached(policies).into_iter();
    attached.map(|policy| all.arn_of_managed(&policy)).collect()
}

/// `POST idp/builtin/policy/attach`
pub(super) async fn attach(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let all = ask.directory().await?;
    let asked: Association = ask.open("an association of policies").await?;
    let all = with_canned(ask, all, &asked.policies).await?;
    associate(ask, &all, &asked, true).await
}

/// `POST idp/builtin/policy/detach`
pub(super) async fn detach(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let all = ask.directory().await?;
    let asked: Association = ask.open("an association of policies").await?;
    associate(ask, &all, &asked, false).await
}

/// Attaches or detaches policies.
async fn associate(
    ask: &Ask<'_>,
    all: &Directory,
    asked: &Association,
    is_attached: bool,
) -> Result<Reply, AdminError> {
    let policies = asked.policies.iter().map(|name| find(all, name));
    let policies: Vec<Managed> = policies.collect::<Result<_, _>>()?;
    let changed = match (asked.user.as_str(), asked.group.as_str()) {
        (user, "") if !user.is_empty() => {
            let user = users::find(all, user)?;
            let changed = changes(all, &user.policies, &policies, is_attached)?;
            let names = users::with_copies(all, &user);
            let action = ["iam:DetachUserPolicy", "iam:AttachUserPolicy"];
            let needs = needs(all, &changed, |arn| {
                Need::user(pick(action, is_attached), &user.name).with_policy(arn)
            });
            change::<UserDocument>(ask, &names, &needs, is_attached).await?;
            changed
        }
        ("", group) if !group.is_empty() => {
            let known = groups::find(all, group)?;
            let changed = changes(all, &known.policies, &policies, is_attached)?;
            let action = ["iam:DetachGroupPolicy", "iam:AttachGroupPolicy"];
            let needs = needs(all, &changed, |arn| {
                Need::group(pick(action, is_attached), group).with_policy(arn)
            });
            change::<GroupDocument>(ask, &[group.to_owned()], &needs, is_attached).await?;
            changed
        }
        _ => return Err(AdminError::invalid("Name a user or a group.")),
    };
    let names: Vec<&str> = changed.iter().map(Managed::name).collect();
    Ok(Reply::Sealed(json!({
        pick(["policiesDetached", "policiesAttached"], is_attached): names,
        "updatedAt": Timestamp::from_millis(ask.service.identities.stamp().now_ms).to_iso8601(),
    })))
}

fn pick([no, yes]: [&'static str; 2], is_yes: bool) -> &'static str {
    if is_yes { yes } else { no }
}

/// Returns the policies that are not attached or detached yet.
pub(super) fn changes(
    all: &Directory,
    known: &PolicySet,
    policies: &[Managed],
    is_attached: bool,
) -> Result<Vec<Managed>, AdminError> {
    let known = users::policy_names(all, known);
    let is_open =
        |policy: &&Managed| known.iter().any(|known| known == policy.name()) != is_attached;
    let open: Vec<Managed> = policies.iter().filter(is_open).cloned().collect();
    if open.is_empty() {
        // mc takes this error for a success.
        Err(AdminError::new(
            StatusCode::BAD_REQUEST,
            "XMinioAdminPolicyChangeAlreadyApplied",
            "The specified policy change is already in effect.",
        ))
    } else {
        Ok(open)
    }
}

/// Returns the ARNs of policies, each with the permission that it takes to attach or detach the policy.
fn needs(
    all: &Directory,
    policies: &[Managed],
    need: impl Fn(&str) -> Need,
) -> Vec<(String, Need)> {
    let arns = policies.iter().map(|policy| all.arn_of_managed(policy));
    arns.map(|arn| (arn.clone(), need(&arn))).collect()
}

async fn change<T: Kept + Holder>(
    ask: &Ask<'_>,
    names: &[String],
    policies: &[(String, Need)],
    is_attached: bool,
) -> Result<(), AdminError> {
    for (arn, need) in policies {
        for names in names.chunks(PER_CHANGE) {
            let changed = ask.change(std::slice::from_ref(need), |all| {
                for name in names {
                    let policies = all.find::<T>(name)?.policies();
                    let mut known = all.attached(policies).into_iter();
                    let has = known.any(|policy| all.arn_of_managed(&policy) == *arn);
                    match (is_attached, has) {
                        (true, false) => all.attach::<T>(name, arn)?,
                        (false, true) => all.detach::<T>(name, arn)?,
                        _ => {}
                    }
                }
                Ok(())
            });
            changed.await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_left_out_of_a_policy_silently() {
        let policy = |action: &str| {
            let statement =
                json!({ "Effect": "Allow", "Action": action, "Resource": "arn:aws:s3:::a/*" });
            converted(&json!({ "Version": "2012-10-17", "Statement": [statement] }))
        };
        assert!(policy("s3:GetObject").is_ok());
        for action in ["admin:Heal", "s3:GetObjekt"] {
            let refused = policy(action).unwrap_err();
            assert!(refused.message.contains(action), "{}", refused.message);
        }
    }

    #[test]
    fn the_policies_of_every_minio_are_valid() {
        for name in canned_names() {
            let document = canned(name).unwrap().to_string();
            let place = cairn_policy::Place::Identity;
            assert!(
                cairn_policy::Policy::parse_new(&document, place).is_ok(),
                "{document}"
            );
        }
    }
}
