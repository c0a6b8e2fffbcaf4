//! Users of a real OpenLDAP server sign in, and MinIO's clients work as they do with MinIO.

use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::secrets::files_with;
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Server, Site, free_port};
use cairn_tests::skip;
use cairn_tests::slapd::{GROUPS, LOOKUP_DN, LOOKUP_PASSWORD, PEOPLE, Slapd, TEAM};
use cairn_tests::tools::{self, Tool, must_fail, must_run};
use cairn_tests::webdriver::Browser;
use serde_json::json;

/// Signs in with minio-py, and prints what the user may do.
const TRY: &str = "
import io, sys
from minio import Minio, S3Error
from minio.credentials import LdapIdentityProvider
url, name = sys.argv[1:]
client = Minio(url.split('//')[1], secure=False, credentials=LdapIdentityProvider(url, name, name + '-secret'))
print('read', client.get_object('photos', 'a').read().decode())
try:
    client.put_object('photos', name, io.BytesIO(b'x'), 1)
    print('wrote')
except S3Error as error:
    print(error.code)
";

/// Returns the options for a directory. `changed` replaces some of them.
fn options(site: &Site, url: &str, changed: &[(&str, &str)]) -> Vec<String> {
    let password = site.home().join("lookup-password");
    std::fs::write(&password, LOOKUP_PASSWORD).expect("a file");
    let password = password.display().to_string();
    let usual = [
        ("--ldap-url", url),
        ("--ldap-bind-dn", LOOKUP_DN),
        ("--ldap-bind-password-file", &password),
        ("--ldap-user-base", PEOPLE),
        ("--ldap-user-filter", "(uid=%s)"),
        ("--ldap-group-base", GROUPS),
        ("--ldap-group-filter", "(member=%d)"),
    ];
    let is_kept = |(name, _): &&(&str, &str)| changed.iter().all(|(other, _)| other != name);
    let all = usual.iter().filter(is_kept).chain(changed);
    all.map(|(name, value)| format!("{name}={value}")).collect()
}

fn url_of(slapd: &Slapd) -> String {
    format!("ldap://127.0.0.1:{}", slapd.port)
}

fn tool(tool: Tool, home: &Path) -> Command {
    tools::command(&tool.find().expect("the tool is installed"), home)
}

/// Returns the response of STS.
fn sign_in(site: &Site, server: &Server<'_>, name: &str, password: &str) -> String {
    let query =
        format!("Action=AssumeRoleWithLDAPIdentity&LDAPUsername={name}&LDAPPassword={password}");
    let url = format!("{}/?{query}", server.endpoint);
    must_run(tool(Tool::Curl, site.home()).args(["-s", "-X", "POST", &url]))
}

fn status(server: &Server<'_>, key: &str, method: &str) -> u16 {
    let client = server
        .client
        .with_credentials(key, &format!("{key}-secret"));
    let got = client.send(&Call::new(method, "photos/a"));
    got.expect("the server answers").status
}

/// Imports what MinIO exports after `readwrite` was attached to anna and `readonly` to bert's group.
fn import(site: &Site, server: &Server<'_>) -> String {
    let policy = |action: &str| json!({ "Version": "2012-10-17", "Statement": [{ "Effect": "Allow", "Action": [action], "Resource": ["arn:aws:s3:::*"] }] });
    let key = |name: &str| {
        let dn = format!("uid={name},{PEOPLE}");
        json!({ "parent": dn, "secretKey": format!("{name}skey-secret"), "claims": { "ldapUser": dn }, "status": "on" })
    };
    let folder = site.home().join("iam-assets");
    std::fs::create_dir_all(&folder).expect("a new folder");
    for (name, content) in [
        ("users", json!({})),
        (
            "policies",
            json!({ "readwrite": policy("s3:*"), "readonly": policy("s3:GetObject") }),
        ),
        (
            "stsuser_mappings",
            json!({ format!("uid=anna,{PEOPLE}"): { "policy": "readwrite" } }),
        ),
        ("group_mappings", json!({ TEAM: { "policy": "readonly" } })),
        (
            "svcaccts",
            json!({ "annaskey": key("anna"), "bertskey": key("bert") }),
        ),
    ] {
        std::fs::write(folder.join(format!("{name}.json")), content.to_string()).expect("a file");
    }
    must_run(
        server
            .admin(&["import-iam", "--account", "root"])
            .arg(folder),
    )
}

fn with_photos(site: &Site) -> Server<'_> {
    let server = site.start();
    make_bucket(&server.client, "photos");
    must_put(&server.client, "photos/a", b"a");
    server
}

fn minio_variables(slapd: &Slapd) -> Vec<String> {
    let address = format!("127.0.0.1:{}", slapd.port);
    let all = [
        ("SERVER_ADDR", address.as_str()),
        ("SERVER_INSECURE", "on"),
        ("LOOKUP_BIND_DN", LOOKUP_DN),
        ("LOOKUP_BIND_PASSWORD", LOOKUP_PASSWORD),
        ("USER_DN_SEARCH_BASE_DN", PEOPLE),
        ("USER_DN_SEARCH_FILTER", "(uid=%s)"),
        ("GROUP_SEARCH_BASE_DN", GROUPS),
        ("GROUP_SEARCH_FILTER", "(member=%d)"),
    ];
    let variable = |(name, value)| format!("MINIO_IDENTITY_LDAP_{name}={value}");
    all.map(variable).into()
}

