//! The managed policies that every account can use. They have the names of those of AWS, reduced to the
//! services that exist here. The two policies with operator actions have an effect only in the root account.

/// A built-in managed policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BuiltIn {
    /// The name.
    pub name: &'static str,
    /// The description.
    pub description: &'static str,
    /// The policy document.
    pub document: &'static str,
}

/// The beginning of the ARNs.
const ARN: &str = "arn:aws:iam::aws:policy/";

/// All built-in policies.
pub const ALL: [BuiltIn; 8] = [
    BuiltIn {
        name: "AdministratorAccess",
        description: "Provides full access to all services and resources.",
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}"#,
    },
    BuiltIn {
        name: "AmazonS3FullAccess",
        description: "Provides full access to all buckets.",
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:*"],"Resource":"*"}]}"#,
    },
    BuiltIn {
        name: "AmazonS3ReadOnlyAccess",
        description: "Provides read only access to all buckets.",
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:Get*","s3:List*","s3:Describe*"],"Resource":"*"}]}"#,
    },
    BuiltIn {
        name: "CairnAdministrator",
        description: "Provides all operator actions, which amounts to the root user.",
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["cairn.admin:*"],"Resource":"*"}]}"#,
    },
    BuiltIn {
        name: "CairnReadOnlyAdministrator",
        description: "Provides the operator actions that change nothing, and no access to secrets or objects.",
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["cairn.admin:Read*"],"Resource":"*"}]}"#,
    },
    BuiltIn {
        name: "IAMFullAccess",
        description: "Provides full access to IAM.",
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["iam:*"],"Resource":"*"}]}"#,
    },
    BuiltIn {
        name: "IAMReadOnlyAccess",
        description: "Provides read only access to IAM.",
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["iam:Get*","iam:List*"],"Resource":"*"}]}"#,
    },
    BuiltIn {
        name: "ReadOnlyAccess",
        description: "Provides read only access to all services and resources.",
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:Get*","s3:List*","s3:Describe*","iam:Get*","iam:List*","sts:Get*","kms:Describe*","kms:Get*","kms:List*"],"Resource":"*"}]}"#,
    },
];

impl BuiltIn {
    /// Returns the ARN.
    #[must_use]
    pub fn arn(&self) -> String {
        ARN.to_owned() + self.name
    }
}

/// Returns the built-in policy with an ARN.
#[must_use]
pub fn find(arn: &str) -> Option<&'static BuiltIn> {
    let name = arn.strip_prefix(ARN)?;
    ALL.iter().find(|policy| policy.name == name)
}

#[cfg(test)]
mod tests {
    use cairn_policy::{Place, Policy};

    use super::*;

    #[test]
    fn all_documents_are_valid() {
        for policy in &ALL {
            let parsed = Policy::parse(policy.document, Place::Identity);
            assert!(parsed.is_ok(), "{}: {parsed:?}", policy.name);
            assert_eq!(find(&policy.arn()), Some(policy));
        }
        assert_eq!(find("arn:aws:iam::aws:policy/Nothing"), None);
    }
}
