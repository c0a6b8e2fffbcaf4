//! The page that an import of all buckets ends with.

use cairn_api::imports::Omission;
use serde::Serialize;

use super::failures::{Difference, Differences};
use crate::admin::omissions;

/// The number of differences that are shown, and of those that each bucket shows.
const SHOWN: (usize, usize) = (30, 5);
/// The number of buckets without differences that are shown.
const EQUAL_SHOWN: usize = 20;
const AFTER_IMPORT: &str = "stop writing to the other store, repeat this command with --delete, then point the applications at Cairn";
/// It does not advise `--delete`, because the operator may have deleted objects in the source to make room for their move.
const AFTER_COMPARISON: &str = "point the applications at Cairn, once no omission is open and nothing writes to the other store";
/// What remains after `cairn server --from-minio`, which has imported the users.
const AFTER_TAKEOVER: &str = "when all jobs minio-BUCKET are done, no omission is open and `cairn admin cluster` has no warning: remove .minio.sys and the folders of the buckets from the volume, but keep .cairn";
const UNKNOWN_ORIGIN: &str = "these settings apply, and were either made in Cairn, or imported by release 0.3.0 and removed in the source since";

/// What became of a bucket.
#[derive(Debug, Default, Serialize)]
pub(super) struct Outcome {
    /// The name in the other store.
    pub(super) from: String,
    pub(super) to: String,
    pub(super) copied: u64,
    pub(super) copied_bytes: u64,
    /// The objects that the import has replaced and deleted, if the server counts them.
    pub(super) replaced: Option<u64>,
    pub(super) deleted: Option<u64>,
    /// What the import has left out.
    pub(super) refused: Differences,
    pub(super) is_compared: bool,
    /// The name of the job that has compared the bucket.
    pub(super) comparison: String,
    /// The versions that are the same in both stores.
    pub(super) same: u64,
    pub(super) same_bytes: u64,
    pub(super) only_here: u64,
    /// The number of all differences.
    pub(super) different: u64,
    pub(super) differences: Differences,
    /// Why the bucket could not be copied or compared.
    pub(super) problems: Vec<String>,
}

impl Outcome {
    fn faults(&self) -> u64 {
        self.different.saturating_add(self.problems.len() as u64)
    }

    fn line(&self) -> String {
        let name = if self.from == self.to {
            self.from.clone()
        } else {
            format!("{} as {}", self.from, self.to)
        };
        format!(
            "{name}\t{} versions are the same\t{} differ\t{} only in Cairn",
            self.same,
            self.faults(),
            self.only_here
        )
    }
}

/// The whole result.
#[derive(Debug, Serialize)]
pub(super) struct Page<'a> {
    pub(super) from: &'a str,
    /// Whether the buckets were copied before they were compared.
    pub(super) has_copied: bool,
    #[serde(rename = "buckets")]
    pub(super) outcomes: Vec<Outcome>,
    /// The buckets that the other store does not have.
    pub(super) only_here: Vec<String>,
    /// The imported buckets that the other store has deleted.
    pub(super) withdrawn: &'a [String],
    pub(super) omissions: Vec<Omission>,
}

impl Page<'_> {
    /// Says what the imports have done to objects that were here before.
    pub(super) fn displaced(&self) -> Option<String> {
        let counts = self
            .outcomes
            .iter()
            .filter_map(|one| one.replaced.zip(one.deleted));
        let (replaced, deleted) = counts.reduce(|sum, one| (sum.0 + one.0, sum.1 + one.1))?;
        Some(format!("{replaced} objects replaced, {deleted} deleted"))
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let sum = |number: fn(&Outcome) -> u64| {
            let numbers = self.outcomes.iter().map(number);
            numbers.fold(0, u64::saturating_add)
        };
        let compared = self.outcomes.iter().filter(|one| one.is_compared).count();
        let mut lines = vec![String::new(), format!("{} and Cairn", self.from)];
        if self.has_copied {
            lines.push(format!(
                "copied now\t{} versions, {} bytes",
                sum(|one| one.copied),
                sum(|one| one.copied_bytes)
            ));
        }
        lines.push(format!(
            "compared\t{compared} of {} buckets",
            self.outcomes.len()
        ));
        lines.push(format!(
            "the same\t{} versions, {} bytes, all of them read from both stores and compared",
            sum(|one| one.same),
            sum(|one| one.same_bytes)
        ));
        if !self.only_here.is_empty() {
            let (count, some) = (self.only_here.len(), first(&self.only_here));
            lines.push(format!("only in Cairn\t{count} buckets: {some}"));
        }
        for outcome in &self.outcomes {
            let settings = outcome.differences.own_settings.join(", ");
            if !settings.is_empty() {
                lines.push(format!(
                    "settings only in Cairn\t{}: {settings}",
                    outcome.to
                ));
            }
        }
        if self
            .outcomes
            .iter()
            .any(|outcome| !outcome.differences.own_settings.is_empty())
        {
            lines.push(format!("check them\t{UNKNOWN_ORIGIN}"));
        }
        lines.extend(self.buckets());
        lines.extend(self.differences());
        lines.extend(self.left_behind());
        lines
    }

    /// The buckets, those with differences first.
    fn buckets(&self) -> Vec<String> {
        let mut lines = vec![String::new(), "BUCKETS".to_owned()];
        let (equal, different): (Vec<&Outcome>, Vec<&Outcome>) =
            self.outcomes.iter().partition(|one| one.faults() == 0);
        lines.extend(different.iter().map(|one| one.line()));
        lines.extend(equal.iter().take(EQUAL_SHOWN).map(|one| one.line()));
        if equal.len() > EQUAL_SHOWN {
            let more = equal.len() - EQUAL_SHOWN;
            lines.push(format!("and {more} more without differences"));
        }
        lines
    }

    fn differences(&self) -> Vec<String> {
        let (mut lines, (mut left, most)) = (Vec::new(), SHOWN);
        for outcome in &self.outcomes {
            let bucket = &outcome.from;
            let objects = &outcome.differences.objects;
            let shown = objects.len().min(most).min(left);
            left -= shown;
            lines.extend(objects.iter().take(shown).map(|one| line(bucket, one)));
            let settings = outcome.differences.settings.len();
            let all = usize::try_from(outcome.different).unwrap_or(usize::MAX);
            let more = all.saturating_sub(settings).saturating_sub(shown);
            if more > 0 {
                lines.push(format!(
                    "{bucket}\tand {more} more: cairn admin job show {} --failures",
                    outcome.comparison
                ));
            }
        }
        if lines.is_empty() {
            return lines;
        }
        lines.splice(0..0, [String::new(), "DIFFERENCES".to_owned()]);
        lines
    }

    fn left_behind(&self) -> Vec<String> {
        let mut lines = omissions::lines(&self.omissions);
        if !lines.is_empty() {
            lines.splice(0..0, [String::new(), "LEFT BEHIND".to_owned()]);
        }
        let next = if self.from == cairn_gateway::MINIO_VOLUME {
            AFTER_TAKEOVER
        } else if self.has_copied {
            AFTER_IMPORT
        } else {
            AFTER_COMPARISON
        };
        lines.extend([String::new(), format!("next\t{next}")]);
        lines
    }
}

