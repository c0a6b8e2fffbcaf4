//! Groups the commands in the help. clap has only one list of subcommands, so the help gets a template with the groups.

use clap::Command;

/// Headings, each with the names of its commands.
type Groups = &'static [(&'static str, &'static str)];

const OF_PROGRAM: Groups = &[
    ("Object", "ls cp sync mv rm undo cat stat find du presign"),
    ("Bucket", "mb rb versioning anonymous lifecycle"),
    ("Data protection", "snapshot backup receipt verify witness"),
    ("Server", "server storage-node gateway token doctor health"),
    ("Administration", "status admin site profile"),
    ("Disaster recovery", "restore export root-keys"),
    ("Other", "bench dev completions manual help"),
];

const OF_ADMIN: Groups = &[
    (
        "Access",
        "user key group role policy apply provider limit kms-key rotate-master-key trace",
    ),
    (
        "Bucket",
        "bucket lease cors job replication target receipts witness change-log",
    ),
    (
        "Cluster",
        "cluster space purge disk node repair lost coding storage-class clock backup",
    ),
    ("Migration", "import import-iam omission"),
    ("Other", "help"),
];

/// What clap says about the subcommand that it adds itself.
const ABOUT_HELP: &str = "Print this message or the help of the given subcommand(s)";

/// Returns the program with groups in its help and in that of `cairn admin`.
pub(crate) fn grouped(program: Command) -> Command {
    let with_admin = program.mut_subcommands(|command| match command.get_name() {
        "admin" => with_groups(command, OF_ADMIN),
        _ => command,
    });
    with_groups(with_servers(with_admin, &with_short_help), OF_PROGRAM)
}

/// Changes `cairn server` and `cairn dev server`.
pub(crate) fn with_servers(parent: Command, change: &dyn Fn(Command) -> Command) -> Command {
    parent.mut_subcommands(|command| match command.get_name() {
        "server" => change(command),
        "dev" => with_servers(command, change),
        _ => command,
    })
}

/// Leaves only the options of a first start in `-h`.
fn with_short_help(server: Command) -> Command {
    const COMMON: &str =
        "listen console tls-cert tls-key tls-self-signed buckets bootstrap from-minio advertise";
    let is_rare = |long: &str| !COMMON.split(' ').any(|common| common == long);
    server.mut_args(|option| {
        let is_hidden = option.get_long().is_some_and(is_rare);
        option.hide_short_help(is_hidden)
    })
}

fn with_groups(command: Command, groups: Groups) -> Command {
    let styles = command.get_styles();
    let (header, literal) = (*styles.get_header(), *styles.get_literal());
    let names = groups.iter().flat_map(|(_, names)| names.split(' '));
    let width = names.map(str::len).max().unwrap_or_default();
    let mut lines = vec!["{about-with-newline}\n{usage-heading} {usage}".to_owned()];
    for (heading, names) in groups {
        lines.push(format!("\n{header}{heading} commands:{header:#}"));
        for name in names.split(' ') {
            let about = command.find_subcommand(name).and_then(Command::get_about);
            let about = about.map_or_else(|| ABOUT_HELP.to_owned(), ToString::to_string);
            // The command's own help has the other sentences.
            let summary = about.split(". ").next().unwrap_or_default();
            lines.push(format!("  {literal}{name:width$}{literal:#}  {summary}"));
        }
    }
    lines.push(format!("\n{header}Options:{header:#}\n{{options}}"));
    command.help_template(lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::args::Args;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let mut program = grouped(Args::command());
        program.build();
        let admin = program.find_subcommand("admin").unwrap().clone();
        for (mut command, groups) in [(program, OF_PROGRAM), (admin, OF_ADMIN)] {
            let help = command.render_help().to_string();
            let mut listed = Vec::from_iter(groups.iter().flat_map(|(_, names)| names.split(' ')));
            let shown = command.get_subcommands().filter(|one| !one.is_hide_set());
            let mut names = Vec::from_iter(shown.map(Command::get_name));
            listed.sort_unstable();
            names.sort_unstable();
            assert_eq!(listed, names);
            for name in names {
                assert!(help.contains(&format!("\n  {name} ")), "{name}: {help}");
            }
            assert!(
                help.contains("\nOptions:\n") && help.contains("--help"),
                "{help}"
            );
        }
    }
}
