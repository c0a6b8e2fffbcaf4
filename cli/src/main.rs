//! `cairn`: an S3-compatible object store.
//!
//! This crate reads the command line and prints. `cairn-node` runs the roles of a process.

mod admin;
mod advice;
mod allocator;
#[allow(rustdoc::bare_urls, reason = "the comments are the texts of `--help`")]
mod args;
mod backup;
mod bench;
mod bucket_settings;
mod client;
mod command_line;
mod console;
mod cp;
mod dev;
mod directories;
mod doctor;
mod export;
mod health;
mod help;
mod key_copy;
mod log_files;
mod log_filter;
mod log_lines;
mod manual;
mod minio;
mod notices;
mod open_files;
mod output_queue;
mod profile;
#[cfg(test)]
mod reference;
mod repeated_lines;
mod restore;
mod review;
mod runtime;
mod service_links;
mod status;
mod systemd;
mod token;
mod variables;
mod verify;
mod version;

use std::process::ExitCode;

use args::{Command, DevCommand};
use cairn_host::Fatal;
use cairn_node::settings::StorageNodeSettings;
use cairn_node::{from_minio, gateway, minio_settings, server, storage_node, witness};
use runtime::block_on;

fn main() -> ExitCode {
    let args = command_line::read();
    if let Err(error) = prepare(&args.command) {
        console::error(&error);
        return ExitCode::FAILURE;
    }
    variables::warn_of_unknown();
    if matches!(args.command, Command::Server(_)) {
        minio::warn_of_unread();
    }
    if let Command::Server(_) | Command::StorageNode(_) | Command::Gateway(_) = args.command {
        variables::report_ignored(&args.command);
    }
    open_files::raise();
    let outcome = match args.command {
        Command::Server(arguments) => run_server(*arguments),
        Command::StorageNode(arguments) => directories::check(&arguments.dirs)
            .and_then(|()| arguments.settings())
            .and_then(run_storage_node),
        Command::Gateway(arguments) => directories::check(std::slice::from_ref(&arguments.dir))
            .and_then(|()| {
                let ldap = arguments.serve.ldap.clone();
                let mut settings = arguments.settings();
                minio::add_identity(&mut settings.serve, ldap)?;
                block_on(gateway::run(settings))
            }),
        Command::Token(arguments) => block_on(token::run(arguments)),
        Command::RootKeys(arguments) => block_on(token::root_keys(arguments)),
        Command::Restore(arguments) => restore::run(&arguments),
        Command::Backup(command) => backup::run(command),
        Command::Export(arguments) => block_on(export::run(arguments)),
        Command::Status(arguments) => status::run(&arguments),
        Command::Health(arguments) => health::run(&arguments),
        Command::Doctor(arguments) => doctor::run(&arguments),
        Command::Profile(arguments) => profile::run(&arguments),
        Command::Bench(arguments) => bench::run(&arguments),
        Command::Completions(arguments) => manual::completions(arguments.shell),
        Command::Manual(arguments) => manual::pages(&arguments.dir),
        Command::Dev(DevCommand::Server(arguments)) => dev::server(*arguments),
        Command::Dev(DevCommand::Reset(arguments)) => dev::reset(&arguments),
        Command::Dev(DevCommand::Cluster(arguments)) => dev::cluster(&arguments),
        Command::Admin(arguments) => admin::run(arguments),
        Command::Snapshot(arguments) => admin::bucket_snapshots::run(arguments),
        Command::Site(arguments) => admin::sites::run(arguments),
        Command::Cp(arguments) => cp::run(&arguments),
        Command::Sync(arguments) => cp::sync(&arguments),
        Command::Mv(arguments) => cp::rename(&arguments),
        Command::Ls(arguments) => cp::list(&arguments),
        Command::Find(arguments) => cp::find(&arguments),
        Command::Du(arguments) => cp::show_sizes(&arguments),
        Command::Object(command) => cp::objects::run(&command),
        Command::Receipt(arguments) => admin::receipt::run(&arguments),
        Command::Verify(arguments) => verify::run(&arguments),
        Command::Witness(arguments) => {
            block_on(witness::run(arguments.settings(), notices::witness))
        }
    };
    if outcome.is_ok() {
        console::end_table();
    }
    notices::release();
    console::flush();
    if let Err(error) = &outcome {
        console::error(error);
    }
    if let Some(hint) = advice::hint() {
        console::notice(hint);
    }
    outcome.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn run_server(arguments: args::ServerArgs) -> Result<(), Fatal> {
    directories::check(&arguments.dirs)?;
    let ldap = arguments.serve.ldap.clone();
    let (is_from_minio, replaces_minio) = (arguments.from_minio, minio::is_replaced_by(&arguments));
    let mut settings = arguments.settings();
    let may_create_store = settings.machine.join.token.is_none();
    if may_create_store {
        variables::refuse_ignored_at_first_start(&settings.dirs)?;
    }
    minio::add_identity(&mut settings.serve, ldap)?;
    if replaces_minio {
        let volume = is_from_minio.then(|| from_minio::volume(&settings));
        if let Some(refusal) = minio_settings::adopt(&mut settings, volume.flatten().as_ref())
            && may_create_store
            && variables::have_no_store(&settings.dirs)
        {
            return Err(refusal);
        }
    }
    if is_from_minio {
        from_minio::open(&mut settings)?;
    } else {
        from_minio::without_option(&mut settings)?;
    }
    block_on(server::run(settings))
}

fn run_storage_node(settings: StorageNodeSettings) -> Result<(), Fatal> {
    if settings.join.token.is_none() {
        variables::refuse_ignored_at_first_start(&settings.dirs)?;
    }
    block_on(storage_node::run(settings))
}

/// Prepares the outputs of the process, and ties it to a parent that asks for that.
fn prepare(command: &Command) -> Result<(), Fatal> {
    console::init_output()?;
    if let Command::Server(_)
    | Command::Dev(DevCommand::Server(_))
    | Command::StorageNode(_)
    | Command::Gateway(_)
    | Command::Witness(_) = command
    {
        console::detach().map_err(|error| Fatal::new("the log", error))?;
    }
    // An export runs the code of a start on copies. Its log would tell of repairs that do not happen to the store.
    if !matches!(command, Command::Export(_)) || std::env::var_os(log_filter::VARIABLE).is_some() {
        let is_json = matches!(command, Command::Server(server) if server.json);
        console::init_logs(is_json, default_log_filter(command))?;
    }
    if cfg!(debug_assertions) && matches!(command, Command::Server(_)) {
        tracing::warn!(
            "this debug build is slow; for real use, build target/release/cairn with `cargo build --release`"
        );
    }
    match command {
        Command::Server(server) => allocator::fit_into_budget(server.memory.memory),
        Command::StorageNode(node) => allocator::fit_into_budget(node.memory.memory),
        Command::Gateway(gateway) => allocator::fit_into_budget(gateway.memory.memory),
        Command::Backup(_) | Command::Export(_) => cairn_dirs::budget::avoid_huge_pages(),
        _ => {}
    }
    dev::follow_parent()?;
    command.install_proxy()
}

/// Returns the filter of a command for which `CAIRN_LOG` is not set.
fn default_log_filter(command: &Command) -> &'static str {
    match command {
        Command::Dev(DevCommand::Server(_)) => "warn",
        _ => "info",
    }
}
