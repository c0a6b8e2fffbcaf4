//! Decides which of all tests a run has, and which of them are left to the long run.

use std::collections::{BTreeMap, BTreeSet};

use super::Length;
use super::parts::{self, Part};
use super::runner::Job;
use super::selection::Selection;

/// What a run is asked for.
pub(super) struct Plan<'p> {
    /// `None` for the short run.
    pub(super) part: Option<&'p Part>,
    pub(super) selection: &'p Selection,
}

/// The jobs of the built programs and of the suites, sorted by a [`Plan`].
#[derive(Default)]
pub(super) struct Chosen {
    pub(super) jobs: Vec<Job>,
    /// The numbers of long tests that the short run skips, by their part.
    pub(super) skipped: BTreeMap<&'static str, u64>,
    /// What is wrong with the table of parts.
    pub(super) mistakes: Vec<String>,
}

impl Plan<'_> {
    pub(super) fn is_complete_short_run(&self) -> bool {
        self.part.is_none() && *self.selection == Selection::All
    }

    /// The arguments with which cargo selects the targets.
    pub(super) fn targets(&self) -> BTreeSet<String> {
        match (self.part, self.selection) {
            (Some(part), Selection::All) => Selection::matching(part.patterns()).targets(),
            (None, Selection::All) | (_, Selection::Matching(_)) => self.selection.targets(),
        }
    }

    pub(super) fn choose(&self, jobs: Vec<Job>) -> Chosen {
        let mut chosen = Chosen::default();
        // Only the complete short run builds every program.
        if self.is_complete_short_run() {
            let unused = parts::unused_patterns(jobs.iter().map(|job| &job.id));
            let mistakes = unused.iter().map(|text| format!("no test matches {text}"));
            chosen.mistakes.extend(mistakes);
        }
        for job in jobs
            .into_iter()
            .filter(|job| self.selection.includes(&job.id))
        {
            if job.length == Length::Long {
                match parts::of_long_test(&job.id) {
                    None => chosen
                        .mistakes
                        .push(format!("{} belongs to no part", job.id)),
                    Some(owner) if self.part.is_none() => {
                        *chosen.skipped.entry(owner.name).or_default() += 1
                    }
                    Some(_) => {}
                }
            }
            let is_run = match self.part {
                None => match job.length {
                    // The complete run has these tests in its job of `cargo test`.
                    Length::Basic => !self.is_complete_short_run(),
                    Length::Short => true,
                    Length::Long => false,
                },
                Some(part) => part.runs(&job.id, job.length),
            };
            if is_run {
                chosen.jobs.push(job);
            }
        }
        chosen
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test::TestId;

    fn chosen(part: Option<&Part>, pattern: &str) -> Chosen {
        let job = |program, name, length| Job::skipped(TestId::new(program, name), length, "");
        let jobs = vec![
            job("cairn-tests/process", "growth::short", Length::Short),
            job("cairn-tests/process", "growth::long", Length::Long),
            job("cairn-wire/lib", "homeless", Length::Long),
        ];
        let selection = &Selection::matching([pattern]);
        Plan { part, selection }.choose(jobs)
    }

    fn names(chosen: &Chosen) -> Vec<&str> {
        chosen.jobs.iter().map(|job| job.id.name.as_str()).collect()
    }

    #[test]
    fn the_short_run_skips_what_a_part_runs() {
        let short = chosen(None, "growth::");
        assert_eq!(names(&short), ["growth::short"]);
        assert_eq!(short.skipped, [("growth", 1)].into());
        assert!(short.mistakes.is_empty());
        let long = chosen(parts::named(&["growth"]).unwrap().pop(), "");
        assert_eq!(names(&long), ["growth::long"]);
        assert!(long.skipped.is_empty());
        assert_eq!(
            names(&chosen(Some(&parts::EVERY_TEST), "growth::")).len(),
            2
        );
    }

    #[test]
    fn a_test_of_cargo_test_is_a_job_only_if_it_is_selected() {
        for (selection, expected) in [(&Selection::All, 0), (&Selection::matching(["wire"]), 1)] {
            let job = Job::skipped(TestId::new("cairn-wire/lib", "a"), Length::Basic, "");
            let plan = Plan {
                part: None,
                selection,
            };
            assert_eq!(plan.choose(vec![job]).jobs.len(), expected);
        }
    }

    #[test]
    fn a_long_test_without_a_part_is_a_mistake() {
        let mistakes = chosen(None, "").mistakes;
        assert_eq!(mistakes, ["cairn-wire/lib::homeless belongs to no part"]);
    }
}
