//! Runs commands and keeps their output.

use std::io::{BufRead as _, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use crate::{console, cpu_time};

/// The result of a command.
#[derive(Default)]
pub(crate) struct Finished {
    /// Whether its exit code was 0.
    pub(crate) success: bool,
    /// Lines of standard output and standard error, in the order of their arrival.
    pub(crate) output: String,
}

impl Finished {
    fn not_started(program: &str, why: &std::io::Error) -> Self {
        let output = format!("cannot run {program}: {why}\n");
        console::say(output.trim_end());
        Self {
            success: false,
            output,
        }
    }
}

/// Runs `command` in `directory` and prints every line of its output.
pub(crate) fn run_shown(command: &mut Command, directory: &Path) -> Finished {
    run_filtered(command, directory, &|_| true).0
}

/// Runs `command` in `directory` and prints the lines that `is_shown` selects. Returns all lines, and the CPU time
/// of the command.
pub(crate) fn run_filtered(
    command: &mut Command,
    directory: &Path,
    is_shown: &(dyn Fn(&str) -> bool + Sync),
) -> (Finished, Duration) {
    let program = command.get_program().to_string_lossy().into_owned();
    command.current_dir(directory).stdin(Stdio::null());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = match command.spawn() {
        Ok(child) => child,
        Err(why) => return (Finished::not_started(&program, &why), Duration::ZERO),
    };
    let kept = Mutex::new(String::new());
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    std::thread::scope(|scope| {
        scope.spawn(|| echo(stdout, &kept, is_shown));
        scope.spawn(|| echo(stderr, &kept, is_shown));
    });
    let (success, cpu) = cpu_time::wait(child);
    let output = kept
        .into_inner()
        .unwrap_or_else(std::sync::PoisonError::into_inner);
    (Finished { success, output }, cpu)
}

fn echo(stream: Option<impl Read>, kept: &Mutex<String>, is_shown: &dyn Fn(&str) -> bool) {
    let Some(stream) = stream else { return };
    for line in BufReader::new(stream).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line).into_owned();
        if is_shown(&line) {
            console::say(&line);
        }
        let mut kept = kept
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        kept.push_str(&line);
        kept.push('\n');
    }
}

/// Runs `command` in `directory` without printing its output.
pub(crate) fn run_quiet(command: &mut Command, directory: &Path) -> Finished {
    let program = command.get_program().to_string_lossy().into_owned();
    match command.current_dir(directory).stdin(Stdio::null()).output() {
        Ok(output) => {
            let mut text = String::from_utf8_lossy(&output.stdout).into_owned();
            text.push_str(&String::from_utf8_lossy(&output.stderr));
            Finished {
                success: output.status.success(),
                output: text,
            }
        }
        Err(why) => Finished::not_started(&program, &why),
    }
}

const WORKSPACE_WRAPPER: &str = "RUSTC_WORKSPACE_WRAPPER";

/// How the variables begin in which `cargo run` describes the package of this program.
const OF_THIS_PACKAGE: [&str; 2] = ["CARGO_MANIFEST_", "CARGO_PKG_"];

/// The cargo that started this xtask, or the one on the path. It does not inherit the description of this package: build
/// scripts read it, so cargo would compile dependencies again that a call by hand has compiled.
pub(crate) fn cargo() -> Command {
    let program = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(program);
    command.env("CARGO_TERM_COLOR", "never");
    command.env_remove(WORKSPACE_WRAPPER);
    forget_this_package(&mut command);
    command
}

/// Removes the variables in which cargo has described the package of this program.
pub(crate) fn forget_this_package(command: &mut Command) {
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if OF_THIS_PACKAGE.iter().any(|start| text.starts_with(start)) {
            command.env_remove(&name);
        }
    }
}

/// Returns a cargo that lints the workspace's crates while it compiles them. This has the effect of `cargo
/// clippy -- -D warnings` without a second compilation. clippy-driver reads its arguments from `CLIPPY_ARGS`,
/// separated by `SEPARATOR`.
pub(crate) fn linting_cargo() -> Command {
    const SEPARATOR: &str = "__CLIPPY_HACKERY__";
    let mut command = cargo();
    let wrapper = Path::new(env!("CARGO_MANIFEST_DIR")).join("lint-and-compile.sh");
    command.env(WORKSPACE_WRAPPER, wrapper);
    // The examples in documentation comments link the crates that the wrapper has compiled for fixed addresses.
    command.env("RUSTDOCFLAGS", "-C relocation-model=static");
    command.env("CLIPPY_ARGS", format!("-D{SEPARATOR}warnings{SEPARATOR}"));
    command
}

/// Returns the path of `program` if a folder of `PATH` contains it.
pub(crate) fn on_path(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path)
        .map(|folder| folder.join(program))
        .find(|file| file.is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cargo_does_not_inherit_the_package_of_this_program() {
        // cargo describes the package to tests, too.
        assert!(std::env::var_os("CARGO_PKG_NAME").is_some());
        let command = cargo();
        let mut changes = command.get_envs();
        assert!(changes.any(|(name, value)| name == "CARGO_PKG_NAME" && value.is_none()));
    }
}
