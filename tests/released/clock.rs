//! Stored data gets older with every day, and its tests must pass on any date.
//!
//! A store that was off for more than an hour deletes nothing because of its age, and after a month it refuses writes, until
//! the operator accepts the clock. So a test first reads what can expire, such as the change log and tombstones. Then it calls
//! [`accept`], and only then writes. This runs the tests with the clock ten years ahead:
//!
//! ```text
//! faketime -m --exclude-monotonic -f +10y target/full-check/deps/released-HASH
//! ```
//!
//! `CAIRN_BIN` must name the program.

use cairn_compat_suite::{Call, Client};
use cairn_tests::contents::Contents;
use cairn_tests::{rerun, s3};

use crate::release;
use crate::replication::one_directory;
use crate::versions::{as_released, send};

/// Makes the clock the time of the store, as `cairn admin clock accept` does.
pub(crate) fn accept(client: &Client) {
    send(client, &Call::new("POST", "v1/clock/accept"), 200);
}

#[test]
fn the_oldest_directory_takes_writes_ten_years_from_now() {
    rerun::ten_years_ahead(|| {
        let site = one_directory();
        release::unpack("one-directory-killed.tar.gz", site.home());
        let server = site.start();
        let client = &as_released(&server);
        let mut contents = Contents::of_release();
        contents.must_be_there(client);
        let early = client.send(&s3::put("released/early", Vec::new())).unwrap();
        assert!(early.text().contains("clock accept"), "{early:?}");
        accept(client);
        contents.complete_uploads(client);
        contents.go_on(client);
        contents.must_be_there(client);
        server.stop();
    });
}
