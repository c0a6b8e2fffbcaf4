//! The command line of the measurements that take programs which are already built.

use std::path::PathBuf;

use super::existing;

/// The programs to measure, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::test) struct Built {
    pub(in crate::test) programs: Vec<PathBuf>,
    /// The program whose `bench` makes the load of all others. By default it is the last program.
    pub(super) generator: PathBuf,
    /// Beginnings of the names of the selected measurements. Without any, all are selected.
    only: Vec<String>,
    pub(super) seconds: Option<u32>,
    pub(super) objects: Option<u32>,
}

impl Built {
    pub(in crate::test) fn of(program: PathBuf) -> Self {
        Self {
            programs: vec![program.clone()],
            generator: program,
            only: Vec::new(),
            seconds: None,
            objects: None,
        }
    }

    /// Accepts the options that `usage` names.
    pub(in crate::test) fn parse(words: &[&str], usage: &str) -> Result<Self, String> {
        let (mut programs, mut only) = (Vec::new(), Vec::new());
        let (mut generator, mut seconds, mut objects) = (None, None, None);
        let positive = |option: &str, number: &str| {
            let number = number.parse::<u32>().ok().filter(|number| *number > 0);
            number.ok_or_else(|| format!("{option} is a positive number"))
        };
        let mut words = words.iter().copied();
        while let Some(word) = words.next() {
            if !word.starts_with('-') {
                programs.push(existing(word.as_ref())?);
                continue;
            }
            match (word, words.next().filter(|_| usage.contains(word))) {
                ("--generator", Some(program)) => generator = Some(existing(program.as_ref())?),
                ("--only", Some(names)) => only.extend(names.split(',').map(str::to_owned)),
                ("--seconds", Some(number)) => seconds = Some(positive(word, number)?),
                ("--objects", Some(number)) => objects = Some(positive(word, number)?),
                _ => return Err(usage.to_owned()),
            }
        }
        let last = programs.last().cloned().ok_or(usage)?;
        Ok(Self {
            programs,
            generator: generator.unwrap_or(last),
            only,
            seconds,
            objects,
        })
    }

    /// The selected ones of all measurements.
    pub(super) fn select<T: Copy>(
        &self,
        all: &[(&'static str, T)],
    ) -> Result<Vec<(&'static str, T)>, String> {
        let names: Vec<&str> = all.iter().map(|(name, _)| *name).collect();
        for start in &self.only {
            if !names.iter().any(|name| name.starts_with(start)) {
                return Err(format!(
                    "unknown name {start:?}; there are {}",
                    names.join(", ")
                ));
            }
        }
        let mut selected = all.to_vec();
        if !self.only.is_empty() {
            selected.retain(|(name, _)| self.only.iter().any(|start| name.starts_with(start)));
        }
        Ok(selected)
    }

    /// A table in Markdown with a column for each program. Each row has its title and its cells.
    pub(in crate::test) fn table(&self, rows: &[(String, Vec<String>)]) -> String {
        let line = |first: &str, rest: &[String]| format!("| {first} | {} |", rest.join(" | "));
        let titles: Vec<String> = self
            .programs
            .iter()
            .map(|program| program.display().to_string())
            .collect();
        let mut lines = vec![
            line("", &titles),
            line("---", &vec!["---".to_owned(); titles.len()]),
        ];
        lines.extend(rows.iter().map(|(title, cells)| line(title, cells)));
        lines.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<Built, String> {
        Built::parse(
            &Vec::from_iter(line.split(' ')),
            "usage: --only --generator",
        )
    }

    #[test]
    fn the_last_program_makes_the_load_and_no_option_is_ignored() {
        let built = parsed("/dev/null /dev/zero --only get").unwrap();
        assert_eq!(built.generator, built.programs[1]);
        assert_eq!(
            built.select(&[("get-1", 1), ("put", 2)]).unwrap(),
            [("get-1", 1)]
        );
        assert!(built.select(&[("put", 2)]).is_err());
        for line in [
            "--only get",
            "/dev/null --seconds 1",
            "/dev/null --only",
            "/no/program",
        ] {
            assert!(parsed(line).is_err(), "{line}");
        }
    }
}
