//! The table that compares the servers, in Markdown.

use super::loads::Load;
use super::servers::Server;
use crate::measured::Measured;

const MIB: f64 = 1_048_576.0;

/// The measurements of one load, by server.
#[derive(Debug)]
pub(super) struct Row {
    load: &'static Load,
    servers: Vec<Rounds>,
}

/// The measurements of one load on one server.
#[derive(Clone, Debug, Default)]
struct Rounds {
    figures: Vec<Figures>,
    /// The number of requests that failed.
    failed: u64,
}

impl Rounds {
    /// The middle of the rounds, or `None` if there is no figure.
    fn middle(&self) -> Option<Figures> {
        let of = |number: fn(&Figures) -> f64| middle(self.figures.iter().map(number));
        (!self.figures.is_empty()).then(|| Figures {
            rate: of(|one| one.rate),
            cpu: of(|one| one.cpu),
        })
    }

    fn shown(&self, is_large: bool) -> String {
        let Some(middle) = self.middle() else {
            return "no figure".to_owned();
        };
        let shown = middle.shown(is_large);
        match self.failed {
            0 => shown,
            failed => format!("{shown} ({failed} failed)"),
        }
    }
}

/// Rate and processor time of a server: in requests per second and microseconds for each, or for large objects in
/// MiB per second and nanoseconds for each byte.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Figures {
    rate: f64,
    cpu: f64,
}

impl Figures {
    /// Only few large objects fit into the measured time, and the first and the last one belong to it in part. The rate
    /// follows from the mean duration instead, because each client always has one request.
    fn new(measured: &Measured, is_large: bool) -> Self {
        if !is_large {
            return Self {
                rate: measured.per_second,
                cpu: measured.server,
            };
        }
        let (size, clients) = (measured.size as f64, measured.clients as f64);
        let rate = clients * 1e6 / measured.mean;
        Self {
            rate: rate * size / MIB,
            cpu: measured.server * measured.per_second / rate * 1e3 / size,
        }
    }

    fn shown(self, is_large: bool) -> String {
        let (rate, cpu) = (number(self.rate), number(self.cpu));
        if is_large {
            format!("{rate} MiB/s, {cpu} ns/B")
        } else {
            format!("{rate}/s, {cpu} µs")
        }
    }
}

impl Row {
    pub(super) fn new(load: &'static Load, servers: usize) -> Self {
        Self {
            load,
            servers: vec![Rounds::default(); servers],
        }
    }

    /// Adds a measurement of the server with this number.
    pub(super) fn add(&mut self, server: usize, measured: &Measured) {
        if let Some(rounds) = self.servers.get_mut(server) {
            let figures = Figures::new(measured, self.load.is_large());
            rounds.figures.push(figures);
            rounds.failed += measured.failed;
        }
    }

    /// Whether there is a figure for every server.
    pub(super) fn is_complete(&self) -> bool {
        (self.servers.iter()).all(|rounds| !rounds.figures.is_empty())
    }

    fn cells(&self) -> Vec<String> {
        let Load {
            work,
            size,
            clients,
            ..
        } = self.load;
        let what = match *work {
            "head" => String::new(),
            "list" => " 1,000 keys".to_owned(),
            _ => format!(" {size}"),
        };
        let many = if *clients == "1" { "" } else { "s" };
        let work = work.to_uppercase();
        let mut cells = vec![format!("{work}{what}, {clients} client{many}")];
        let is_large = self.load.is_large();
        cells.extend(self.servers.iter().map(|rounds| rounds.shown(is_large)));
        cells.extend(self.ratios());
        cells
    }

    /// Rate and processor time of Cairn, each divided by that of the best other server.
    fn ratios(&self) -> [String; 2] {
        let mut middles = self.servers.iter().map(Rounds::middle);
        let cairn = middles.next().flatten();
        let others: Vec<Figures> = middles.flatten().collect();
        let fastest = others.iter().map(|one| one.rate).reduce(f64::max);
        let cheapest = others.iter().map(|one| one.cpu).reduce(f64::min);
        let ratio = |cairn: Option<f64>, other: Option<f64>| {
            let both = cairn.zip(other);
            both.map_or_else(String::new, |(cairn, other)| number(cairn / other))
        };
        [
            ratio(cairn.map(|one| one.rate), fastest),
            ratio(cairn.map(|one| one.cpu), cheapest),
        ]
    }
}

