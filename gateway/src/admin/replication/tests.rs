//! Tests of replication within one gateway.
