//! Generates `docs/reference/commands.md` from the definition of the command line.

use clap::{Arg, Command};

use super::markdown::{code_list, sentence, table};
use super::{full_name, with_subcommands};

const INTRODUCTION: &str = "\
# Commands

This page lists every command and option of `cairn`. The same text is available from `cairn COMMAND --help`, and the
packages install it as man pages. An option takes precedence over its [environment variable](environment.md).
";

pub(super) fn page(program: &Command) -> String {
    let mut page = format!("{INTRODUCTION}{}", subcommand_table(program));
    for command in program.get_subcommands().filter(is_listed) {
        page += &section("##", command, |_| true);
        for subcommand in with_subcommands(command).into_iter().skip(1) {
            page += &section("###", subcommand, |option| !option.is_global_set());
        }
    }
    page
}

fn is_listed(command: &&Command) -> bool {
    command.get_name() != "help" && !command.is_hide_set()
}

fn about(command: &Command) -> String {
    let about = command.get_long_about().or(command.get_about());
    let about = about.unwrap_or_else(|| panic!("{} has no help text", full_name(command)));
    sentence(&about.to_string())
}

fn subcommand_table(command: &Command) -> String {
    let row = |subcommand: &Command| {
        let anchor = full_name(subcommand).replace(' ', "-");
        let link = format!("[`{}`](#{anchor})", subcommand.get_name());
        let about = about(subcommand);
        let summary = about.split_inclusive(". ").next().unwrap_or_default();
        [link, summary.trim_end().to_owned()]
    };
    let rows = command.get_subcommands().filter(is_listed).map(row);
    table(["Command", "Description"], rows)
}

fn section(heading: &str, command: &Command, is_shown: fn(&Arg) -> bool) -> String {
    let name = full_name(command);
    let usage = command.clone().render_usage().to_string();
    let usage = usage.trim_start_matches("Usage: ");
    let mut text = format!(
        "\n{heading} {name}\n\n{}\n\n```text\n{usage}\n```\n",
        about(command)
    );
    text += &subcommand_table(command);
    let mut arguments: Vec<&Arg> = command.get_arguments().collect();
    arguments.retain(|one| is_shown(one) && !one.is_hide_set() && one.get_id() != "help");
    arguments.sort_by_key(|one| !one.is_positional());
    if command.has_subcommands() && arguments.iter().any(|one| one.is_global_set()) {
        text += "\nEvery subcommand accepts these options:\n";
    }
    let rows = arguments.iter().map(|one| [syntax(one), description(one)]);
    text + &table(["Argument or option", "Description"], rows)
}

fn syntax(argument: &Arg) -> String {
    let short = argument.get_short().map(|letter| format!("-{letter}"));
    code_list(short.into_iter().chain([argument.to_string()]))
}

/// The help text of an argument as a sentence.
pub(super) fn help(argument: &Arg) -> String {
    let help = argument.get_long_help().or(argument.get_help());
    let help = help.unwrap_or_else(|| panic!("{argument} has no help text"));
    sentence(&help.to_string())
}

/// The default of an argument, if it is worth showing.
pub(super) fn default_value(argument: &Arg) -> Option<&str> {
    if !argument.get_action().takes_values() || argument.is_hide_default_value_set() {
        return None;
    }
    let value = argument.get_default_values().first()?.to_str()?;
    (!value.is_empty()).then_some(value)
}

fn description(argument: &Arg) -> String {
    let mut sentences = vec![help(argument)];
    let values = argument.get_possible_values();
    if !values.is_empty() && !argument.is_hide_possible_values_set() {
        let values = values.iter().map(|value| match value.get_help() {
            Some(help) => format!("`{}` ({help})", value.get_name()),
            None => format!("`{}`", value.get_name()),
        });
        sentences.push(format!("Values: {}.", Vec::from_iter(values).join(", ")));
    }
    if let Some(value) = default_value(argument) {
        sentences.push(format!("Default: `{value}`."));
    }
    if let Some(variable) = argument.get_env() {
        sentences.push(format!("Environment: `{}`.", variable.display()));
    }
    if let Some(aliases) = argument.get_all_aliases() {
        let aliases = aliases.iter().map(|alias| format!("--{alias}"));
        sentences.push(format!("Alias: {}.", code_list(aliases)));
    }
    sentences.join(" ")
}
