#!/bin/sh
# Cargo calls this with rustc and its arguments, for each target of the workspace. clippy-driver lints what it compiles.
# Cargo does not notice a change of this file, so run `cargo clean --workspace --profile full-check` afterwards.

# A few passes of LLVM make unoptimised code more than twice as fast, for far less compile time than level 1 takes.
# Without optimisation, inlined functions share no stack slots, so only those with small frames are inlined.
passes='function(sroa,simplifycfg),cgscc(inline,function(sroa,early-cse,simplifycfg)),globaldce'
inlining='-inline-threshold=20 -inlinehint-threshold=40 -inline-max-stacksize=256'

case " $* " in
*" --crate-type proc-macro "*)
  exec clippy-driver "$@"
  ;;
*" --crate-name raft_cluster "* | *" --crate-name sim "* | *" --crate-name sim_cluster "*)
  # Only these tests run for long enough to repay the passes.
  set -- "$@" -C "passes=$passes" -C "llvm-args=$inlining"
  ;;
*" --crate-name histories "* | *" --crate-name model "*)
  # These searches keep the optimisation of their packages.
  ;;
*" --test "*)
  # Cargo.toml optimises some crates for the sake of the programs that use them, and cargo would optimise their own tests
  # too. That takes longer than it saves.
  set -- "$@" -C opt-level=0
  ;;
*" opt-level="*) ;;
*)
  set -- "$@" -C "passes=$passes" -C "llvm-args=$inlining"
  ;;
esac
# At fixed addresses, calls are direct, and a start of `cairn` needs no relocations.
exec clippy-driver "$@" -C relocation-model=static
