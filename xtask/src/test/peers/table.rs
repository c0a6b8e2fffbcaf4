//! The tables that compare the servers, in Markdown.

use super::loads::Load;
use crate::measured::Measured;

pub(super) const MIB: f64 = 1_048_576.0;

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
    slow_down: u64,
    /// The number of turns that gave no figure.
    failed_turns: u64,
}

impl Rounds {
    /// The middle of the rounds, or `None` if there is no figure.
    fn middle(&self) -> Option<Figures> {
        let of = |number: fn(&Figures) -> f64| middle(self.figures.iter().map(number));
        let p99: Option<Vec<f64>> = self.figures.iter().map(|one| one.p99).collect();
        (!self.figures.is_empty()).then(|| Figures {
            rate: of(|one| one.rate),
            cpu: of(|one| one.cpu),
            p99: p99.map(|all| middle(all.into_iter())),
        })
    }

    fn shown(&self, is_large: bool) -> String {
        let Some(middle) = self.middle() else {
            return "no figure".to_owned();
        };
        let mut shown = middle.shown(is_large);
        if self.failed > 0 {
            shown = format!("{shown} ({} failed)", self.failed);
        }
        if self.slow_down > 0 {
            shown = format!("{shown} ({} SlowDown)", self.slow_down);
        }
        if self.failed_turns > 0 {
            shown = format!("{shown} (failed turns: {})", self.failed_turns);
        }
        shown
    }
}

/// Rate and processor time of a server: in requests per second and microseconds for each, or for large objects in
/// MiB per second and nanoseconds for each byte.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Figures {
    rate: f64,
    cpu: f64,
    /// The 99th percentile of the durations in microseconds.
    p99: Option<f64>,
}

impl Figures {
    /// Only few large objects fit into the measured time, and the first and the last one belong to it in part. The rate
    /// follows from the mean duration instead, because each client always has one request. That does not hold for a client
    /// whose requests are refused.
    fn new(measured: &Measured, is_large: bool) -> Self {
        if !is_large {
            return Self {
                rate: measured.per_second,
                cpu: measured.server,
                p99: measured.p99,
            };
        }
        let (size, clients) = (measured.size as f64, measured.clients as f64);
        let rate = match measured.failed + measured.slow_down {
            0 => clients * 1e6 / measured.mean,
            _ => measured.per_second,
        };
        Self {
            rate: rate * size / MIB,
            cpu: measured.server * measured.per_second / rate * 1e3 / size,
            p99: measured.p99,
        }
    }

    fn shown(self, is_large: bool) -> String {
        let (rate, cpu) = (number(self.rate), number(self.cpu));
        let p99 = self
            .p99
            .map(|p99| format!(", p99 {} ms", number(p99 / 1e3)))
            .unwrap_or_default();
        if is_large {
            format!("{rate} MiB/s, {cpu} ns/B{p99}")
        } else {
            format!("{rate}/s, {cpu} µs{p99}")
        }
    }

    fn divided_by(self, other: Self) -> String {
        let p99 = match self.p99.zip(other.p99) {
            Some((own, other)) => format!("{:.2}", own / other),
            None => "-".to_owned(),
        };
        format!(
            "{:.2} / {:.2} / {p99}",
            self.rate / other.rate,
            self.cpu / other.cpu
        )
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
            rounds.slow_down += measured.slow_down;
        }
    }

    pub(super) fn add_failed_turn(&mut self, server: usize) {
        if let Some(rounds) = self.servers.get_mut(server) {
            rounds.failed_turns += 1;
        }
    }

    /// Whether there is a figure for every server.
    pub(super) fn is_complete(&self) -> bool {
        (self.servers.iter()).all(|rounds| !rounds.figures.is_empty())
    }

    fn cells(&self) -> Vec<String> {
        let is_large = self.load.is_large();
        self.servers
            .iter()
            .map(|rounds| rounds.shown(is_large))
            .collect()
    }

    /// The figures of Cairn divided by those of each other server.
    fn ratios(&self) -> Vec<String> {
        let mut middles = self.servers.iter().map(Rounds::middle);
        let cairn = middles.next().flatten();
        let ratio = |other| match cairn.zip(other) {
            Some((cairn, other)) => cairn.divided_by(other),
            None => "no figure".to_owned(),
        };
        middles.map(ratio).collect()
    }
}

