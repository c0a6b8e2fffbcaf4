//! The data directories of a process. Each row uses only the rows below it.
//!
//! ```text
//!   metadata_keeper, start_check       keeps the metadata on disks that work; predicts a start for `cairn doctor`
//!   growth, partial_mirror             refuse a start whose added or missing disks would endanger data
//!   service_record                     remembers the store of a service
//!   data_dirs                          opens and closes the metadata and the segments
//!   node_disks                         records the disks that are left after a removal
//!   rollback, damaged_metadata         finds outdated and damaged metadata before anything is changed
//!   fast_dirs, file_permissions        `--metadata-dir` and `--index-dir`; the access to all files
//!   credentials, erasure               the copies of root's keys; the erasure of removed disks and nodes
//!   generated_key                      erases the generated master key once a key is supplied
//!   identity, master_key               the small files that say which store and node a directory belongs to
//!   fstab                              finds directories whose disk is not mounted
//!   layout, metadata_files, dir_probe  the names in a directory; calls that may hang
//!   budget, world                      the memory, open files, clock and health board of the process
//! ```

pub mod budget;
mod copy_rule;
pub mod credentials;
pub mod damaged_metadata;
pub mod data_dirs;
mod disk_kind;
pub mod endpoint;
pub mod erasure;
pub mod fast_dirs;
pub mod file_permissions;
pub mod file_system;
pub mod first_placement;
mod fstab;
pub mod generated_key;
pub mod growth;
pub mod hung_dirs;
pub mod identity;
mod index_pointer;
pub mod key_location;
pub mod layout;
pub mod master_key;
pub mod metadata_files;
pub mod metadata_keeper;
pub mod node_disks;
pub mod partial_mirror;
pub mod restore_mark;
pub mod rollback;
pub mod service_record;
pub mod start_check;
pub mod world;

pub use cairn_host::dir_probe;
