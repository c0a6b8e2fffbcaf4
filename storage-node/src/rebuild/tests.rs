//! Tests of rebuilds on simulated disks, each of which has a node of its own.

mod crash;
mod faulty_sources;
mod orders;
mod quic;
mod real;
mod release;
mod rig;
mod share;
mod swap;
