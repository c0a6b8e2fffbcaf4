//! The version of this program, and the commit that the build script has found.

use cairn_node::settings::BuildName;

/// What `cairn --version` prints after the name, such as `0.2.0 (1a2b3c4d)`.
pub(crate) const TEXT: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    " (",
    env!("PROGRAM_COMMIT_SHOWN"),
    ")"
);

/// What a process tells its cluster.
pub(crate) fn build_name() -> BuildName {
    BuildName {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        commit: env!("PROGRAM_COMMIT").to_owned(),
    }
}
