//! Writes the tables about S3 clients and checks that each failure has a reason.

use std::collections::{BTreeMap, BTreeSet};

use super::reasons::Reasons;
use crate::clients::{OWN_CASES, Outcome, Row, SURVEY};

/// The stored results of all servers.
#[derive(Debug)]
pub struct Clients {
    /// Results of Cairn.
    pub cairn: Vec<Row>,
    /// Other servers, by name.
    pub peers: Vec<(String, Vec<Row>)>,
}

/// (passed, ran).
type Score = (usize, usize);

fn score<'r>(rows: impl Iterator<Item = &'r Row>) -> Score {
    rows.fold((0, 0), |(passed, ran), row| match row.outcome {
        Outcome::Passed => (passed + 1, ran + 1),
        Outcome::Failed => (passed, ran + 1),
        Outcome::Skipped => (passed, ran),
    })
}

fn told((passed, ran): Score) -> String {
    if ran == 0 {
        "—".to_owned()
    } else {
        format!("{passed} of {ran}")
    }
}

/// `client: operation/case`, the form that `reasons.toml` uses.
pub(super) fn full_name(row: &Row) -> String {
    format!("{}: {}", row.client, row.name())
}

fn is_client(row: &&Row) -> bool {
    row.client != OWN_CASES && row.client != SURVEY
}

impl Clients {
    /// The table of the README: clients, their versions and the number of passed cases.
    #[must_use]
    pub fn summary(&self) -> String {
        let mut text = String::from("| client | version | cases passed |\n|---|---|---|\n");
        for (client, version) in self.names() {
            let cell = told(score(self.cairn.iter().filter(|row| row.client == client)));
            text.push_str(&format!("| {client} | {version} | {cell} |\n"));
        }
        let own = score(self.cairn.iter().filter(|row| row.client == OWN_CASES));
        text.push_str(&format!("| Cairn's own suite | | {} |\n", told(own)));
        text
    }

    /// Versions by client.
    fn names(&self) -> BTreeMap<&str, &str> {
        let rows = self.cairn.iter().filter(is_client);
        rows.map(|row| (row.client.as_str(), row.version.as_str()))
            .collect()
    }

    /// The section about clients.
    ///
    /// # Errors
    /// One line for each failure without a reason, each difference between Cairn and a peer without a reason,
    /// and each reason that is not needed.
    pub fn page(&self, reasons: &Reasons) -> Result<String, Vec<String>> {
        let mut wrong = Vec::new();
        let mut page = String::from(
            "## Clients\n\nCases that passed, of those that the client can send. moto and Garage are other S3 servers, \
             driven by the same clients.\n\n",
        );
        page.push_str(&self.by_client());
        page.push_str("\nCases that fail on Cairn:\n\n");
        page.push_str(&self.failures(reasons, &mut wrong));
        for (peer, rows) in &self.peers {
            wrong.extend(self.unexplained(peer, rows, reasons));
        }
        wrong.extend(reasons.skipped_in_vain(&self.peers));
        wrong.extend(reasons.idle(&self.explained(), &self.peers_differences()));
        if wrong.is_empty() {
            Ok(page)
        } else {
            Err(wrong)
        }
    }

    fn by_client(&self) -> String {
        let peers: Vec<&str> = self.peers.iter().map(|(name, _)| name.as_str()).collect();
        let heads = [["client", "version", "Cairn"].as_slice(), &peers].concat();
        let mut text = format!(
            "| {} |\n|{}\n",
            heads.join(" | "),
            "---|".repeat(heads.len())
        );
        for (client, version) in self.names().into_iter().chain([(OWN_CASES, "")]) {
            let of = |rows: &[Row]| told(score(rows.iter().filter(|row| row.client == client)));
            let mut cells = vec![client.to_owned(), version.to_owned(), of(&self.cairn)];
            cells.extend(self.peers.iter().map(|(_, rows)| of(rows)));
            text.push_str(&format!("| {} |\n", cells.join(" | ")));
        }
        text.push_str("\nThe row `cases` counts Cairn's own tests, which send HTTP requests without a client.\n");
        text
    }

    /// Cases that fail on Cairn, except those of the survey. The page of supported operations lists what is not built.
    fn failed(&self) -> impl Iterator<Item = &Row> {
        let rows = self.cairn.iter().filter(|row| row.client != SURVEY);
        rows.filter(|row| row.outcome == Outcome::Failed)
    }

    fn explained(&self) -> BTreeSet<String> {
        self.failed().map(full_name).collect()
    }

    fn failures(&self, reasons: &Reasons, wrong: &mut Vec<String>) -> String {
        let mut text = String::new();
        for row in self.failed() {
            let name = full_name(row);
            match reasons.of_client(&name) {
                Some(why) => text.push_str(&format!("| `{name}` | {why} |\n")),
                None => wrong.push(format!("{name} fails without a reason: {}", row.why)),
            }
        }
        if text.is_empty() {
            "None.\n".to_owned()
        } else {
            format!("| case | reason |\n|---|---|\n{text}")
        }
    }

    /// Cases with another outcome on a peer, as (row of Cairn, row of the peer).
    fn differences<'r>(&'r self, rows: &'r [Row]) -> Vec<(&'r Row, &'r Row)> {
        let theirs: BTreeMap<String, &Row> = rows.iter().map(|row| (full_name(row), row)).collect();
        let ours = self.cairn.iter().filter(|row| row.client != SURVEY);
        let pairs = ours.filter_map(|row| Some((row, *theirs.get(&full_name(row))?)));
        let ran = |row: &Row| row.outcome != Outcome::Skipped;
        pairs
            .filter(|(ours, theirs)| ran(ours) && ran(theirs) && ours.outcome != theirs.outcome)
            .collect()
    }

    fn peers_differences(&self) -> Vec<(String, BTreeSet<String>)> {
        let names = |rows: &[Row]| {
            let ours = self
                .differences(rows)
                .into_iter()
                .map(|(ours, _)| full_name(ours));
            ours.collect()
        };
        self.peers
            .iter()
            .map(|(peer, rows)| (peer.clone(), names(rows)))
            .collect()
    }

    /// A line for each case that has another outcome on a peer and no reason.
    fn unexplained(&self, peer: &str, rows: &[Row], reasons: &Reasons) -> Vec<String> {
        let mut wrong = Vec::new();
        for (ours, theirs) in self.differences(rows) {
            let name = full_name(ours);
            if !reasons.explains_peer(peer, &name) {
                wrong.push(format!(
                    "{name} {} on {peer} and {} on Cairn, without a reason: {}{}",
                    theirs.outcome.word(),
                    ours.outcome.word(),
                    ours.why,
                    theirs.why
                ));
            }
        }
        wrong
    }
}
