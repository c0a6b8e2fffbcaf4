//! Command line options of `cargo xtask bench-peers`.

use std::path::PathBuf;

use super::layout::{ErasureCoding, Layout};
use super::loads::{
    self, CLUSTER_LOADS, HARD_DISK_LOADS, LOADS, Load, LoadKind, NODE_LOADS, SINGLE_SERVER_LOADS,
    SMALL_CLUSTER_LOADS,
};
use super::reports::Report;
use super::servers::Server;

/// Help text of the command.
const USAGE: &str = "\
usage: cargo xtask bench-peers [OPTION ...] [LAYOUT ...] [REPORT ...] [SERVER ...]
       cargo xtask bench-peers everyday [OPTION ...]
layouts: one-directory six-directories hard-disks small-cluster three-machines six-nodes
reports: downloads libraries space
servers: minio garage seaweedfs
options: --tls --alone --loads NAME,... --seconds N --warm-up N --rounds N --coding K+M
         --cairn PROGRAM,... --generator PROGRAM --mib N";

/// What is compared.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Options {
    /// The servers beside Cairn.
    pub(super) servers: Vec<Server>,
    pub(super) layouts: Vec<Layout>,
    pub(super) reports: Vec<Report>,
    /// Whether one directory gets the everyday loads instead of the usual loads.
    is_everyday: bool,
    /// The size of the large file in the reports of clients, instead of their defaults.
    pub(super) mebibytes: Option<usize>,
    /// Whether Cairn and MinIO get a certificate.
    pub(super) tls: bool,
    /// The coding, instead of that of the layout.
    coding: Option<ErasureCoding>,
    /// The loads. Without any, those of the layout run.
    loads: Vec<&'static Load>,
    /// The measured seconds of a turn, instead of those of its load.
    pub(super) seconds: Option<usize>,
    /// The seconds of load before them, instead of those of the layout.
    pub(super) warm_up: Option<usize>,
    /// How often each load runs on each server.
    pub(super) rounds: usize,
    /// The programs to measure, instead of a new release build. The first is compared with all other servers.
    pub(super) cairn: Vec<PathBuf>,
    /// The program whose `bench` makes the load, instead of the first measured one.
    pub(super) generator: Option<PathBuf>,
}

impl Options {
    /// Parses the command line after `bench-peers`.
    pub(crate) fn parse(words: &[&str]) -> Result<Self, String> {
        let mut options = Self {
            rounds: 3,
            ..Self::default()
        };
        let mut is_alone = false;
        let mut words = words.iter();
        while let Some(word) = words.next() {
            let mut value = || words.next().ok_or_else(|| format!("{word} needs a value"));
            let number = |text: &str, least: usize, most: usize| {
                let number = text
                    .parse()
                    .ok()
                    .filter(|number| (least..=most).contains(number));
                number.ok_or_else(|| format!("{word} is a number from {least} to {most}"))
            };
            match *word {
                "--cairn" => options.cairn.extend(value()?.split(',').map(PathBuf::from)),
                "--generator" => options.generator = Some(value()?.into()),
                "--rounds" => options.rounds = number(value()?, 1, 100)?,
                "--seconds" => options.seconds = Some(number(value()?, 1, 3_600)?),
                "--warm-up" => options.warm_up = Some(number(value()?, 0, 3_600)?),
                "--loads" => options.add_loads(value()?)?,
                "--coding" => {
                    let coding = ErasureCoding::parse(value()?);
                    options.coding = Some(coding.ok_or("--coding is K+M, for example 7+5")?);
                }
                "--tls" => options.tls = true,
                "--alone" => is_alone = true,
                "--mib" => options.mebibytes = Some(number(value()?, 1, 1 << 20)?),
                name => options.add_named(name)?,
            }
        }
        let has_servers = !options.servers.is_empty();
        if has_servers && is_alone {
            return Err(USAGE.to_owned());
        }
        if options.layouts.is_empty() && options.reports.is_empty() {
            options.layouts = vec![Layout::OneDirectory];
        }
        if !has_servers && !is_alone {
            options.servers = vec![Server::MinIo];
        }
        options
            .layouts
            .iter()
            .try_for_each(|&layout| options.check(layout))?;
        options.check_reports()?;
        Ok(options)
    }

    fn add_named(&mut self, name: &str) -> Result<(), String> {
        if name == "everyday" {
            self.is_everyday = true;
            self.layouts
                .extend([Layout::OneDirectory, Layout::SmallCluster]);
            self.reports.extend(Report::ALL);
        } else if let Some(layout) = Layout::named(name) {
            self.layouts.push(layout);
        } else if let Some(report) = Report::named(name) {
            self.reports.push(report);
        } else {
            self.servers.push(Server::named(name).ok_or(USAGE)?);
        }
        Ok(())
    }

    fn check_reports(&self) -> Result<(), String> {
        if self.mebibytes.is_some() && self.reports.iter().all(|report| *report == Report::Space) {
            return Err("--mib applies to the reports downloads and libraries".to_owned());
        }
        if self.layouts.is_empty() && !self.loads.is_empty() {
            return Err("--loads needs a layout".to_owned());
        }
        if self.tls && self.reports.contains(&Report::Libraries) {
            return Err("the report libraries runs only without --tls".to_owned());
        }
        self.reports
            .iter()
            .try_for_each(|report| self.check(report.layout()))
    }

