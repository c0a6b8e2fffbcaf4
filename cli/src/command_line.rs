//! Reads the command line together with the environment variables that stand for options.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};

use cairn_host::text;
use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command, CommandFactory as _, FromArgMatches as _};

use crate::args::{Args, InheritedOptions};
use crate::help;
use crate::minio::{self, Invocation};

/// Returns the arguments of this process, or ends it with the reason.
pub(crate) fn read() -> Args {
    parse().unwrap_or_else(|error| error.exit())
}

fn parse() -> Result<Args, clap::Error> {
    let refusal = |why| clap::Error::raw(ErrorKind::InvalidValue, format!("{why}\n"));
    let invocation = Invocation::new(std::env::args_os().collect()).map_err(refusal)?;
    let command = minio::with_variables(help::grouped(Args::command())).map_err(refusal)?;
    let mut command = without_empty_variables(command);
    if !advertises(&invocation.words) {
        command = command.mut_subcommands(without_empty_tokens);
    }
    let matches = command.try_get_matches_from_mut(&invocation.words);
    let matches = matches.map_err(|error| name_variables(error, &command))?;
    InheritedOptions::remember(&matches);
    let mut args = Args::from_arg_matches(&matches).map_err(|error| error.format(&mut command))?;
    invocation.complete(&mut args).map_err(refusal)?;
    Ok(args)
}

/// Makes empty variables count as not set. Those that need a value stay, so that a command that uses one refuses it.
fn without_empty_variables(command: Command) -> Command {
    let unset = |option: Arg| {
        let name = option.get_env().and_then(OsStr::to_str);
        let is_empty = name.is_some_and(|name| {
            !text::needs_value(name)
                && std::env::var(name).is_ok_and(|value| text::is_blank(&value))
        });
        if is_empty { option.env(None) } else { option }
    };
    command
        .mut_args(unset)
        .mut_subcommands(without_empty_variables)
}

fn advertises(words: &[OsString]) -> bool {
    words
        .iter()
        .any(|word| word.to_string_lossy().starts_with("--advertise"))
        || matches!(text::variable("CAIRN_ADVERTISE"), Ok(Some(_)))
}

/// Lets a server without `--advertise` ignore an empty token. With that option it would found a second cluster.
fn without_empty_tokens(command: Command) -> Command {
    if command.get_name() != "server" {
        return command;
    }
    command.mut_args(|option| {
        let name = option.get_env().and_then(OsStr::to_str).unwrap_or_default();
        let is_empty = name.starts_with("CAIRN_JOIN_TOKEN")
            && std::env::var(name).is_ok_and(|value| text::is_blank(&value));
        if is_empty { option.env(None) } else { option }
    })
}

/// Adds to an error about options that need or exclude each other which of them a variable has set.
fn name_variables(mut error: clap::Error, command: &Command) -> clap::Error {
    if !matches!(
        error.kind(),
        ErrorKind::MissingRequiredArgument | ErrorKind::ArgumentConflict
    ) {
        return error;
    }
    let message = error.to_string();
    let words: BTreeSet<&str> = message.split([' ', '\'', '\n']).collect();
    let tip = |option: &Arg| {
        let long = format!("--{}", option.get_long()?);
        let name = option.get_env()?;
        let is_involved = words.contains(long.as_str()) && std::env::var_os(name).is_some();
        is_involved.then(|| format!("{} is set, and stands for {long}", name.display()))
    };
    let used = command
        .get_subcommands()
        .filter(|one| words.contains(one.get_name()));
    let tips = used.flat_map(Command::get_arguments).filter_map(tip);
    let tips: Vec<StyledStr> = tips.map(StyledStr::from).collect();
    if !tips.is_empty() {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
    }
    error
}
