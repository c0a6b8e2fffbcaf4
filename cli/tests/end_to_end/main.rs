//! Tests the main promises of Cairn with real processes. The tests need no other program, no network and no privileges.
//!
//! The folder `tests` has the thorough scenarios, which `cargo xtask test` runs.

mod api;
mod development;
mod failures;
mod last_release;

use cairn_tests::server::Site;

/// Prepares a server. It has no console, whose fixed port belongs to the server of the user.
fn new_site(directories: usize) -> Site {
    let mut site = Site::new(directories);
    site.add_arguments(&["--console", "off"]);
    site
}