    fn add_loads(&mut self, names: &str) -> Result<(), String> {
        if let Some(unknown) = names
            .split(',')
            .find(|name| loads::selected(name).is_empty())
        {
            let all: Vec<String> = loads::all().map(Load::name).collect();
            return Err(format!(
                "unknown load {unknown:?}; there are {}",
                all.join(", ")
            ));
        }
        self.loads.extend(loads::selected(names));
        Ok(())
    }

    /// Refuses what would have no effect in a layout.
    fn check(&self, layout: Layout) -> Result<(), String> {
        let name = layout.name();
        if let Some(server) = self.servers.iter().find(|server| !server.supports(layout)) {
            return Err(format!("{} cannot run in the layout {name}", server.name()));
        }
        let is_uncached = |load: &&Load| load.kind == LoadKind::Uncached;
        if self.servers.contains(&Server::SeaweedFs)
            && self.loads_of(layout).iter().any(is_uncached)
        {
            return Err("seaweedfs cannot run uncached loads; choose others with --loads".into());
        }
        if self.coding.is_some() && layout.coding().is_none() {
            return Err(format!("the layout {name} has a fixed coding"));
        }
        Ok(())
    }

    pub(super) fn coding_of(&self, layout: Layout) -> Option<ErasureCoding> {
        self.coding.or(layout.coding())
    }

    pub(super) fn loads_of(&self, layout: Layout) -> Vec<&'static Load> {
        if !self.loads.is_empty() {
            self.loads.clone()
        } else if layout == Layout::OneDirectory && self.is_everyday {
            loads::selected(SINGLE_SERVER_LOADS)
        } else if layout == Layout::SmallCluster {
            loads::selected(SMALL_CLUSTER_LOADS)
        } else if layout == Layout::OneDirectory {
            LOADS.iter().collect()
        } else if layout == Layout::SixNodes {
            loads::selected(NODE_LOADS)
        } else if layout == Layout::HardDisks {
            loads::selected(HARD_DISK_LOADS)
        } else {
            loads::selected(CLUSTER_LOADS)
        }
    }

    /// Cairn, and the servers with which it is compared.
    pub(super) fn all_servers(&self) -> Vec<Server> {
        let programs = (0..self.cairn.len().max(1)).map(Server::Cairn);
        programs.chain(self.servers.iter().copied()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_named_or_the_usual_ones() {
        let options = Options::parse(&[]).unwrap();
        assert_eq!(
            (options.servers.as_slice(), options.rounds),
            (&[Server::MinIo][..], 3)
        );
        let options = Options::parse(&["--rounds", "1", "garage", "--cairn", "new,old", "minio"]);
        let options = options.unwrap();
        assert_eq!(
            options.all_servers(),
            [
                Server::Cairn(0),
                Server::Cairn(1),
                Server::Garage,
                Server::MinIo
            ]
        );
        assert_eq!(options.rounds, 1);
        assert_eq!(Server::Cairn(1).title(&options), "old");
        for words in [
            &["--rounds"][..],
            &["--rounds", "0"],
            &["--cairn"],
            &["cairn"],
            &["x"],
        ] {
            assert!(Options::parse(words).is_err(), "{words:?}");
        }
    }

    fn parsed(line: &str) -> Result<Options, String> {
        Options::parse(&line.split(' ').collect::<Vec<_>>())
    }

    #[test]
    fn one_row_can_be_chosen() {
        let options =
            parsed("three-machines --tls --loads mixed --seconds 9 --coding 7+5").unwrap();
        let layout = Layout::ThreeMachines;
        assert_eq!(options.layouts, [layout]);
        assert_eq!(options.servers, [Server::MinIo]);
        assert_eq!(options.loads_of(layout), loads::selected("mixed"));
        assert_eq!(options.seconds, Some(9));
        assert_eq!(options.coding_of(layout).unwrap().to_string(), "7+5");
        assert_eq!(parsed("--alone").unwrap().all_servers(), [Server::Cairn(0)]);
    }

    #[test]
    fn reports_run_alone_or_with_the_everyday_loads() {
        assert_eq!(parsed("space").unwrap().layouts, []);
        let options = parsed("everyday").unwrap();
        assert_eq!(options.reports, Report::ALL);
        let loads: Vec<_> = options
            .layouts
            .iter()
            .flat_map(|layout| options.loads_of(*layout))
            .collect();
        assert!(
            loads::EVERYDAY_LOADS
                .iter()
                .all(|load| loads.contains(&load))
        );
    }

    #[test]
    fn no_choice_is_ignored() {
        for (line, cause) in [
            ("space --mib 9", "applies to"),
            ("space --loads head", "needs a layout"),
            ("libraries --tls", "without --tls"),
            ("--coding 4+2", "fixed coding"),
            ("three-machines seaweedfs", "cannot run"),
            ("--loads mixed,post", "unknown load"),
            ("seaweedfs --loads uncached", "cannot run"),
            ("--seconds 0", "from 1"),
            ("--alone minio", "usage"),
        ] {
            assert!(parsed(line).unwrap_err().contains(cause), "{line}");
        }
    }
}
