//! The data of feature level 26. `level_26.py` describes, creates and checks `level-26/formats.tar.gz`.

use std::path::Path;

use cairn_tests::server::Site;
use cairn_tests::tools::{self, Tool, must_run};
use cairn_tests::{binary, skip};

#[test]
#[ignore = "full check: slow"]
fn the_stored_rows_journals_and_backups_keep_their_meaning() {
    let Some(python) = Tool::Python.find() else {
        return skip::missing_tool("boto3");
    };
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("released");
    let site = Site::new(0);
    let mut check = tools::command(&python, site.home());
    check.arg(folder.join("level_26.py")).arg("check");
    check.arg(binary::cairn());
    must_run(check.arg(folder.join("level-26/formats.tar.gz")));
}
