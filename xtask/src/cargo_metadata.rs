//! Reads the output of `cargo metadata --no-deps`.

use std::path::PathBuf;

use serde_json::Value;

use crate::repository::Repository;
use crate::subprocess::{cargo, run_quiet};

/// Returns the metadata of the workspace. An error contains the output of cargo.
pub(crate) fn read(repository: &Repository) -> Result<Value, String> {
    let mut command = cargo();
    command.args([
        "metadata",
        "--format-version",
        "1",
        "--no-deps",
        "--locked",
        "--quiet",
    ]);
    parse(&run_quiet(&mut command, repository.root()).output)
}

/// Returns the folder for compiled programs.
pub(crate) fn target_folder(metadata: &Value) -> Result<PathBuf, String> {
    let folder = metadata.get("target_directory").and_then(Value::as_str);
    let folder = folder.ok_or("the output of cargo metadata has no target folder")?;
    Ok(folder.into())
}

/// Finds the JSON line in the output. Cargo may print warnings and lock messages on other lines.
fn parse(output: &str) -> Result<Value, String> {
    let json = output.lines().find(|line| line.starts_with('{'));
    let json = json.ok_or_else(|| format!("cargo metadata failed: {output:.500}"))?;
    serde_json::from_str(json).map_err(|why| format!("cargo metadata: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_json_between_other_lines() {
        let value = parse("Blocking waiting for file lock\n{\"packages\":[]}\n").unwrap();
        assert!(value.get("packages").is_some());
    }

    #[test]
    fn repeats_what_cargo_said_instead() {
        assert!(
            parse("error: no such manifest")
                .unwrap_err()
                .contains("no such manifest")
        );
        assert!(parse("{ not json").is_err());
    }
}
