//! A server says what it survives and which of its directories are missing.

use cairn_tests::server::Site;
use cairn_tests::tools::must_run;

#[test]
fn a_server_names_its_missing_directories() {
    let mut site = Site::new(4);
    let server = site.start();
    let whole = "2+2: survives the loss of any 2 of 4 directories";
    let said = must_run(&mut server.admin(&["cluster"]));
    assert!(said.contains(whole), "{said}");
    assert!(!said.contains("missing:"), "{said}");
    server.stop();

    let missing = site.directories.pop().expect("the directory exists");
    let missing = missing.canonicalize().expect("the directory exists");
    let server = site.start();
    let warning = format!("WARNING: missing: {}.", missing.display());
    let said = must_run(&mut server.admin(&["cluster"]));
    assert!(said.contains(whole) && said.contains(&warning), "{said}");
    server.stop();
    let printed = site.printed();
    assert!(
        printed.contains(whole) && printed.contains(&warning),
        "{printed}"
    );
}