/// Writes the table of the figures and that of the ratios. Cairn is the first server.
pub(super) fn render(servers: &[String], rows: &[Row]) -> String {
    let figures = markdown(servers, rows, Row::cells);
    let others: Vec<String> = servers.iter().skip(1).cloned().collect();
    if others.is_empty() {
        return figures;
    }
    let caption = "The first server divided by the others: rate / processor time / 99th percentile";
    let ratios = markdown(&others, rows, Row::ratios);
    format!("{figures}\n\n{caption}\n\n{ratios}")
}

fn markdown(columns: &[String], rows: &[Row], cells: fn(&Row) -> Vec<String>) -> String {
    let line = |first: &str, rest: &[String]| format!("| {first} | {} |", rest.join(" | "));
    let rule = vec!["---".to_owned(); columns.len()];
    let mut lines = vec![line("work", columns), line("---", &rule)];
    lines.extend(rows.iter().map(|row| line(&row.load.title(), &cells(row))));
    lines.join("\n")
}

/// The median. It is the mean of the middle two of an even number.
pub(super) fn middle(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let at = |index: usize| values.get(index).copied().unwrap_or(f64::NAN);
    (at(values.len().saturating_sub(1) / 2) + at(values.len() / 2)) / 2.0
}

/// Writes a number with two or more digits, and with commas between thousands.
pub(super) fn number(value: f64) -> String {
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
    use super::super::loads::selected;
    use super::*;

    fn measured(per_second: f64, mean: f64, server: f64, size: u64) -> Measured {
        Measured {
            work: "put".to_owned(),
            size,
            clients: 2,
            failed: 0,
            slow_down: 0,
            per_second,
            mean,
            server,
            p99: None,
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
        let mut row = Row::new(selected("head")[0], 3);
        row.add(0, &measured(9_000.0, 0.0, 100.0, 4_096));
        let mut some = measured(3_000.0, 0.0, 300.0, 4_096);
        some.failed = 2;
        row.add(1, &some);
        row.add(1, &some);
        assert!(!row.is_complete());
        let cells = "9,000/s, 100 µs | 3,000/s, 300 µs (4 failed) | no figure";
        assert_eq!(row.cells().join(" | "), cells);
        assert_eq!(row.ratios(), ["3.00 / 0.33 / -", "no figure"]);
        row.add_failed_turn(0);
        assert!(row.cells()[0].ends_with("(failed turns: 1)"));
        row.add(2, &some);
        assert!(row.is_complete());
    }

    #[test]
    fn a_row_compares_cairn_with_each_other_server() {
        let (head, large) = (selected("head")[0], selected("put-64MiB-2")[0]);
        let mut small = Row::new(head, 3);
        for (server, rate, p99) in [(0, 9e3, 1e3), (1, 3e3, 4e3), (2, 1e3, 2e3)] {
            let mut turn = measured(rate, 0.0, 1e6 / rate, 4_096);
            turn.p99 = Some(p99);
            small.add(server, &turn);
        }
        let table = render(&["Cairn", "MinIO", "Garage"].map(str::to_owned), &[small]);
        assert!(table.contains("| HEAD, 16 clients | 9,000/s, 111 µs, p99 1.0 ms | 3,000/s,"));
        assert!(table.contains("| work | MinIO | Garage |"));
        assert!(table.ends_with("| 3.00 / 0.33 / 0.25 | 9.00 / 0.11 / 0.50 |"));
        // Two clients with requests of half a second. One of the four has ended outside of the measured second.
        let half = Figures::new(&measured(3.0, 5e5, 2e5, 64 << 20), large.is_large());
        assert_eq!(half.rate, 256.0);
        assert_eq!(half.shown(true), "256 MiB/s, 2.2 ns/B");
        let refused = Measured {
            slow_down: 1,
            ..measured(3.0, 5e5, 2e5, 64 << 20)
        };
        assert_eq!(Figures::new(&refused, true).rate, 192.0);
    }
}
