//! What a policy allows at most. Denials and conditions are ignored, so an answer can name too much, but never too little.

use cairn_model::OperatorAction;

use crate::Context;
use crate::actions::s3;
use crate::document::Policy;
use crate::effect::Effect;
use crate::principals::Principal;
use crate::resources::ResourcePattern;
use crate::services::Service;
use crate::statement::Statement;

/// Nearly every policy has these for all resources, and they reveal no more than the name of a bucket.
pub(crate) const OF_NAMES: [&str; 3] = ["CreateBucket", "GetBucketLocation", "ListAllMyBuckets"];
/// The actions on buckets that S3 does not have.
const OF_CAIRN: [&str; 6] = [
    "CreateSnapshot",
    "DeleteSnapshot",
    "GetReceipt",
    "ManageReceipts",
    "ReadChanges",
    "ReadUsage",
];

fn reaches(statement: &Statement, bucket: &str) -> bool {
    let names = |pattern: &ResourcePattern| match pattern {
        ResourcePattern::All => true,
        ResourcePattern::Foreign => false,
        ResourcePattern::Named { service, name, .. } => {
            *service == Service::S3 && name.reaches(bucket)
        }
    };
    let resources = statement.resources.as_ref();
    resources.is_some_and(|choice| choice.is_negated || choice.patterns.iter().any(names))
}

impl Policy {
    /// Returns whether a statement allows an action on any resource.
    #[must_use]
    pub fn can_allow(&self, action: &str) -> bool {
        self.statements
            .allowing_any(&[action.to_ascii_lowercase()])
            .next()
            .is_some()
    }

    /// Returns the first operator action that a statement allows.
    #[must_use]
    pub fn first_operator_action(&self) -> Option<OperatorAction> {
        let mut all = OperatorAction::ALL.iter().copied();
        all.find(|action| self.can_allow(action.name()))
    }

    /// Returns the first of some buckets on which, or on whose objects, a statement allows something.
    #[must_use]
    pub fn first_reached<'b>(&self, buckets: &[&'b str]) -> Option<&'b str> {
        let of_s3 = s3::ACTIONS.iter().filter(|name| !OF_NAMES.contains(name));
        let actions: Vec<String> = of_s3
            .map(|name| format!("s3:{name}"))
            .chain(OF_CAIRN.map(|name| format!("cairn:{name}")))
            .map(|action| action.to_ascii_lowercase())
            .collect();
        let mut statements = self.statements.allowing_any(&actions);
        statements.find_map(|statement| {
            buckets
                .iter()
                .copied()
                .find(|bucket| reaches(statement, bucket))
        })
    }

    /// Returns a key for each resource of an `Allow` statement that names some objects of a bucket. Only the evaluation of a
    /// request tells whether such a key can be used.
    #[must_use]
    pub fn example_keys(&self, bucket: &str, context: &dyn Context) -> Vec<String> {
        let allowing = self
            .statements
            .iter()
            .filter(|one| one.effect == Effect::Allow);
        let resources = allowing.filter_map(|statement| statement.resources.as_ref());
        let example = |pattern: &ResourcePattern| match pattern {
            ResourcePattern::Named { name, .. } if name.reaches(bucket) => {
                Some(name.example(context)?.split_once('/')?.1.to_owned())
            }
            ResourcePattern::Named { .. } | ResourcePattern::All | ResourcePattern::Foreign => None,
        };
        resources
            .flat_map(|choice| choice.patterns.iter())
            .filter_map(example)
            .collect()
    }

    /// Returns whom a bucket policy or a trust policy allows something: ARNs, canonical IDs, and `*` for any identity. What
    /// anonymous callers may do too is left out.
    #[must_use]
    pub fn grantees(&self) -> Vec<String> {
        let has_denial = self.statements.iter().any(|one| one.effect == Effect::Deny);
        let mut grantees = Vec::new();
        for statement in self
            .statements
            .iter()
            .filter(|one| one.effect == Effect::Allow)
        {
            let Some(choice) = &statement.principals else {
                continue;
            };
            let is_public = !self.is_trust && !has_denial && statement.conditions.is_empty();
            grantees.extend(
                choice
                    .patterns
                    .iter()
                    .filter_map(|principal| match principal {
                        _ if choice.is_negated => Some("*".to_owned()),
                        Principal::Everyone => (!is_public).then(|| "*".to_owned()),
                        Principal::Account(account) => Some(format!("arn:aws:iam::{account}:root")),
                        Principal::Named(name)
                        | Principal::Canonical(name)
                        | Principal::Provider(name) => Some(name.to_string()),
                        Principal::Service(_) => None,
                    }),
            );
        }
        grantees
    }
}

#[cfg(test)]
mod tests {
    use crate::{Place, Policy};

    fn allowing(elements: &str, place: Place<'_>) -> Policy {
        Policy::parse(
            &format!(r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow",{elements}}}}}"#),
            place,
        )
        .unwrap()
    }

    #[test]
    fn a_bucket_is_reached_if_any_request_could_match() {
        for (elements, is_reached) in [
            (r#""Action":"s3:*","Resource":"*""#, true),
            (
                r#""Action":"s3:GetObject","Resource":"arn:aws:s3:::*/public/*""#,
                true,
            ),
            (
                r#""Action":"s3:GetObject","Resource":"arn:aws:s3:::${aws:username}/*""#,
                true,
            ),
            (
                r#""NotAction":"iam:*","NotResource":"arn:aws:s3:::other""#,
                true,
            ),
            (
                r#""Action":"s3:*","Resource":"arn:aws:s3:::photo/*""#,
                false,
            ),
            (r#""Action":"s3:ListAllMyBuckets","Resource":"*""#, false),
        ] {
            let reached = allowing(elements, Place::Identity).first_reached(&["photos"]);
            assert_eq!(reached.is_some(), is_reached, "{elements}");
        }
    }

    #[test]
    fn everyone_is_a_grantee_only_where_anonymous_callers_may_be_excluded() {
        let public =
            r#""Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*""#;
        let limited = format!(
            r#"{public},"Condition":{{"StringEquals":{{"aws:PrincipalAccount":"000000000001"}}}}"#
        );
        assert!(
            allowing(public, Place::Bucket("photos"))
                .grantees()
                .is_empty()
        );
        assert_eq!(
            allowing(&limited, Place::Bucket("photos")).grantees(),
            ["*"]
        );
    }
}
