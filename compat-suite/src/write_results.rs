//! `cairn-compat-suite results`: checks that the stored results and the pages made from them are current.
//!
//! ```text
//! new results ──► compared with results/<subject>.tsv
//! results/*.tsv, results/public-suite/, reasons.toml ──► docs/reference/s3-compatibility.md, README's table
//! --accept: stores the new results and writes the pages
//! ```

use std::path::{Path, PathBuf};

use cairn_compat_suite::clients::{Row, drift, peer, rows};
use cairn_compat_suite::report::{Clients, List, Reasons, Report, Run};

/// Help text of the command.
pub(crate) const USAGE: &str =
    "usage: cairn-compat-suite results --root DIR [--fresh SUBJECT=FILE.tsv] [--accept yes]";

const BEGIN: &str = "<!-- compat:begin -->\n";
const END: &str = "<!-- compat:end -->";
const PAGE: &str = "docs/reference/s3-compatibility.md";
const HEAD: &str = "# S3 compatibility\n\n\
    `cargo xtask clients --accept` writes this page from `compat-suite/results/` and `compat-suite/reasons.toml`; do not \
    edit it. `cargo xtask test` runs the cases again and fails if one ends differently. With `--long` it also runs the \
    Rust SDKs, `aws-cli-2`, `boto3-debian`, moto and Garage. `compat-suite/results/` has the result of each case.\n\n\
    [Supported operations](s3-operations.md) is the plain list of what Cairn has.\n\n";
/// How the tests of the public suite were chosen.
const SELECTION: &str = "The suite has more tests than Cairn runs. These are a fixed selection of 473 tests from \
    the areas below, which `compat-suite/results/public-suite/http.tsv` names. It was fixed before most of these \
    features were built, and no test was dropped because it fails. Cairn was developed against this selection, so \
    its score says less about the other tests and cannot be compared with scores for the whole suite. The list \
    `core` has those that need no access control lists, anonymous access, versioning or encryption.";

/// The lines to print and the counts.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Verdict {
    pub(crate) lines: Vec<String>,
    pub(crate) passed: usize,
    pub(crate) failed: usize,
    pub(crate) skipped: usize,
}

impl Verdict {
    fn breach(&mut self, line: String) {
        self.lines.push(line);
        self.failed += 1;
    }
}

/// Compares the results, or stores them.
///
/// # Errors
/// A file cannot be read or written.
pub(crate) fn run(arguments: &[String]) -> Result<Verdict, String> {
    let given = Given::parse(arguments).map_err(|why| format!("{why}\n{USAGE}"))?;
    let mut verdict = Verdict::default();
    for (subject, file) in &given.fresh {
        given.judge(subject, file, &mut verdict)?;
    }
    match given.pages()? {
        Err(wrong) => wrong.into_iter().for_each(|line| verdict.breach(line)),
        Ok(pages) => {
            for (file, text) in pages {
                if given.accept {
                    std::fs::write(&file, text)
                        .map_err(|why| format!("{}: {why}", file.display()))?;
                } else if read(&file)? != text {
                    let file = file.display();
                    verdict.breach(format!(
                        "{file} does not match the results; run `cargo xtask clients --accept`"
                    ));
                }
            }
        }
    }
    Ok(verdict)
}

fn read(path: &Path) -> Result<String, String> {
    std::fs::read_to_string(path).map_err(|why| format!("{}: {why}", path.display()))
}

/// Paths and texts of the generated files, or the errors in the results.
type Pages = Result<Vec<(PathBuf, String)>, Vec<String>>;

#[derive(Debug)]
struct Given {
    root: PathBuf,
    /// (subject, file)
    fresh: Vec<(String, PathBuf)>,
    accept: bool,
}

impl Given {
    fn parse(arguments: &[String]) -> Result<Self, String> {
        let (mut root, mut fresh, mut accept) = (None, Vec::new(), false);
        let mut rest = arguments.iter();
        while let Some(name) = rest.next() {
            let value = rest.next().ok_or_else(|| format!("{name} needs a value"))?;
            match (name.as_str(), value.split_once('=')) {
                ("--root", _) => root = Some(PathBuf::from(value)),
                ("--fresh", Some((subject, file))) => fresh.push((subject.to_owned(), file.into())),
                ("--accept", None) if value == "yes" => accept = true,
                _ => return Err(format!("unknown option {name} {value}")),
            }
        }
        let root = root.ok_or("--root is needed")?;
        Ok(Self {
            root,
            fresh,
            accept,
        })
    }

