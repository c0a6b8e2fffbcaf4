//! A complete gateway that uses the fakes of `cairn_fakes`, for unit tests.

pub(crate) mod client;
pub(crate) mod ldap;
pub(crate) mod listener;
pub(crate) mod old_bucket;
pub(crate) mod provider;
pub(crate) mod site;

pub(crate) use cairn_fakes::{
    Call, DiskFault, FakeDisks, FakeMetadata, Fault, HandClock, Log, keyspace, pattern,
};

pub(crate) use client::Signer;
pub(crate) use listener::{Reply, listen};
pub(crate) use old_bucket::OldBucket;
pub(crate) use provider::Provider;
pub(crate) use site::{Got, Site, settings};