/// Writes the table. Cairn is the first server.
pub(super) fn render(servers: &[Server], rows: &[Row]) -> String {
    let mut header = vec!["work".to_owned()];
    header.extend(servers.iter().map(|server| server.title().to_owned()));
    header.push("rate, Cairn / best other".to_owned());
    header.push("processor time, Cairn / best other".to_owned());
    let cells: Vec<Vec<String>> = rows.iter().map(Row::cells).collect();
    let rule = vec!["---".to_owned(); header.len()];
    let lines = [header, rule].into_iter().chain(cells);
    let lines: Vec<String> = lines
        .map(|cells| format!("| {} |", cells.join(" | ")))
        .collect();
    lines.join("\n")
}

/// The median. It is the mean of the middle two of an even number.
fn middle(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let at = |index: usize| values.get(index).copied().unwrap_or(f64::NAN);
    (at(values.len().saturating_sub(1) / 2) + at(values.len() / 2)) / 2.0
}

/// Writes a number with two or more digits, and with commas between thousands.
fn number(value: f64) -> String {
    let digits = match value {
        value if value < 1.0 => return format!("{value:.2}"),
        value if value < 9.95 => return format!("{value:.1}"),
        value => format!("{value:.0}"),
    };
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::super::loads::LOADS;
    use super::*;

    fn measured(per_second: f64, mean: f64, server: f64, size: u64) -> Measured {
        Measured {
            work: "put".to_owned(),
            size,
            clients: 2,
            failed: 0,
            per_second,
            mean,
            server,
            load: 1.0,
        }
    }

    #[test]
    fn numbers_are_short() {
        let shown = [0.456, 1.0, 9.96, 87.4, 1_234.5, 1_234_567.0].map(number);
        assert_eq!(shown, ["0.46", "1.0", "10", "87", "1,234", "1,234,567"]);
    }

    #[test]
    fn the_middle_is_that_of_the_rounds() {
        assert_eq!(middle([3.0, 1.0, 2.0].into_iter()), 2.0);
        assert_eq!(middle([4.0, 1.0, 2.0, 3.0].into_iter()), 2.5);
        assert!(middle([].into_iter()).is_nan());
    }

    #[test]
    fn failures_and_missing_figures_are_shown() {
        let mut row = Row::new(&LOADS[3], 3);
        row.add(0, &measured(9_000.0, 0.0, 100.0, 4_096));
        let mut some = measured(3_000.0, 0.0, 300.0, 4_096);
        some.failed = 2;
        row.add(1, &some);
        row.add(1, &some);
        assert!(!row.is_complete());
        let cells = "9,000/s, 100 µs | 3,000/s, 300 µs (4 failed) | no figure | 3.0 | 0.33";
        assert_eq!(
            row.cells().join(" | "),
            format!("HEAD, 16 clients | {cells}")
        );
        row.add(2, &some);
        assert!(row.is_complete());
    }

    #[test]
    fn a_row_compares_cairn_with_the_best_other_server() {
        let (head, large) = (&LOADS[3], &LOADS[7]);
        let mut small = Row::new(head, 3);
        for (server, rate) in [(0, 9_000.0), (1, 3_000.0), (2, 1_000.0)] {
            small.add(server, &measured(rate, 0.0, 1e6 / rate, 4_096));
        }
        let table = render(&[Server::Cairn, Server::MinIo, Server::Garage], &[small]);
        let last = table.lines().last().unwrap();
        let cells = "9,000/s, 111 µs | 3,000/s, 333 µs | 1,000/s, 1,000 µs | 3.0 | 0.33";
        assert_eq!(last, format!("| HEAD, 16 clients | {cells} |"));
        assert_eq!(table.lines().count(), 3);
        // Two clients with requests of half a second. One of the four has ended outside of the measured second.
        let half = Figures::new(&measured(3.0, 5e5, 2e5, 64 << 20), large.is_large());
        assert_eq!(half.rate, 256.0);
        assert_eq!(half.shown(true), "256 MiB/s, 2.2 ns/B");
    }
}
