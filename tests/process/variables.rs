//! Variables as compose files and env files make them: empty, or with a comment.

use cairn_tests::s3::must_put;
use cairn_tests::server::Site;
use cairn_tests::tools::must_run;

#[test]
fn an_empty_variable_counts_as_not_set() {
    let mut site = Site::new(1);
    site.set_variables(&[
        "CAIRN_CONSOLE_URL=",
        "CAIRN_CONSOLE_OIDC=\"\"",
        "CAIRN_ETAG= \r",
        "CAIRN_AUDIT_LOG=",
        "CAIRN_VAULT_NAMESPACE=",
        "CAIRN_WEBSITE_DOMAIN=",
        // A server does not read this one.
        "CAIRN_JOIN_TOKEN=",
    ]);
    let server = site.start();
    must_run(server.admin(&["user", "list"]).env("CAIRN_DIR", ""));
}

#[test]
fn a_refusal_names_the_variable() {
    let mut site = Site::new(1);
    for name in [
        "TLS_CERT",
        "TLS_KEY",
        "MASTER_KEY",
        "MASTER_KEY_FILE",
        "METRICS_TOKEN",
        "ROOT_SECRET_KEY",
    ] {
        site.set_variables(&[&format!("CAIRN_{name}=")]);
        site.refuses(&format!("CAIRN_{name}: the variable is set and empty"));
    }
    site.set_variables(&["CAIRN_ETAG=sha1"]);
    site.refuses("CAIRN_ETAG: ");
    site.set_variables(&["CAIRN_TLS_CERT=chain.pem"]);
    site.refuses("CAIRN_TLS_CERT is set");
}

#[test]
fn a_comment_does_not_become_a_part_of_a_new_key() {
    const SECRET: &str = "correct-horse # of root";
    let mut site = Site::new(1);
    site.credentials_given = false;
    let key = "CAIRN_ROOT_ACCESS_KEY=admin";
    let commented = format!("CAIRN_ROOT_SECRET_KEY={SECRET}");
    site.set_variables(&[key, &commented]);
    site.refuses("CAIRN_ROOT_SECRET_KEY: the key seems to end with a comment");
    let file = site.home().join("secret");
    std::fs::write(&file, "# of root\ncorrect-horse\n").unwrap();
    site.set_variables(&[
        key,
        &format!("CAIRN_ROOT_SECRET_KEY_FILE={}", file.display()),
    ]);
    site.refuses("a key has several lines");
    site.set_variables(&[key, &format!("CAIRN_ROOT_SECRET_KEY='{SECRET}'")]);
    site.start().stop();
    // A store that has such a key keeps it.
    site.set_variables(&[key, &commented, "CAIRN_BUCKETS=photos # old, new"]);
    let server = site.start();
    must_put(
        &server.client.with_credentials("admin", SECRET),
        "photos/a",
        b"a",
    );
}