fn check_wrong_sign_ins(site: &Site, server: &Server<'_>) {
    for (name, password) in [
        ("anna", ""),
        ("anna", "bert-secret"),
        ("*", "anna-secret"),
        ("anna)(uid=anna", "anna-secret"),
    ] {
        let refused = sign_in(site, server, name, password);
        assert!(
            refused.contains("ValidationError") || refused.contains("is incorrect"),
            "{name}: {refused}"
        );
    }
}

/// Checks that the list of all keys has anna's personal key, with its owner and its use.
fn check_key_list(server: &Server<'_>) {
    let keys = must_run(&mut server.admin(&["key", "list", "--all-accounts"]));
    let key = keys.lines().find(|key| key.starts_with("annaskey\t"));
    let is_described = |key: &str| {
        key.contains("\tpersonal\t") && key.contains("/ldap/") && !key.contains("never")
    };
    assert!(key.is_some_and(is_described), "{keys}");
}

#[test]
fn the_variables_and_clients_of_minio_work() {
    if Tool::Mc.find().is_none() || Tool::MinioPython.find().is_none() {
        return skip::missing_tool("mc or minio-py");
    }
    let mut site = Site::new(1);
    let Some(mut slapd) = Slapd::start(site.home(), None) else {
        return;
    };
    site.wrapper = [vec!["env".to_owned()], minio_variables(&slapd)].concat();
    let server = with_photos(&site);
    assert!(sign_in(&site, &server, "anna", "x").contains("no LDAP directory"));
    server.stop();
    site.wrapper
        .extend(["CAIRN_MINIO_IDENTITY=on", "CAIRN_LOG=debug"].map(str::to_owned));
    site.arguments = vec!["--audit-log=-".to_owned()];
    let server = site.start();
    let alias = server
        .endpoint
        .replace("//", &format!("//{ACCESS_KEY}:{SECRET_KEY}@"));
    let mc = |words: &str| {
        let mut command = tool(Tool::Mc, site.home());
        command
            .env("MC_HOST_new", &alias)
            .args(["idp", "ldap"])
            .args(words.split(' '));
        command
    };
    let python = |name| {
        must_run(tool(Tool::MinioPython, site.home()).args(["-c", TRY, &server.endpoint, name]))
    };

    must_run(&mut mc(
        "policy attach new readwrite --user UID=Anna,ou=People,dc=example,dc=org",
    ));
    must_run(mc("policy attach new readonly --group").arg(TEAM));
    assert!(must_fail(&mut mc("policy attach new readonly --user nobody")).contains("no user"));
    assert_eq!(python("anna"), "read a\nwrote\n");
    assert_eq!(python("bert"), "read a\nAccessDenied\n");
    let entities = must_run(&mut mc("policy entities new --user bert --json"));
    assert!(
        entities.contains("readonly") && !entities.contains("readwrite"),
        "{entities}"
    );
    check_wrong_sign_ins(&site, &server);

    must_run(&mut mc(
        "accesskey create new anna --access-key annaskey --secret-key annaskey-secret",
    ));
    assert!(must_run(&mut mc("accesskey list new anna")).contains("annaskey"));
    slapd.stop();
    assert!(sign_in(&site, &server, "anna", "anna-secret").contains("cannot be reached"));
    assert_eq!(status(&server, "annaskey", "GET"), 200);
    must_run(&mut mc(&format!(
        "policy detach new readwrite --user uid=anna,{PEOPLE}"
    )));
    assert_eq!(status(&server, "annaskey", "GET"), 403);
    check_key_list(&server);
    must_run(&mut mc("accesskey remove new annaskey"));
    server.stop();

    let passwords = ["anna-secret", "bert-secret", LOOKUP_PASSWORD];
    let printed = site.printed();
    assert!(
        printed.contains("user:uid=anna"),
        "the audit log names the mapping"
    );
    assert!(
        !passwords.iter().any(|one| printed.contains(one)),
        "{printed}"
    );
    for directory in &site.directories {
        assert_eq!(files_with(directory, &passwords), Vec::<PathBuf>::new());
    }
}

