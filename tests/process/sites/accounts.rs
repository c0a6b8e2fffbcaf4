use cairn_compat_suite::Call;
use cairn_tests::server::Server;
use cairn_tests::tools::must_run;

use super::pair::{Pair, Place, report, wait_until};
use crate::replication::bucket::{BUCKET, must, send};

/// Runs `cairn admin` for the account of the root user.
pub(super) fn admin(server: &Server<'_>, command: &str) -> String {
    let words: Vec<&str> = command.split_whitespace().collect();
    must_run(server.admin(&words).args(["--account", "root"]))
}

pub(super) struct AccessKey {
    id: String,
    secret: String,
}

impl AccessKey {
    pub(super) fn printed(text: &str) -> Self {
        let mut values = text
            .lines()
            .rev()
            .filter_map(|line| line.rsplit(' ').next());
        let secret = values.next().expect(text).to_owned();
        let id = values.next().expect(text).to_owned();
        Self { id, secret }
    }

    /// Waits until both sites answer a listing with this status.
    pub(super) fn must_get(&self, pair: &Pair<'_>, status: u16) {
        for client in [pair.here(), pair.there()] {
            let client = client.with_credentials(&self.id, &self.secret);
            wait_until(&format!("the key gets {status}"), || {
                let answer = send(&client, &Call::new("GET", BUCKET));
                assert_ne!(answer.status, 500);
                answer.status == status
            });
        }
    }
}

pub(super) fn add_reader(pair: &Pair<'_>) -> AccessKey {
    let key = AccessKey::printed(&admin(&pair.east, "user add reader"));
    admin(
        &pair.east,
        "policy attach AmazonS3ReadOnlyAccess --user reader",
    );
    key
}

#[test]
fn every_key_that_works_is_listed_and_can_be_deleted() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    let deleted = add_reader(&pair);
    pair.settle();
    pair.set_cut(true);
    admin(
        &pair.east,
        &format!("key remove {} --user reader", deleted.id),
    );
    let mut keys = Vec::new();
    for server in [&pair.east, &pair.west] {
        for user in ["--user reader", ""] {
            keys.push((
                user,
                AccessKey::printed(&admin(server, &format!("key add {user}"))),
            ));
        }
    }
    pair.set_cut(false);
    pair.settle();
    for (user, key) in &keys {
        key.must_get(&pair, 200);
        for server in [&pair.east, &pair.west] {
            let listed = admin(server, &format!("key list {user}"));
            assert!(listed.contains(&key.id), "{listed}");
            assert!(!listed.contains(&deleted.id), "{listed}");
        }
        if user.is_empty() {
            admin(&pair.west, &format!("key remove {}", key.id));
        }
    }
    admin(&pair.west, "user remove reader");
    keys.iter().for_each(|(_, key)| key.must_get(&pair, 403));
}

#[test]
fn a_user_works_without_a_group_and_a_policy_that_another_site_has_deleted() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    let key = add_reader(&pair);
    let file = places[0].site.home().join("policy.json");
    let policy =
        r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:*","Resource":"*"}}"#;
    std::fs::write(&file, policy).unwrap();
    admin(&pair.east, &format!("policy add old {}", file.display()));
    admin(&pair.east, "group add old");
    admin(&pair.east, "group add empty");
    pair.settle();
    pair.set_cut(true);
    admin(&pair.east, "group remove old");
    admin(&pair.east, "policy remove old");
    admin(&pair.west, "group join old reader");
    admin(&pair.west, "policy attach old --user reader");
    admin(&pair.west, "policy attach old --group empty");
    pair.set_cut(false);
    pair.settle();
    key.must_get(&pair, 200);
    admin(&pair.east, "group remove empty");
    admin(&pair.east, "user remove reader");
    key.must_get(&pair, 403);
}

#[test]
fn no_later_change_at_another_site_undoes_a_revocation() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    let key = add_reader(&pair);
    let removed = AccessKey::printed(&admin(&pair.east, "user add removed"));
    admin(&pair.east, "group add sales");
    pair.settle();
    pair.set_cut(true);
    admin(
        &pair.east,
        "policy detach AmazonS3ReadOnlyAccess --user reader",
    );
    admin(&pair.east, "user remove removed");
    admin(&pair.west, "group join sales reader");
    admin(
        &pair.west,
        "policy attach AmazonS3ReadOnlyAccess --user removed",
    );
    let added = AccessKey::printed(&admin(&pair.west, "key add --user removed"));
    pair.set_cut(false);
    pair.settle();
    for key in [&key, &removed, &added] {
        key.must_get(&pair, 403);
    }
    admin(
        &pair.east,
        "policy attach AmazonS3ReadOnlyAccess --group sales",
    );
    key.must_get(&pair, 200);
}

#[test]
fn the_later_of_two_users_with_one_name_is_renamed_and_reported() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    pair.set_cut(true);
    let first = add_reader(&pair);
    let second = AccessKey::printed(&admin(&pair.west, "user add reader"));
    pair.set_cut(false);
    wait_until("the renaming is reported", || {
        !report(pair.here()).restrictions.is_empty()
    });
    let renamed = report(pair.here()).restrictions.remove(0).name;
    first.must_get(&pair, 200);
    second.must_get(&pair, 403);
    for server in [&pair.east, &pair.west] {
        assert!(admin(server, "key list --user reader").contains(&first.id));
        assert!(admin(server, &format!("key list --user {renamed}")).contains(&second.id));
    }
}

#[test]
fn private_objects_stay_private_when_their_bucket_is_united_with_a_public_one() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    let stranger = AccessKey::printed(&admin(&pair.east, "user add stranger"));
    let policy = r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:ListBucket","Resource":"arn:aws:s3:::photos"}}"#;
    let publish = Call::new("PUT", BUCKET).query("policy", "").body(policy);
    pair.settle();
    pair.set_cut(true);
    must(
        pair.there(),
        &Call::new("PUT", &format!("{BUCKET}/private")),
    );
    must(pair.here(), &Call::new("DELETE", BUCKET));
    must(pair.here(), &Call::new("PUT", BUCKET));
    must(pair.here(), &publish);
    pair.set_cut(false);
    pair.settle();
    pair.assert_equal();
    stranger.must_get(&pair, 403);
    must(
        pair.here(),
        &Call::new("GET", BUCKET).query("object-lock", ""),
    );
    let reports = [pair.here(), pair.there()]
        .map(|client| report(client).restrictions)
        .concat();
    assert!(reports[0].message.contains("policy"));
    must(pair.here(), &publish);
    stranger.must_get(&pair, 200);
}

#[test]
fn repeating_an_old_secret_key_at_another_site_does_not_undo_its_replacement() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    let add = |server: &Server<'_>, secret: &str, option: &str| {
        let words = [
            "user",
            "add",
            "tenant",
            "--access-key",
            "tenant",
            "--secret-key",
            secret,
            option,
        ];
        must_run(&mut server.admin(&words));
    };
    add(&pair.east, "old-secret", "--replace-keys");
    pair.settle();
    pair.set_cut(true);
    add(&pair.east, "new-secret", "--replace-keys");
    add(&pair.west, "old-secret", "--email=tenant@example.com");
    pair.set_cut(false);
    pair.settle();
    let client = pair.there().with_credentials("tenant", "new-secret");
    wait_until("the new secret key works", || {
        send(&client, &Call::new("GET", "")).status == 200
    });
}
