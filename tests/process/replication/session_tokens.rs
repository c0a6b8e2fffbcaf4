//! Imports, replication and backups use temporary credentials of the other store, and continue with new ones.

use std::process::Command;

use cairn_compat_suite::sigv4::Credentials;
use cairn_compat_suite::{Call, Client};
use cairn_tests::backups::with_key_copy;
use cairn_tests::binary;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Server, Site, give_credentials};
use cairn_tests::sites::iam;
use cairn_tests::tools::{must_fail, must_run};

use super::bucket::{self, must, send};
use super::pair::{caught_up, site, wait_for, wait_until};
use super::relay::{Relay, Trap};

fn element(text: &str, name: &str) -> String {
    let (_, rest) = text.split_once(&format!("<{name}>")).unwrap_or_default();
    rest.split('<').next().unwrap_or_default().to_owned()
}

/// Temporary credentials of a new user.
struct Session {
    /// The command of IAM that ends them.
    revocation: String,
    issued: String,
}

impl Session {
    fn new(store: &Client, user: &str) -> Self {
        let run = |command: String| must(store, &iam::call(&command)).text();
        run(format!("CreateUser UserName={user}"));
        run(format!(
            "AttachUserPolicy UserName={user} PolicyArn=arn:aws:iam::aws:policy/AdministratorAccess"
        ));
        let key = run(format!("CreateAccessKey UserName={user}"));
        let keys = Credentials {
            access_key: element(&key, "AccessKeyId"),
            secret_key: element(&key, "SecretAccessKey"),
        };
        Self {
            revocation: format!(
                "DeleteAccessKey UserName={user} AccessKeyId={}",
                keys.access_key
            ),
            issued: must(store, &iam::sts_call("GetSessionToken", &keys)).text(),
        }
    }

    fn revoke(&self, store: &Client) {
        must(store, &iam::call(&self.revocation));
        let read = iam::with_session(Call::new("GET", "old"), &self.issued).expect("credentials");
        wait_until("the session has ended", || send(store, &read).status != 200);
    }

    /// Creates a command from its words after `cairn`.
    fn command(&self, server: &Server<'_>, line: &str) -> Command {
        let mut command = Command::new(binary::cairn());
        give_credentials(&mut command);
        command.args(line.split(' ').map(|word| word.trim_matches('\'')));
        command.args(["--endpoint", &server.endpoint]);
        for (variable, name) in [
            ("ACCESS_KEY", "AccessKeyId"),
            ("SECRET_KEY", "SecretAccessKey"),
            ("SESSION_TOKEN", "SessionToken"),
        ] {
            for role in ["SOURCE", "TARGET"] {
                let value = element(&self.issued, name);
                command.env(format!("CAIRN_{role}_{variable}"), value);
            }
        }
        command
    }
}

/// Returns the command that a status prints, without `cairn`.
fn remedy(status: &str) -> Option<&str> {
    let (_, rest) = status.split_once("_SESSION_TOKEN")?;
    rest.split('`').nth(1)?.strip_prefix("cairn ")
}

#[test]
fn jobs_wait_for_new_temporary_credentials_and_lose_nothing() {
    let (mut near_site, far_site) = (site(), Site::new(1));
    let arguments = &mut near_site.arguments;
    arguments.push("--import-private-addresses".to_owned());
    let (near, far) = (near_site.start(), far_site.start());
    let (here, there, url) = (&near.client, &far.client, &far.endpoint);
    bucket::create(here);
    bucket::create(there);
    make_bucket(there, "old");
    make_bucket(there, "vault");
    must_put(there, "old/held", b"imported");
    let (first, second) = (Session::new(there, "first"), Session::new(there, "second"));

    let add = format!("admin target add far {url} --bandwidth 50MB --omit-tags");
    must_run(&mut first.command(&near, &add));
    must(here, &bucket::rule(""));
    let mut back_up = first.command(&near, &format!("backup create {url}/vault"));
    must_run(with_key_copy(&mut back_up, &near_site.directories[0]));
    let relay = Relay::start();
    relay.lead_to(Some(there.authority()));
    relay.set(Trap::Request("GET /old/held HTTP"));
    let import = format!("admin import --from http://{} --bucket old", relay.address);
    let job = must_run(&mut first.command(&near, &format!("{import} --live --no-wait")));
    let (job, _) = job.split_once('\t').expect("the name of a job");
    wait_until("the import reads the object", || relay.caught() > 0);

    first.revoke(there);
    relay.release();
    must_put(here, "photos/queued", b"replicated");
    let import_status = eventually("the import says why it waits", HANG_LIMIT, || {
        let shown = must_run(&mut near.admin(&["job", "show", job]));
        if remedy(&shown).is_some() {
            Ok(shown)
        } else {
            Err(shown)
        }
    });
    assert!(!import_status.contains(&element(&first.issued, "SessionToken")));
    let waiting = wait_for(here, "replication says why it waits", |rule| {
        rule.problem.as_deref().and_then(remedy).is_some()
    });
    assert_eq!(waiting.failures, 0);
    let backup_status = must_fail(&mut first.command(&near, &format!("backup create {url}/vault")));

    let targets = || must_run(&mut near.admin(&["target", "list", "--json"]));
    let settings = targets().replace(
        &element(&first.issued, "AccessKeyId"),
        &element(&second.issued, "AccessKeyId"),
    );
    let [imported, _, _] = [import_status, waiting.problem.unwrap(), backup_status]
        .map(|status| must_run(&mut second.command(&near, remedy(&status).expect(&status))));
    assert!(imported.starts_with(job), "the same job: {imported}");
    assert_eq!(must(here, &Call::new("GET", "old/held")).body, b"imported");
    assert_eq!(caught_up(here).failures, 0);
    assert_eq!(
        must(there, &bucket::object("GET", "queued")).body,
        b"replicated"
    );
    assert_eq!(targets(), settings);
}

#[test]
fn a_request_that_hangs_does_not_keep_a_live_import_from_starting() {
    let (mut near_site, far_site) = (Site::new(1), Site::new(1));
    near_site.add_arguments(&["--import-private-addresses"]);
    let (near, far) = (near_site.start(), far_site.start());
    make_bucket(&far.client, "old");
    must_put(&far.client, "old/held", b"imported");
    let relay = Relay::start();
    relay.lead_to(Some(far.client.authority()));
    relay.set(Trap::Request("GET /old/held"));
    let import = format!("admin import --from http://{} --bucket old", relay.address);
    let session = Session::new(&far.client, "reader");
    must_run(&mut session.command(&near, &format!("{import} --live --no-wait")));
    let listed = must(&near.client, &Call::new("GET", "old")).text();
    assert!(listed.contains("<Key>held</Key>"), "{listed}");
    relay.release();
}