fn line(bucket: &str, difference: &Difference) -> String {
    let Difference {
        key,
        version,
        message,
    } = difference;
    let version = if version.is_empty() {
        String::new()
    } else {
        format!(" (version {version})")
    };
    let message = crate::console::printable(message);
    format!("{bucket}\t{key}{version}\t{message}")
}

/// Returns the first names of a list.
fn first(names: &[String]) -> String {
    let shown = names.iter().take(EQUAL_SHOWN);
    let shown: Vec<&str> = shown.map(String::as_str).collect();
    let more = if names.len() > EQUAL_SHOWN {
        ", …"
    } else {
        ""
    };
    format!("{}{more}", shown.join(", "))
}

#[cfg(test)]
mod tests {
    use cairn_api::imports::OmissionKind;

    use super::*;

    fn difference(key: &str) -> Difference {
        Difference {
            key: key.to_owned(),
            version: String::new(),
            message: "It is not here.".to_owned(),
        }
    }

    fn page(outcomes: Vec<Outcome>) -> Page<'static> {
        Page {
            from: "http://old",
            has_copied: true,
            outcomes,
            only_here: vec!["new".to_owned()],
            withdrawn: &[],
            omissions: Vec::new(),
        }
    }

    #[test]
    fn the_page_names_what_differs_and_what_is_left_to_do() {
        let photos = Outcome {
            from: "photos".to_owned(),
            to: "photos".to_owned(),
            is_compared: true,
            comparison: "compare-1".to_owned(),
            same: 90,
            different: 12,
            differences: Differences {
                objects: (0..11).map(|key| difference(&key.to_string())).collect(),
                settings: vec![difference("?notification")],
                own_settings: Vec::new(),
            },
            ..Outcome::default()
        };
        let upper = Outcome {
            from: "Upper".to_owned(),
            to: "Upper".to_owned(),
            problems: vec!["InvalidBucketName: no".to_owned()],
            ..Outcome::default()
        };
        let mut page = page(vec![photos, upper]);
        page.omissions.push(Omission::new(
            OmissionKind::Bucket,
            "Up\nper",
            "No",
            "Rename it.",
        ));
        let text = page.lines().join("\n");
        for expected in [
            "compared\t1 of 2 buckets",
            "the same\t90 versions",
            "only in Cairn\t1 buckets: new",
            "photos\t4\tIt is not here.\nphotos\tand 6 more: cairn admin job show compare-1 --failures",
            "Upper\t0 versions are the same\t1 differ",
            "LEFT BEHIND\n-\topen\tbucket\tUp\\nper\tNo. Rename it.",
        ] {
            assert!(text.contains(expected), "{expected}\n{text}");
        }
        page.has_copied = false;
        assert!(!page.lines().join("\n").contains("--delete"));
    }

    #[test]
    fn a_thousand_buckets_fit_on_a_page() {
        let equal = |number: usize| Outcome {
            from: number.to_string(),
            to: number.to_string(),
            is_compared: true,
            ..Outcome::default()
        };
        let page = page((0..1_000).map(equal).collect());
        assert!(page.lines().len() < 50, "{}", page.lines().len());
        assert!(!page.lines().contains(&"DIFFERENCES".to_owned()));
    }
}
