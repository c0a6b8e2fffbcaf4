//! Explores every order of the events around one chunk, within limits. The actors are writers, a reader, the
//! planner and a storage node. The state machine of the product decides how each entry changes the rows.
//!
//! ```text
//!  writer  writer  reader  planner (its leader may change)     steps of the actors: world/*
//!     └──────┴───────┴────────┘
//!        entries (`say`) ──> cairn_state::apply ──> numbered rows ──> facts
//!                              └─ a disabled rule: `without`
//!        shards on a node  <── writes, late writes, deletions, late deletions
//!
//!  invariants of every state: `rules`       state after the end of all sessions: `settle`
//! ```
//!
//! `versions` is a second, sequential model: every order of requests for one key in a bucket with versions. It
//! compares answers, listings, locks and the change log with a plain list of versions.
//!
//! `sound` explores the unchanged product. `mutants` disables one rule of the design at a time and expects
//! the error that the rule prevents. `docs/internals/simulation-model.md` describes the limits.

mod bounds;
mod facts;
mod mutants;
mod replica;
mod rules;
mod say;
mod settle;
mod sound;
mod versions;
mod without;
mod world;