    fn results(&self, name: &str) -> PathBuf {
        self.root.join("compat-suite/results").join(name)
    }

    fn reasons(&self) -> Result<Reasons, String> {
        let text = read(&self.root.join("compat-suite/reasons.toml"))?;
        Reasons::parse(&text).map_err(|why| format!("reasons.toml: {why}"))
    }

    /// The stored rows of a server; empty if there are none.
    fn committed(&self, subject: &str) -> Result<Vec<Row>, String> {
        let file = self.results(&format!("{subject}.tsv"));
        if !file.exists() {
            return Ok(Vec::new());
        }
        rows::read(&read(&file)?).map_err(|why| format!("{}: {why}", file.display()))
    }

    fn judge(&self, subject: &str, file: &Path, verdict: &mut Verdict) -> Result<(), String> {
        let committed = self.committed(subject)?;
        let fresh = rows::read(&read(file)?).map_err(|why| format!("{}: {why}", file.display()))?;
        let fresh = self.reasons()?.steadied(subject, fresh);
        let drift = drift::between(&committed, &fresh);
        for absent in &drift.absent {
            verdict.lines.push(format!("skipped: {subject}: {absent}"));
        }
        if self.accept {
            let taken = rows::write(&taken(committed, fresh, &drift.absent));
            let file = self.results(&format!("{subject}.tsv"));
            std::fs::write(&file, taken).map_err(|why| format!("{}: {why}", file.display()))?;
            return Ok(());
        }
        let breaches = drift.breaches.into_iter();
        breaches.for_each(|breach| verdict.breach(format!("{subject}: {breach}")));
        verdict.skipped += drift.absent.len();
        // Passed cases count as tests only for Cairn. For another server, the comparison is the test.
        if subject == "cairn" {
            verdict.passed += drift.passed;
            verdict.skipped += drift.known;
        }
        Ok(())
    }

    /// The generated files with their texts, or the errors that prevent them.
    fn pages(&self) -> Result<Pages, String> {
        let mut peers = Vec::new();
        for peer in peer::NAMES {
            let rows = self.committed(peer)?;
            if !rows.is_empty() {
                peers.push((peer.to_owned(), rows));
            }
        }
        let clients = Clients {
            cairn: self.committed("cairn")?,
            peers,
        };
        let public = self.public_suite(self.reasons()?)?;
        let (ours, theirs) = (clients.page(&self.reasons()?), public.section());
        let (ours, theirs) = match (ours, theirs) {
            (Ok(ours), Ok(theirs)) => (ours, theirs),
            (ours, theirs) => {
                let wrong = [ours.err(), theirs.err()].into_iter().flatten().flatten();
                return Ok(Err(wrong.collect()));
            }
        };
        let readme = self.root.join("README.md");
        let table = in_place(&read(&readme)?, &clients.summary())?;
        let page = format!("{HEAD}{ours}\n## Public test suite\n\n{SELECTION}\n\n{theirs}");
        Ok(Ok(vec![(self.root.join(PAGE), page), (readme, table)]))
    }

    fn public_suite(&self, reasons: Reasons) -> Result<Report, String> {
        let folder = self.results("public-suite");
        let text = |name: &str| read(&folder.join(name));
        Ok(Report {
            revision: text("REVISION")?.trim().to_owned(),
            runs: vec![
                Run::parse("http", &text("http.tsv")?)?,
                Run::parse("tls", &text("tls.tsv")?)?,
            ],
            lists: vec![List::parse("core", &text("core.txt")?)],
            reasons,
        })
    }
}

/// Replaces the stored rows of every client that ran.
fn taken(committed: Vec<Row>, fresh: Vec<Row>, absent: &[String]) -> Vec<Row> {
    let is_absent = |row: &Row| {
        absent
            .iter()
            .any(|line| line.starts_with(&format!("{}: ", row.client)))
    };
    let fresh: Vec<Row> = fresh.into_iter().filter(|row| !is_absent(row)).collect();
    let ran = |row: &Row| fresh.iter().any(|other| other.client == row.client);
    let mut all: Vec<Row> = committed.into_iter().filter(|row| !ran(row)).collect();
    all.extend(fresh);
    all.sort_by(|one, other| one.client.cmp(&other.client));
    all
}

