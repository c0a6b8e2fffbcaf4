//! Tests that try to break the rules of the state machine, and random histories whose rows are
//! audited.

mod accounts;
mod adoptions;
mod annotations;
mod changes;
mod chunk_index;
mod claims;
mod clock;
mod commits;
mod copies;
mod disk_removal;
mod disk_states;
mod encryption;
mod encryption_keys;
mod expired_records;
mod garbage;
mod generation;
mod history;
mod imports;
mod jobs;
mod join_tokens;
mod leases;
mod level;
mod lifecycle;
mod locks;
mod moves;
mod nodes;
mod object_access;
mod objects;
mod pins;
mod pools;
mod read_ahead;
mod recodings;
mod repairs;
mod replication;
mod secrets;
mod sessions;
mod settings;
mod sites;
mod slot_releases;
mod stamps;
mod successors;
mod uploads;
mod usage;
mod versions;

use std::collections::BTreeMap;

use cairn_model::{Incarnation, SessionId};
use cairn_store::StoreError;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    BeginSession, Claim, Content, DeleteItem, DeleteObjects, Disk, EndSession, ExtentWrite,
    Extents, InitCluster, PutObject, PutUser, Query, User,
};

use super::*;
use crate::keyspace::KeyKind;
use crate::query;
use crate::testing::garbage::settle;
use crate::testing::{
    State, audit, create_bucket, delete, end, init, put_content, put_inline, raise, user,
};
