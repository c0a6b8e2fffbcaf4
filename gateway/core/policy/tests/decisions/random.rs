//! Random requests and policies, the same for each seed.

use serde_json::{Map, Value, json};

use crate::world::{AWAY, BUCKET, HOME, List, Who, World};

/// The generator SplitMix64.
pub(crate) struct Random(pub(crate) u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    pub(crate) fn below(&mut self, limit: usize) -> usize {
        (self.next() % limit as u64) as usize
    }

    pub(crate) fn percent(&mut self, share: usize) -> bool {
        self.below(100) < share
    }

    fn pick<T: Clone>(&mut self, from: &[T]) -> T {
        from[self.below(from.len())].clone()
    }

    /// One value, or a list of up to three.
    fn some(&mut self, from: &[&str]) -> Value {
        match self.below(3) {
            0 => json!(self.pick(from)),
            more => json!((0..=more).map(|_| self.pick(from)).collect::<Vec<_>>()),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    Identity,
    Bucket,
}

const ACTIONS: [&str; 12] = [
    "*",
    "s3:*",
    "s3:*",
    "s3:Get*",
    "s3:GetObject",
    "S3:getobject",
    "s3:?etObject*",
    "s3:PutObject",
    "s3:ListBucket",
    "s3:*Acl",
    "s3:*BucketPolicy",
    "cairn:*",
];
const RESOURCES: [&str; 12] = [
    "*",
    "*",
    "arn:aws:s3:::*",
    "arn:aws:s3:::photos",
    "arn:aws:s3:::photos/*",
    "arn:aws:s3:::photos/*",
    "arn:aws:s3:::photos/*.jpg",
    "arn:aws:s3:::photos/a?b*",
    "arn:aws:s3:::photos/home/${aws:username}/*",
    "arn:aws:s3:::photos/${aws:PrincipalTag/Team, 'none'}/*",
    "arn:aws:s3:::p*s/*m*a*",
    "arn:aws:s3:::photos/${$}{aws:username}*",
];
const KEYS: [&str; 9] = [
    "a.jpg",
    "a.b/c",
    "aéb",
    "home/ann/x",
    "home/bob/x",
    "red/x",
    "none/x",
    "home/*/x",
    "${aws:username}",
];
const TEXTS: [&str; 11] = [
    "ann",
    "ANN",
    "a*",
    "?nn",
    "bob",
    "red",
    "",
    "*",
    "${aws:username}",
    "${aws:PrincipalTag/team, 'red'}",
    "home/${aws:username}/*",
];
const ARNS: [&str; 7] = [
    "*",
    "arn:aws:iam::111122223333:user/ann",
    "arn:aws:iam::*:user/*",
    "arn:aws:iam::${aws:PrincipalAccount}:role/backup",
    "arn:aws:iam::111122223333:user/${aws:username}",
    "arn:aws:iam:*:*:user/ann",
    "arn:aws:iam::44445555666?:*",
];
const CONDITION_KEYS: [&str; 12] = [
    "aws:username",
    "AWS:UserName",
    "aws:userid",
    "aws:PrincipalArn",
    "aws:PrincipalArn",
    "aws:SourceIp",
    "aws:SecureTransport",
    "aws:CurrentTime",
    "aws:TagKeys",
    "aws:PrincipalTag/team",
    "s3:prefix",
    "s3:max-keys",
];

/// The operators of one type, and values and keys that suit them.
struct Operators {
    names: &'static [&'static str],
    values: &'static [&'static str],
    keys: &'static [&'static str],
}