/// Replaces the text between the two markers.
fn in_place(text: &str, table: &str) -> Result<String, String> {
    let marks = || format!("README.md has no {} … {END}", BEGIN.trim());
    let (before, rest) = text.split_once(BEGIN).ok_or_else(marks)?;
    let (_, after) = rest.split_once(END).ok_or_else(marks)?;
    Ok(format!("{before}{BEGIN}{table}{END}{after}"))
}

#[cfg(test)]
mod tests {
    use cairn_compat_suite::clients::Outcome;

    use super::*;

    const PUBLIC: &str = "# name, area, scope, outcome\na::one\tlist\topen\tpass\n";

    /// Creates a folder with results of one client and one case of the public suite.
    fn tree(name: &str) -> PathBuf {
        let root = std::env::temp_dir().join(format!("results-{name}-{}", std::process::id()));
        std::fs::create_dir_all(root.join("compat-suite/results/public-suite")).unwrap();
        std::fs::create_dir_all(root.join("docs")).unwrap();
        let write = |path: &str, text: &str| std::fs::write(root.join(path), text).unwrap();
        write("compat-suite/results/public-suite/http.tsv", PUBLIC);
        write("compat-suite/results/public-suite/tls.tsv", PUBLIC);
        write("compat-suite/results/public-suite/core.txt", "a::one\n");
        write("compat-suite/results/public-suite/REVISION", "abc\n");
        write("compat-suite/reasons.toml", "");
        write("README.md", &format!("before\n{BEGIN}old\n{END}\nafter\n"));
        write("fresh.tsv", &rows::write(&[row("one", Outcome::Passed)]));
        root
    }

    fn row(case: &str, outcome: Outcome) -> Row {
        Row {
            version: "1.2".to_owned(),
            operation: "PutObject".to_owned(),
            case: case.to_owned(),
            ..Row::of_runner("curl", outcome, "why")
        }
    }

    fn results(root: &Path, more: &str) -> Verdict {
        let fresh = root.join("fresh.tsv");
        let line = format!(
            "--root {} --fresh cairn={} {more}",
            root.display(),
            fresh.display()
        );
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        run(&words).unwrap()
    }

    #[test]
    fn accepted_results_become_the_expected_ones() {
        let root = tree("accepted");
        assert_eq!(results(&root, "--accept yes"), Verdict::default());
        let readme = read(&root.join("README.md")).unwrap();
        assert!(
            readme.contains("| curl | 1.2 | 1 of 1 |\n") && readme.ends_with("-->\nafter\n"),
            "{readme}"
        );
        let page = read(&root.join(PAGE)).unwrap();
        for part in [
            "| curl | 1.2 | 1 of 1 |",
            "| PutObject | 1 |",
            "revision `",
            "| list | 1 of 1 | 1 of 1 |",
        ] {
            assert!(page.contains(part), "{part}\n{page}");
        }
        let verdict = results(&root, "");
        assert_eq!(
            (verdict.passed, verdict.failed, verdict.lines.len()),
            (1, 0, 0),
            "{verdict:?}"
        );
        std::fs::write(root.join(PAGE), "by hand").unwrap();
        let verdict = results(&root, "");
        assert!(
            verdict.lines[0].contains("does not match the results"),
            "{verdict:?}"
        );
        std::fs::remove_dir_all(root).unwrap();
    }

    #[test]
    fn a_case_that_ends_otherwise_is_a_failure() {
        let root = tree("otherwise");
        results(&root, "--accept yes");
        std::fs::write(
            root.join("fresh.tsv"),
            rows::write(&[row("one", Outcome::Failed)]),
        )
        .unwrap();
        let verdict = results(&root, "");
        assert_eq!((verdict.passed, verdict.failed), (0, 1));
        assert_eq!(
            verdict.lines,
            ["cairn: curl: PutObject/one: failed, but the stored result is passed: why"]
        );
        std::fs::remove_dir_all(root).unwrap();
    }

