#!/bin/sh
# Cargo calls this with rustc and its arguments, for each target of the workspace. clippy-driver lints what it compiles.
#
# Cargo.toml optimises some crates for the sake of the programs that use them, and cargo would optimise their own tests too.
# For the crates below, that takes longer than it saves.
case " $* " in
*" --test "*)
  case "$CARGO_PKG_NAME" in
  cairn-cutting | cairn-digest | cairn-erasure | cairn-keyspace | cairn-objects | cairn-s3 | cairn-state | \
    cairn-storage-node | cairn-wire | cairn-world)
    exec clippy-driver "$@" -C opt-level=0
    ;;
  esac
  ;;
esac
exec clippy-driver "$@"
