//! Tests of complete `cairn` processes and of simulated ones, and the tools that they share.
//!
//! ```text
//! process/*      one server: kill -9, SIGTERM, full disks, lost shards, failed flushes
//! cluster/*      a cluster: killed nodes, voters and gateways, network partitions
//! clients/*      curl on `/cas`, restic at two sites, and the operations that botocore knows
//! released/*     upgrades from a released build
//! sim/*          one node on a simulated disk that loses power
//! sim_cluster/*  a simulated cluster with faults and clients
//!    │
//!    ├── server      starts, kills and restarts a server with its own directories
//!    ├── machines    makes such servers the machines of a cluster
//!    ├── backups     takes and restores complete backups
//!    ├── workload    random operations of several workers, each with its own keys
//!    │      └── oracle   the expected and the possible state of each key          (pure)
//!    ├── content     object contents that can be recreated from a seed
//!    ├── contents    compares a server with the objects that a release has stored
//!    ├── cluster     starts, kills and restarts the processes of a cluster
//!    ├── collector   receives the traces that processes send
//!    ├── network     network namespaces that can be disconnected in one or both directions
//!    ├── steady_load clients that write, read and retry while a cluster changes
//!    ├── history     concurrent clients on shared keys through all gateways
//!    │      └── linear   checks that their operations are linearizable            (pure)
//!    ├── simulated   clients of a simulated cluster, and checks of its state
//!    ├── sites       lines between sites, conflicting changes, and what clients must see afterwards
//!    ├── jobs        what jobs may do to a bucket                                (pure)
//!    ├── flushes     reads and changes fsync and fdatasync calls with strace
//!    ├── rerun       runs a test in a process with another clock or network
//!    ├── webdriver   drives a browser
//!    ├── secrets     finds secrets in files, in clear text and encoded
//!    └── skip        reports why a test cannot run on this machine
//! ```
//!
//! `cargo xtask test` runs these scenarios. `cargo test` runs those in `cli/tests/end_to_end`, which use the same tools.
//!
//! The program `chaos` in `src/bin` runs real clusters through seeded faults.
//!
//! `tests/explorer` explores all orders of events for one chunk, and has a plain model of a bucket with versions.
//!
//! The checkers do not depend on the server. Each of them has unit tests that show that it finds errors.
//!
//! Environment variables:
//! - `CAIRN_BIN`: the binary under test. `cargo xtask test` sets it.
//! - `CAIRN_RELEASED`: the binary of a released build for upgrade tests.
//! - `CAIRN_CLIENTS`: the folder in which `cargo xtask clients` installs pip packages.
//! - `CAIRN_CONFORMANCE`: the folder with the runner and the settings of the public S3 suite.
//! - `CAIRN_SEED`: repeats a run with this seed.
//! - `CAIRN_SWEEP`: limits the long damage sweeps to the cases whose names contain one of its comma-separated texts.
//! - `CAIRN_LONG`: runs longer.
//! - `CAIRN_PICTURES`: the folder to which the test of the web console writes the pictures of the manual.
//! - `CI`: if `true`, missing clients and tools are failures.

pub mod backups;
pub mod bank;
pub mod binary;
pub mod cluster;
pub mod collector;
pub mod content;
pub mod contents;
pub mod damage;
pub mod flushes;
pub mod history;
pub mod jobs;
pub mod linear;
pub mod log_files;
pub mod machines;
pub mod network;
pub mod objects;
pub mod oracle;
pub mod random;
pub mod rerun;
pub mod s3;
pub mod secrets;
pub mod server;
pub mod simulated;
pub mod sites;
pub mod skip;
pub mod slapd;
pub mod small_disk;
pub mod steady_load;
pub mod tools;
pub mod webdriver;
pub mod workload;

pub use cairn_harness::patience;
