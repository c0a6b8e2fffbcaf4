//! Imported versions with the times that their source reported: the data of feature level 27.
//!
//! `level-27/import.tar.gz` has two stores. The clock of `source` was ten minutes ahead when `one` imported its bucket
//! `imported`, in which the keys `kept` and `replaced` have two versions each. A client of `one` then overwrote `replaced`.

use cairn_compat_suite::{Call, Client, xml};
use cairn_tests::server::Site;
use cairn_tests::tools::must_run;

use crate::versions::{as_released, send};
use crate::{clock, release};

fn stored_site(name: &str) -> Site {
    let mut site = Site::new(0);
    release::unpack("../level-27/import.tar.gz", site.home());
    site.directories = vec![site.home().join(name)];
    site.arguments.push("--import-private-addresses".to_owned());
    site.credentials_given = false;
    site
}

fn version_ids(client: &Client) -> Vec<String> {
    let listing = send(
        client,
        &Call::new("GET", "imported").query("versions", ""),
        200,
    );
    let listing = xml::parse(&listing.text()).expect("the listing is valid");
    listing.texts("Version/VersionId")
}

#[test]
fn a_repeated_import_recognises_the_stored_versions() {
    let (source_site, site) = (stored_site("source"), stored_site("one"));
    let (source, server) = (source_site.start(), site.start());
    let root = &as_released(&server);
    let stored = version_ids(root);
    assert_eq!(stored.len(), 5);

    clock::accept(root);
    let mut import = server.admin(&["import", "--bucket", "imported", "--wait"]);
    import.args(["--from", &source.endpoint]);
    for role in ["ROOT", "SOURCE"] {
        import.env(format!("CAIRN_{role}_ACCESS_KEY"), release::ACCESS_KEY);
        import.env(format!("CAIRN_{role}_SECRET_KEY"), release::SECRET_KEY);
    }
    must_run(&mut import);

    assert_eq!(version_ids(root), stored);
    let read = |path| send(root, &Call::new("GET", path), 200).text();
    assert_eq!(read("imported/kept"), "second");
    assert_eq!(read("imported/replaced"), "client");
}
