//! The rules of replication, with a source on `cairn_fakes` and a destination in memory that can misbehave.

mod copies;
mod deletions;
mod destination;
mod fixture;
mod late;
mod markers;
mod rules;
mod shared;
mod verify;
