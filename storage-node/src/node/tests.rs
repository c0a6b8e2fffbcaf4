//! Tests of a complete node on simulated disks, driven step by step.

mod access;
mod compaction;
mod crash;
mod damage;
mod erasure;
mod faults;
mod groups;
mod hangs;
mod index_mirror;
mod lost_files;
mod older_files;
mod preallocation;
mod reads;
mod real;
mod recovery;
mod release;
mod reopen;
mod rig;
mod room;
mod runs;
mod scrub;
mod service;
mod usable;