const OPERATORS: [Operators; 7] = [
    Operators {
        names: &[
            "StringEquals",
            "StringNotEquals",
            "StringEqualsIgnoreCase",
            "StringNotEqualsIgnoreCase",
            "StringLike",
            "StringNotLike",
        ],
        values: &TEXTS,
        keys: &[
            "aws:username",
            "aws:TagKeys",
            "aws:PrincipalTag/team",
            "s3:prefix",
        ],
    },
    Operators {
        names: &[
            "NumericEquals",
            "NumericNotEquals",
            "NumericLessThan",
            "NumericLessThanEquals",
            "NumericGreaterThan",
            "NumericGreaterThanEquals",
        ],
        values: &["5", "6", "7"],
        keys: &["s3:max-keys"],
    },
    Operators {
        names: &[
            "DateEquals",
            "DateNotEquals",
            "DateLessThan",
            "DateLessThanEquals",
            "DateGreaterThan",
            "DateGreaterThanEquals",
        ],
        values: &["2030-01-01T00:00:00Z", "2031-01-01", "1893456001"],
        keys: &["aws:CurrentTime"],
    },
    Operators {
        names: &["Bool"],
        values: &["true", "false"],
        keys: &["aws:SecureTransport"],
    },
    Operators {
        names: &["Null"],
        values: &["true", "false"],
        keys: &CONDITION_KEYS,
    },
    Operators {
        names: &["IpAddress", "NotIpAddress"],
        values: &["203.0.113.0/24", "203.0.113.7", "10.0.0.0/8", "0.0.0.0/0"],
        keys: &["aws:SourceIp"],
    },
    Operators {
        names: &["ArnEquals", "ArnLike", "ArnNotEquals", "ArnNotLike"],
        values: &ARNS,
        keys: &["aws:PrincipalArn"],
    },
];

/// A condition: operator, key and values. The key need not suit the operator.
fn condition(random: &mut Random) -> (String, Value) {
    let operators = &OPERATORS[random.below(OPERATORS.len())];
    let name = random.pick(operators.names);
    let key = if random.percent(80) {
        random.pick(operators.keys)
    } else {
        random.pick(&CONDITION_KEYS)
    };
    let values = json!({key: random.some(operators.values)});
    if name == "Null" {
        return (name.to_owned(), values);
    }
    let prefix = random.pick(&["", "", "", "ForAnyValue:", "ForAllValues:"]);
    let suffix = random.pick(&["", "", "IfExists"]);
    (format!("{prefix}{name}{suffix}"), values)
}

fn principal(random: &mut Random) -> Value {
    let one = [
        json!("*"),
        json!({"AWS": "*"}),
        json!({"AWS": HOME}),
        json!({"AWS": format!("arn:aws:iam::{AWAY}:root")}),
        json!({"AWS": [format!("arn:aws:iam::{HOME}:user/ann"), AWAY]}),
        json!({"AWS": format!("arn:aws:iam::{HOME}:role/backup")}),
        json!({"AWS": format!("arn:aws:sts::{HOME}:assumed-role/backup/night")}),
        json!({"AWS": format!("arn:aws:sts::{HOME}:federated-user/guest")}),
        json!({"CanonicalUser": format!("id{AWAY}")}),
        json!({"Service": "logging.s3.amazonaws.com"}),
        json!({"Federated": "accounts.example.com"}),
    ];
    random.pick(&one)
}

/// The identities that `NotPrincipal` exempts.
fn exempt(random: &mut Random) -> Value {
    let names = [
        HOME.to_owned(),
        format!("arn:aws:iam::{HOME}:user/ann"),
        format!("arn:aws:iam::{HOME}:role/backup"),
        format!("arn:aws:sts::{HOME}:assumed-role/backup/night"),
        format!("arn:aws:sts::{HOME}:federated-user/guest"),
    ];
    let mut chosen: Vec<String> = names.into_iter().filter(|_| random.percent(70)).collect();
    chosen.push(AWAY.to_owned());
    json!({"AWS": chosen})
}

pub(crate) fn statement(random: &mut Random, kind: Kind, effect: &str) -> Value {
    let mut statement = Map::new();
    statement.insert("Effect".to_owned(), json!(effect));
    let name = if random.percent(85) {
        "Action"
    } else {
        "NotAction"
    };
    statement.insert(name.to_owned(), random.some(&ACTIONS));
    let name = if random.percent(85) {
        "Resource"
    } else {
        "NotResource"
    };
    statement.insert(name.to_owned(), random.some(&RESOURCES));
    if kind == Kind::Bucket {
        let (name, value) = if effect == "Deny" && random.percent(30) {
            ("NotPrincipal", exempt(random))
        } else {
            ("Principal", principal(random))
        };
        statement.insert(name.to_owned(), value);
    }
    let mut conditions = Map::new();
    for _ in 0..random.below(5).saturating_sub(2) {
        let (name, values) = condition(random);
        conditions.insert(name, values);
    }
    if !conditions.is_empty() {
        statement.insert("Condition".to_owned(), Value::Object(conditions));
    }
    Value::Object(statement)
}

