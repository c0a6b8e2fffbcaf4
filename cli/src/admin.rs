//! `cairn admin`: a client of the JSON API under `/v1`. It signs its requests with the root credentials.

mod accounts;
mod apply;
mod backup;
pub(crate) mod bucket_snapshots;
mod buckets;
mod change_log;
pub(crate) mod cluster;
mod codings;
mod compression;
mod cors;
mod erasure;
mod import;
mod import_all;
mod import_iam;
pub(crate) mod jobs;
mod kms_keys;
mod leases;
mod limits;
mod lost;
mod master_key;
mod omissions;
mod part_ids;
mod providers;
mod purge;
pub(crate) mod receipt;
mod receipts;
pub(crate) mod repair;
mod replication;
pub(crate) mod sites;
mod space;
mod stopping;
mod storage_classes;
mod targets;
mod trace;
mod usage;
mod user_permissions;
mod users;

use cairn_api::cluster::Clock;
use cairn_api::route::{NoContent, Route};
use cairn_api::routes;

use crate::args::{AdminArgs, AdminCommand, ClockCommand, NodeCommand, Waiting};
use crate::client::Client;
use crate::{Fatal, console};

/// Runs one command.
pub(crate) fn run(args: AdminArgs) -> Result<(), Fatal> {
    args.format.select();
    let client = Client::new(&args.store)?;
    match args.command {
        AdminCommand::User(command) => users::run(&client, command),
        AdminCommand::Key(command) => accounts::key(&client, &command),
        AdminCommand::KmsKey(command) => kms_keys::run(&client, &command),
        AdminCommand::RotateMasterKey { prepare: true, .. } => master_key::prepare(&client),
        AdminCommand::RotateMasterKey { key_copy, .. } => {
            master_key::rotate(&client, &args.store, key_copy)
        }
        AdminCommand::Group(command) => accounts::group(&client, &command),
        AdminCommand::Role(command) => accounts::role(&client, &command),
        AdminCommand::Policy(command) => accounts::policy(&client, &command),
        AdminCommand::Apply { file } => apply::run(&client, &file),
        AdminCommand::Provider(command) => providers::run(&client, command),
        AdminCommand::Lease(command) => leases::run(&client, command),
        AdminCommand::Limit(command) => limits::run(&client, command),
        AdminCommand::Bucket(command) => buckets::run(&client, command),
        AdminCommand::Job(command) => jobs::run(&client, command),
        AdminCommand::Import(args) => import::run(&client, &args),
        AdminCommand::ImportIam(args) => import_iam::run(&client, &args),
        AdminCommand::Omission(command) => omissions::run(&client, command),
        AdminCommand::Target(command) => targets::run(&client, &command),
        AdminCommand::Replication(args) => replication::run(&client, args.command),
        AdminCommand::Receipts(command) => receipts::run(&client, command),
        AdminCommand::Witness(command) => receipts::witness(&client, &command),
        AdminCommand::Coding(command) => codings::run(&client, &command),
        AdminCommand::StorageClass(command) => storage_classes::run(&client, command),
        AdminCommand::Cors(command) => cors::run(&client, command),
        AdminCommand::ChangeLog(command) => change_log::run(&client, &command),
        AdminCommand::Backup {
            file,
            incremental: false,
        } => backup::run(&client, &file),
        AdminCommand::Backup {
            file,
            incremental: true,
        } => backup::update(&client, &file),
        AdminCommand::Cluster => cluster::show(&client),
        AdminCommand::Space { sizes } => space::show(&client, sizes),
        AdminCommand::Purge => purge::run(&client),
        AdminCommand::Repair(args) => repair::run(&client, &args),
        AdminCommand::Trace(args) => trace::run(&client, &args),
        AdminCommand::Lost(args) => lost::run(&client, &args),
        AdminCommand::Disk(command) => cluster::disk(&client, &command),
        AdminCommand::Node(NodeCommand::Maintenance(args)) => repair::maintenance(&client, &args),
        AdminCommand::Node(NodeCommand::OkToStop { id, waiting }) => {
            let id = id.map(|id| part_ids::node(&client, &id)).transpose()?;
            stopping::check(&client, id.as_deref(), waiting.waits(Waiting::NoWait))
        }
        AdminCommand::Node(NodeCommand::Lost { id, force, waiting }) => {
            cluster::lose_node(&client, &part_ids::node(&client, &id)?, force, waiting)
        }
        AdminCommand::Node(NodeCommand::Remove { id }) => {
            cluster::remove_node(&client, &part_ids::node(&client, &id)?)
        }
        AdminCommand::Clock(ClockCommand::Show) => clock(&client, routes::Clock),
        AdminCommand::Clock(ClockCommand::Accept) => clock(&client, routes::AcceptClock),
    }
}

fn clock(
    client: &Client,
    route: impl Route<Request = NoContent, Response = Clock>,
) -> Result<(), Fatal> {
    let clock = client.request(route)?;
    console::report(&clock, |clock| {
        console::columns(&["time", "time-based deletion"]);
        let state = if clock.suspended {
            "suspended"
        } else {
            console::either("running", "runs")
        };
        console::line(format_args!("{}\t{state}", clock.time));
        clock.notice.iter().for_each(console::line);
    });
    Ok(())
}
