//! Rules for every `Cargo.toml` and for the cargo settings.

use super::violation::Violation;
use crate::repository::SourceFile;

const RULE: &str = "manifests";

/// The manifests of packages that are not named after their folders. Users know these names from the command line, from
/// the paths of libraries and from filters in `CAIRN_LOG`.
const OWN_NAMES: [(&str, &str); 3] = [
    ("cli/Cargo.toml", "cairn"),
    ("gateway/features/sites/Cargo.toml", "cairn-exchange"),
    ("shared/merge/Cargo.toml", "cairn-sites"),
];

/// Checks one file. Files that are neither a package manifest nor cargo settings have no rules.
pub(crate) fn violations(file: &SourceFile) -> Vec<Violation> {
    if file.path == "Cargo.toml" {
        dev_profile(file)
    } else if file.path.ends_with("Cargo.toml") {
        package(file)
    } else if file.path.starts_with(".cargo/") {
        settings(file)
    } else {
        Vec::new()
    }
}

fn breach(file: &SourceFile, line: usize, found: &str, mend: &str) -> Violation {
    Violation {
        path: file.path.clone(),
        line,
        rule: RULE,
        found: found.to_owned(),
        mend: mend.to_owned(),
    }
}

/// Cargo applies these settings differently to programs and to tests, and so would compile their dependencies twice.
fn dev_profile(file: &SourceFile) -> Vec<Violation> {
    ["lto", "panic"]
        .into_iter()
        .filter(|key| value_after(&file.text, "[profile.dev]", key).is_some())
        .map(|key| {
            let found = format!("the dev profile sets `{key}`");
            breach(
                file,
                0,
                &found,
                "remove it, so that `cargo run` and `cargo test` share one build",
            )
        })
        .collect()
}

fn package(file: &SourceFile) -> Vec<Violation> {
    let Some(name) = value_after(&file.text, "[package]", "name") else {
        return Vec::new();
    };
    let mut found = Vec::new();
    if value_after(&file.text, "[lints]", "workspace").as_deref() != Some("true") {
        found.push(breach(
            file,
            0,
            "the workspace lints are not enabled",
            "add [lints] workspace = true",
        ));
    }
    for table in file.text.split("\n[") {
        let has = |setting: &str| table.lines().any(|line| line == setting);
        if table.starts_with("[test]]") && has("test = false") && !has("bench = true") {
            found.push(breach(
                file,
                0,
                "no command builds a test with `test = false`",
                "add `bench = true`",
            ));
        }
    }
    let folder = file
        .path
        .trim_end_matches("/Cargo.toml")
        .rsplit('/')
        .next()
        .unwrap_or("");
    let expected = match OWN_NAMES.iter().find(|(path, _)| *path == file.path) {
        Some((_, name)) => (*name).to_owned(),
        None => format!("cairn-{folder}"),
    };
    if name != expected {
        let what = format!("the package in folder {folder} is called {name}");
        found.push(breach(file, 0, &what, &format!("rename it to {expected}")));
    }
    found
}

/// Returns the value of `key` in the table `table`, without quotes.
fn value_after(text: &str, table: &str, key: &str) -> Option<String> {
    let inside = text.lines().skip_while(|line| line.trim() != table).skip(1);
    let inside = inside.take_while(|line| !line.trim_start().starts_with('['));
    let mut pairs = inside.filter_map(|line| line.split_once('='));
    let (_, value) = pairs.find(|(name, _)| name.trim() == key)?;
    Some(value.trim().trim_matches('"').to_owned())
}

fn settings(file: &SourceFile) -> Vec<Violation> {
    let mut found = Vec::new();
    for (index, line) in file.text.lines().enumerate() {
        for word in ["target-cpu", "target-dir"] {
            if line
                .split('#')
                .next()
                .is_some_and(|code| code.contains(word))
            {
                let what = format!("{word} is set");
                found.push(breach(
                    file,
                    index + 1,
                    &what,
                    "remove it; the program selects CPU-specific code at run time",
                ));
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = "[package]\nname = \"cairn-wire\"\n\n[lints]\nworkspace = true\n";

    fn found(path: &str, text: &str) -> usize {
        violations(&SourceFile::new(path, text)).len()
    }

    #[test]
    fn takes_a_good_package() {
        assert_eq!(found("shared/wire/Cargo.toml", GOOD), 0);
        assert_eq!(found("Cargo.toml", "[workspace]\nmembers = []\n"), 0);
        assert_eq!(
            found("cli/Cargo.toml", &GOOD.replace("cairn-wire", "cairn")),
            0
        );
    }

    #[test]
    fn refuses_missing_lints_and_a_name_unlike_its_folder() {
        assert_eq!(
            found("shared/wire/Cargo.toml", &GOOD.replace("true", "false")),
            1
        );
        assert_eq!(found("shared/wires/Cargo.toml", GOOD), 1);
    }

    #[test]
    fn refuses_a_test_that_nothing_runs() {
        let left_out = format!("{GOOD}\n[[test]]\nname = \"slow\"\ntest = false\n");
        assert_eq!(found("shared/wire/Cargo.toml", &left_out), 1);
        assert_eq!(
            found("shared/wire/Cargo.toml", &(left_out + "bench = true\n")),
            0
        );
    }

    #[test]
    fn refuses_a_fixed_cpu_or_target_folder() {
        let text = "[build]\nrustflags = [\"-C\", \"target-cpu=native\"]\ntarget-dir = \"x\"\n";
        assert_eq!(found(".cargo/config.toml", text), 2);
        assert_eq!(found(".cargo/config.toml", "# no target-cpu here\n"), 0);
    }

    #[test]
    fn refuses_a_dev_profile_that_compiles_twice() {
        assert_eq!(
            found(
                "Cargo.toml",
                "[profile.dev]\nlto = \"off\"\npanic = \"abort\"\n"
            ),
            2
        );
        assert_eq!(
            found(
                "Cargo.toml",
                "[profile.dev]\n\n[profile.dist]\nlto = \"fat\"\n"
            ),
            0
        );
    }
}