fn policy(random: &mut Random, kind: Kind) -> Value {
    let statements = (0..=random.below(3)).map(|_| {
        let effect = if random.percent(80) { "Allow" } else { "Deny" };
        statement(random, kind, effect)
    });
    let statements: Vec<Value> = statements.collect();
    match random.below(10) {
        0 => json!({"Statement": statements}),
        1 => json!({"Version": "2008-10-17", "Statement": statements}),
        _ => json!({"Version": "2012-10-17", "Statement": statements}),
    }
}

fn policies(random: &mut Random) -> Vec<Value> {
    (0..random.below(3))
        .map(|_| policy(random, Kind::Identity))
        .collect()
}

fn list(random: &mut Random) -> List {
    let grantees = [HOME, AWAY, "AllUsers", "AuthenticatedUsers"];
    let permissions = ["READ", "WRITE", "READ_ACP", "FULL_CONTROL"];
    let grants = (0..random.below(3)).map(|_| (random.pick(&grantees), random.pick(&permissions)));
    let grants = grants.collect();
    List {
        owner: random.pick(&[HOME, HOME, AWAY]),
        grants,
    }
}

/// The values that requests have for the condition keys.
fn context(random: &mut Random, world: World) -> World {
    let values: [(&str, &[&str]); 10] = [
        ("aws:username", &["ann", "bob", "*"]),
        ("aws:userid", &["ann", "AROA:night"]),
        ("aws:PrincipalArn", &ARNS[1..2]),
        ("aws:PrincipalAccount", &[HOME, AWAY]),
        (
            "aws:SourceIp",
            &["203.0.113.7", "203.0.113.8", "10.1.2.3", "::1"],
        ),
        ("aws:SecureTransport", &["true", "false"]),
        ("aws:CurrentTime", &["2030-01-01T00:00:00Z", "1893456001"]),
        ("aws:PrincipalTag/team", &["red", "", "a.b"]),
        ("s3:prefix", &["", "home/ann/x", "red"]),
        ("s3:max-keys", &["5", "7", "many"]),
    ];
    let mut world = world;
    for (key, values) in values {
        if random.percent(70) {
            world = world.with(key, &[random.pick(values)]);
        }
    }
    let tags: Vec<&str> = (0..random.below(4))
        .map(|_| random.pick(&["ann", "red", "bob", ""]))
        .collect();
    if tags.is_empty() {
        world
    } else {
        world.with("aws:TagKeys", &tags)
    }
}

pub(crate) fn world(random: &mut Random) -> World {
    let who = random.pick(&[
        Who::Anonymous,
        Who::Service("logging.s3.amazonaws.com"),
        Who::Root(HOME),
        Who::Root(AWAY),
        Who::User(HOME, "ann"),
        Who::User(HOME, "ann"),
        Who::User(HOME, "bob"),
        Who::User(AWAY, "ann"),
        Who::Role(HOME, "backup", "night"),
        Who::Role(HOME, "backup", "day"),
        Who::Role(AWAY, "backup", "night"),
        Who::Federated(HOME, Some("ann"), "guest"),
        Who::Federated(HOME, None, "guest"),
    ]);
    let (action, is_object) = random.pick(&[
        ("s3:GetObject", true),
        ("s3:GetObject", true),
        ("s3:PutObject", true),
        ("s3:DeleteObject", true),
        ("s3:AbortMultipartUpload", true),
        ("s3:GetObjectAcl", true),
        ("s3:ListBucket", false),
        ("s3:GetBucketAcl", false),
        ("s3:PutBucketPolicy", false),
    ]);
    let mut world = World::new(who, action).key(is_object.then(|| random.pick(&KEYS)));
    world = context(random, world);
    world.identity = policies(random);
    world.session = random.percent(30).then(|| policies(random));
    world.bucket = random.percent(60).then(|| policy(random, Kind::Bucket));
    world.lists = random.percent(40).then(|| {
        let object = random.percent(80).then(|| list(random));
        let bucket = List {
            owner: HOME,
            ..list(random)
        };
        (bucket, object)
    });
    world.ignore_public_acls = random.percent(20);
    world.restrict_public_buckets = random.percent(20);
    debug_assert_eq!(BUCKET, "photos", "the patterns name this bucket");
    world
}