#[test]
#[ignore = "long: each start waits for its first check; sts::tests::ldap::owners in cairn-gateway has the rules"]
fn wrong_settings_remove_nobody_but_the_directory_does() {
    let mut site = Site::new(1);
    let Some(mut slapd) = Slapd::start(site.home(), None) else {
        return;
    };
    let url = url_of(&slapd);
    site.arguments = options(&site, &url, &[]);
    let server = with_photos(&site);
    import(&site, &server);
    server.stop();
    let (carl, file) = (format!("uid=carl,{PEOPLE}"), site.home().join("carl"));
    std::fs::write(&file, "carl-secret").expect("a file");
    let file = file.display().to_string();
    let wrong: [&[(&str, &str)]; 6] = [
        &[("--ldap-user-base", GROUPS)],
        &[("--ldap-user-base", "dc=org")],
        &[("--ldap-user-filter", "(mail=%s)")],
        &[("--ldap-group-base", PEOPLE)],
        &[("--ldap-bind-dn", &carl)],
        &[
            ("--ldap-bind-dn", &carl),
            ("--ldap-bind-password-file", &file),
        ],
    ];
    for changed in wrong {
        site.clear_output();
        site.arguments = options(&site, &url, changed);
        let server = site.start();
        site.wait_for_output("their keys stay as they are");
        let both = ["annaskey", "bertskey"].map(|key| status(&server, key, "GET"));
        assert_eq!(both, [200, 200], "{changed:?}");
        server.stop();
    }
    slapd.remove_user("anna");
    site.arguments = options(&site, &url, &[]);
    let server = site.start();
    eventually("the key stops", HANG_LIMIT, || {
        match status(&server, "annaskey", "GET") {
            403 => Ok(()),
            other => Err(other.to_string()),
        }
    });
    assert_eq!(status(&server, "bertskey", "GET"), 200);
    server.stop();
}

#[test]
fn imported_users_sign_in_over_tls_with_a_private_authority() {
    let mut site = Site::new(1);
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    let [certificate, key] = ["ldap.pem", "ldap.key"].map(|name| site.home().join(name));
    std::fs::write(&certificate, made.cert.pem()).expect("a file");
    std::fs::write(&key, made.signing_key.serialize_pem()).expect("a file");
    let Some(slapd) = Slapd::start(site.home(), Some([&certificate, &key])) else {
        return;
    };
    let certificate = certificate.display().to_string();
    let trusted = [("--ldap-cacert", certificate.as_str())];
    site.arguments = options(&site, &url_of(&slapd), &trusted);
    let server = with_photos(&site);
    assert!(import(&site, &server).contains("added access key bertskey"));
    assert!(import(&site, &server).contains("kept access key bertskey"));
    let may = |key| ["GET", "PUT"].map(|method| status(&server, key, method));
    assert_eq!([may("bertskey"), may("annaskey")], [[200, 403], [200, 200]]);
    server.stop();

    let ldaps = format!("ldaps://127.0.0.1:{}", slapd.tls_port.expect("a port"));
    for (changed, expected) in [(&trusted[..], "<SessionToken>"), (&[], "cannot be reached")] {
        site.arguments = options(&site, &ldaps, changed);
        let server = site.start();
        let response = sign_in(&site, &server, "bert", "bert-secret");
        assert!(response.contains(expected), "{response}");
        server.stop();
    }
    assert!(site.printed().contains("a private CA needs --ldap-cacert"));
}

#[test]
fn users_of_different_groups_sign_in_to_the_console() {
    let mut site = Site::new(1);
    let (Some(browser), Some(slapd)) = (Browser::start(), Slapd::start(site.home(), None)) else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    site.arguments = options(&site, &url_of(&slapd), &[("--console", &address)]);
    let server = with_photos(&site);
    import(&site, &server);
    let enter = |name: &str, password: &str| {
        browser.open(&format!("http://{address}/"));
        browser.write("User name", name);
        browser.write("Password", password);
        browser.press("Sign in");
    };
    browser.resize(1_120, 700);
    enter("anna", "wrong");
    browser.find("//*[@role='alert'][contains(., 'is incorrect')]");
    enter("anna", "anna-secret");
    browser.find("//main//a[normalize-space()='photos']");
    browser.press("Sign out");
    browser.find("//*[@role='status'][contains(., 'You have signed out.')]");
    enter("bert", "bert-secret");
    browser.find("//main[.//h1[contains(., 'Buckets')]][not(.//a[normalize-space()='photos'])]");
    browser.press("Sign out");
    browser.press("Use an access key");
    browser.write("Access key", ACCESS_KEY);
    browser.write("Secret key", SECRET_KEY);
    browser.press("Sign in");
    browser.find("//main//a[normalize-space()='photos']");
    server.stop();
}

#[test]
fn a_repeated_import_reports_a_key_with_another_owner_or_policy() {
    let mut site = Site::new(1);
    let Some(slapd) = Slapd::start(site.home(), None) else {
        return;
    };
    site.wrapper = [
        vec!["env".to_owned(), "CAIRN_MINIO_IDENTITY=on".to_owned()],
        minio_variables(&slapd),
    ]
    .concat();
    let server = with_photos(&site);
    import(&site, &server);
    import(&site, &server);
    let folder = site.home().join("iam-assets");
    let file = folder.join("svcaccts.json");
    let mut keys: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    keys["annaskey"]["parent"] = keys["bertskey"]["parent"].clone();
    keys["bertskey"]["sessionPolicy"] =
        json!({ "Statement": [{ "Effect": "Deny", "Action": "s3:*", "Resource": "*" }] });
    std::fs::write(file, keys.to_string()).unwrap();
    let said = must_fail(
        server
            .admin(&["import-iam", "--account", "root"])
            .arg(folder),
    );
    assert_eq!(said.matches("differs access key").count(), 2, "{said}");
}