    #[test]
    fn a_failure_needs_a_reason_and_a_reason_a_failure() {
        let root = tree("reasons");
        std::fs::write(
            root.join("fresh.tsv"),
            rows::write(&[row("one", Outcome::Failed)]),
        )
        .unwrap();
        let verdict = results(&root, "--accept yes");
        assert_eq!(
            verdict.lines,
            ["curl: PutObject/one fails without a reason: why"]
        );
        let reason = "[[client]]\nwhy = \"So it is.\"\ncases = [\"curl: PutObject/one\"]\n";
        std::fs::write(root.join("compat-suite/reasons.toml"), reason).unwrap();
        assert_eq!(results(&root, "--accept yes").failed, 0);
        let verdict = results(&root, "");
        assert_eq!(
            (verdict.passed, verdict.failed, verdict.skipped),
            (0, 0, 1),
            "{verdict:?}"
        );
        let page = read(&root.join(PAGE)).unwrap();
        assert!(
            page.contains("| `curl: PutObject/one` | So it is. |\n"),
            "{page}"
        );
        let stale = reason.replace("PutObject/one", "PutObject/two");
        std::fs::write(root.join("compat-suite/reasons.toml"), stale).unwrap();
        assert!(
            results(&root, "")
                .lines
                .iter()
                .any(|line| line.contains("does not fail"))
        );
        std::fs::remove_dir_all(root).unwrap();
    }

    #[test]
    fn a_difference_to_a_peer_needs_a_reason() {
        let root = tree("peer");
        results(&root, "--accept yes");
        let peer = rows::write(&[row("one", Outcome::Failed)]);
        std::fs::write(root.join("compat-suite/results/moto.tsv"), peer).unwrap();
        assert!(results(&root, "").lines[0].contains("failed on moto"));
        let reason =
            "[[peer]]\nname = \"moto\"\nwhy = \"It does not look.\"\ncases = [\"PutObject/\"]\n";
        std::fs::write(root.join("compat-suite/reasons.toml"), reason).unwrap();
        assert_eq!(results(&root, "--accept yes").failed, 0);
        let page = read(&root.join(PAGE)).unwrap();
        assert!(page.contains("| curl | 1.2 | 1 of 1 | 0 of 1 |"), "{page}");
        std::fs::remove_dir_all(root).unwrap();
    }

    #[test]
    fn unsteady_results_of_peers_are_left_out_and_named() {
        let root = tree("unsteady");
        results(&root, "--accept yes");
        let left = "[[unsteady]]\nname = \"garage\"\nwhy = \"Its order is random.\"\ncases = [\"PutObject/one\"]\n";
        std::fs::write(root.join("compat-suite/reasons.toml"), left).unwrap();
        let file = root.join("garage.tsv");
        let more = format!("--fresh garage={}", file.display());
        for outcome in [Outcome::Failed, Outcome::Passed] {
            std::fs::write(&file, rows::write(&[row("one", outcome)])).unwrap();
            assert_eq!(results(&root, &format!("{more} --accept yes")).failed, 0);
        }
        assert_eq!(results(&root, &more).failed, 0);
        let page = read(&root.join(PAGE)).unwrap();
        assert!(page.contains("| curl | 1.2 | 1 of 1 | — |"), "{page}");
        let kept = read(&root.join("compat-suite/results/garage.tsv")).unwrap();
        assert!(
            kept.contains("one\tskipped\tIts order is random.\n"),
            "{kept}"
        );
        std::fs::write(
            root.join("compat-suite/reasons.toml"),
            left.replace("one", "two"),
        )
        .unwrap();
        let lines = results(&root, "").lines;
        assert!(lines[0].contains("which has no such case"), "{lines:?}");
        std::fs::remove_dir_all(root).unwrap();
    }

    #[test]
    fn clients_that_did_not_run_keep_their_results() {
        let old = vec![
            row("one", Outcome::Passed),
            Row::of_runner("s3fs", Outcome::Passed, ""),
        ];
        let fresh = vec![
            row("two", Outcome::Passed),
            Row::of_runner("s3fs", Outcome::Skipped, "no /dev/fuse"),
        ];
        let kept = taken(old, fresh, &["s3fs: no /dev/fuse".to_owned()]);
        let found: Vec<_> = kept
            .iter()
            .map(|row| (row.case.as_str(), row.outcome))
            .collect();
        assert_eq!(
            found,
            [
                ("two", Outcome::Passed),
                ("runs to its end", Outcome::Passed)
            ]
        );
    }

    #[test]
    fn reads_its_command_line_and_refuses_others() {
        for line in [
            "",
            "--root",
            "--fresh a=b",
            "--root r --accept no",
            "--root r --fresh a",
        ] {
            let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            assert!(Given::parse(&words).is_err(), "{line}");
        }
        assert!(in_place("no marks", "t").is_err());
    }
}
