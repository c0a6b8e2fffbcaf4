#!/bin/sh
# Stands in for rustdoc in `cargo test --doc`, and skips the crates without examples. See src/test/doc_tests.rs.
case " $PACKAGES_WITH_EXAMPLES " in
*" $CARGO_PKG_NAME "*) exec rustdoc "$@" ;;
esac
