//! Changes that two sites make without knowing of each other, and what clients must see afterwards.
//!
//! The user, group, policy and bucket of a case all have one name, for which `@` stands. `released/level-13` stores some of
//! the cases, so add a new case instead of changing the steps of one.

use ClientStep::{
    AddKey, Allow, CreateBucket, CreateLockedBucket, DeleteBucket, Iam, OfKey, Publish, TagBucket,
    Unpublish, Write,
};
use ExpectedAccess::{Invalid, Locked, Private, Public, Reads};

/// What the root user does.
#[derive(Clone, Copy, Debug)]
pub(super) enum ClientStep {
    /// A command of IAM. `ARN` stands for that of the managed policy.
    Iam(&'static str),
    /// A command with a policy that allows reading these objects.
    Allow(&'static str, &'static [&'static str]),
    /// Gives the user the access key with this number.
    AddKey(u8),
    /// A command about such a key.
    OfKey(u8, &'static str),
    CreateBucket,
    /// With Object Lock and a default retention.
    CreateLockedBucket,
    DeleteBucket,
    TagBucket,
    /// Lets everybody read the keys with this pattern.
    Publish(&'static str),
    Unpublish,
    Write(&'static str),
}

/// What must hold at every site.
#[derive(Clone, Copy, Debug)]
pub(super) enum ExpectedAccess {
    /// The access key works, and can read exactly these objects.
    Reads(u8, &'static [&'static str]),
    /// The access key does not work.
    Invalid(u8),
    /// The object exists, and cannot be read without a signature.
    Private(&'static str),
    Public(&'static str),
    /// The object has its retention, and the bucket its default retention.
    Locked(&'static str),
}

#[derive(Debug)]
pub(super) struct DisputeCase {
    pub(super) name: &'static str,
    /// What all sites know before the cut.
    pub(super) before: &'static [ClientStep],
    /// What one site does, and relies on.
    pub(super) careful: &'static [ClientStep],
    /// What another site does meanwhile.
    pub(super) unaware: &'static [ClientStep],
    pub(super) expected: &'static [ExpectedAccess],
}

/// The objects that policies name.
pub(super) const OBJECTS: [&str; 3] = ["a", "b", "c"];

const USER: ClientStep = Iam("CreateUser UserName=@");
const TAG: ClientStep = Iam("TagUser UserName=@ Tags.member.1.Key=team Tags.member.1.Value=sales");
const GROUP: ClientStep = Iam("CreateGroup GroupName=@");
const JOIN: ClientStep = Iam("AddUserToGroup UserName=@ GroupName=@");
const ATTACH: ClientStep = Iam("AttachUserPolicy UserName=@ PolicyArn=ARN");
const INLINE: &str = "PutUserPolicy UserName=@ PolicyName=own";
const OF_GROUP: &str = "PutGroupPolicy GroupName=@ PolicyName=own";
const MANAGED: &str = "CreatePolicy PolicyName=@";
const NEW_VERSION: &str = "CreatePolicyVersion PolicyArn=ARN SetAsDefault=true";

pub(super) const CASES: &[DisputeCase] = &[
    DisputeCase {
        name: "detached",
        before: &[USER, AddKey(1), Allow(MANAGED, &["a"]), ATTACH],
        careful: &[Iam("DetachUserPolicy UserName=@ PolicyArn=ARN")],
        unaware: &[TAG],
        expected: &[Reads(1, &[])],
    },
    DisputeCase {
        name: "group-left",
        before: &[USER, AddKey(1), GROUP, Allow(OF_GROUP, &["a"]), JOIN],
        careful: &[Iam("RemoveUserFromGroup UserName=@ GroupName=@")],
        unaware: &[Allow(INLINE, &["b"])],
        expected: &[Reads(1, &["b"])],
    },
    DisputeCase {
        name: "inline-narrowed",
        before: &[USER, AddKey(1), Allow(INLINE, &["a", "b"])],
        careful: &[Allow(INLINE, &["a"])],
        unaware: &[Allow(INLINE, &["a", "b", "c"])],
        expected: &[Reads(1, &["a"])],
    },
    DisputeCase {
        name: "managed-narrowed",
        before: &[USER, AddKey(1), Allow(MANAGED, &["a", "b"]), ATTACH],
        careful: &[Allow(NEW_VERSION, &["a"])],
        unaware: &[Allow(NEW_VERSION, &["a", "b", "c"])],
        expected: &[Reads(1, &["a"])],
    },
    DisputeCase {
        name: "user-deleted",
        before: &[USER],
        careful: &[Iam("DeleteUser UserName=@")],
        unaware: &[Allow(INLINE, &["a"]), AddKey(1)],
        expected: &[Invalid(1)],
    },
    DisputeCase {
        name: "keys-revoked",
        before: &[USER, AddKey(1), AddKey(2)],
        careful: &[
            OfKey(1, "DeleteAccessKey"),
            OfKey(2, "UpdateAccessKey Status=Inactive"),
        ],
        unaware: &[
            OfKey(1, "UpdateAccessKey Status=Inactive"),
            OfKey(1, "UpdateAccessKey Status=Active"),
            TAG,
        ],
        expected: &[Invalid(1), Invalid(2)],
    },
    DisputeCase {
        name: "two-keys",
        before: &[USER, Allow(INLINE, &["a"])],
        careful: &[AddKey(1)],
        unaware: &[AddKey(2)],
        expected: &[Reads(1, &["a"]), Reads(2, &["a"])],
    },
    DisputeCase {
        name: "namesakes",
        before: &[],
        careful: &[USER, AddKey(1), Allow(INLINE, &["a"])],
        unaware: &[USER, AddKey(2), GROUP, Allow(OF_GROUP, &["b"]), JOIN],
        expected: &[Reads(1, &["a"]), Reads(2, &["b"])],
    },
    DisputeCase {
        name: "group-deleted",
        before: &[
            USER,
            AddKey(1),
            Allow(INLINE, &["a"]),
            GROUP,
            Allow(MANAGED, &["b"]),
        ],
        careful: &[
            Iam("DeleteGroup GroupName=@"),
            Iam("DeletePolicy PolicyArn=ARN"),
        ],
        unaware: &[JOIN, ATTACH],
        expected: &[Reads(1, &["a"])],
    },
    DisputeCase {
        name: "created-twice",
        before: &[],
        careful: &[CreateBucket, Write("x")],
        unaware: &[CreateBucket, Publish("*"), Write("y")],
        expected: &[Private("x"), Private("y")],
    },
    DisputeCase {
        name: "locked-once",
        before: &[],
        careful: &[CreateLockedBucket, Write("x")],
        unaware: &[CreateBucket],
        expected: &[Locked("x")],
    },
    DisputeCase {
        name: "recreated-public",
        before: &[CreateLockedBucket],
        careful: &[Write("x")],
        unaware: &[DeleteBucket, CreateBucket, Publish("*")],
        expected: &[Private("x"), Locked("x")],
    },
    DisputeCase {
        name: "recreated-private",
        before: &[CreateBucket, Publish("*")],
        careful: &[DeleteBucket, CreateBucket, Write("x")],
        unaware: &[Write("y")],
        expected: &[Private("x"), Private("y")],
    },
    DisputeCase {
        name: "bucket-deleted",
        before: &[CreateLockedBucket],
        careful: &[Write("x")],
        unaware: &[DeleteBucket],
        expected: &[Locked("x")],
    },
    DisputeCase {
        name: "unpublished",
        before: &[CreateBucket, Publish("x")],
        careful: &[Unpublish, Write("x")],
        unaware: &[Publish("*")],
        expected: &[Private("x")],
    },
    DisputeCase {
        name: "still-public",
        before: &[CreateBucket, Publish("*")],
        careful: &[Write("x")],
        unaware: &[TagBucket],
        expected: &[Public("x")],
    },
];
