//! Command line options of `cargo xtask bench-peers`.

use std::path::PathBuf;

use super::servers::Server;

/// Help text of the command.
const USAGE: &str = "usage: cargo xtask bench-peers [--rounds N] [--cairn PROGRAM] \
[seaweedfs] [juicefs] [minio] [garage] [cluster]\n       cargo xtask bench-peers [--rounds N] [--cairn PROGRAM] \
--cluster [one-host] [mtu-1500] [mtu-9000] [one-process]";

/// The servers that are compared if none is named.
const DEFAULT: [Server; 2] = [Server::SeaweedFs, Server::JuiceFs];

/// The layouts of `with-cluster`.
const LAYOUTS: [&str; 4] = ["one-host", "mtu-1500", "mtu-9000", "one-process"];

/// What is compared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Options {
    /// The servers beside Cairn.
    pub(super) servers: Vec<Server>,
    /// Where the processes of stores with six directories run. Without any, each server has one directory.
    pub(super) layouts: Vec<&'static str>,
    /// How often each load runs on each server.
    pub(super) rounds: usize,
    /// The program to measure, instead of a new release build.
    pub(super) cairn: Option<PathBuf>,
}

impl Options {
    /// Compares Cairn with hyper without a store.
    pub(crate) fn floor() -> Self {
        Self {
            servers: vec![Server::Floor],
            layouts: Vec::new(),
            rounds: 3,
            cairn: None,
        }
    }

    /// Parses the command line after `bench-peers`.
    pub(crate) fn parse(words: &[&str]) -> Result<Self, String> {
        let mut options = Self {
            servers: Vec::new(),
            ..Self::floor()
        };
        let (mut is_cluster, mut names) = (false, Vec::new());
        let mut words = words.iter();
        while let Some(word) = words.next() {
            let mut value = || words.next().ok_or_else(|| format!("{word} needs a value"));
            match *word {
                "--cairn" => options.cairn = Some(value()?.into()),
                "--rounds" => {
                    let rounds = value()?
                        .parse()
                        .ok()
                        .filter(|rounds| (1..=100).contains(rounds));
                    options.rounds = rounds.ok_or("--rounds is a number from 1 to 100")?;
                }
                "--cluster" => is_cluster = true,
                name => names.push(name),
            }
        }
        if is_cluster {
            options.add_layouts(&names)?;
        } else {
            options.add_servers(&names)?;
        }
        Ok(options)
    }

    fn add_servers(&mut self, names: &[&str]) -> Result<(), String> {
        let servers = names.iter().map(|name| Server::named(name));
        self.servers = servers
            .collect::<Option<_>>()
            .ok_or_else(|| USAGE.to_owned())?;
        if self.servers.is_empty() {
            self.servers = DEFAULT.to_vec();
        }
        Ok(())
    }

    /// Compares Cairn with MinIO in these layouts, or in all.
    fn add_layouts(&mut self, names: &[&str]) -> Result<(), String> {
        if names.iter().any(|name| !LAYOUTS.contains(name)) {
            return Err(USAGE.to_owned());
        }
        let chosen = |layout: &&str| names.is_empty() || names.contains(layout);
        self.layouts = LAYOUTS.into_iter().filter(chosen).collect();
        self.servers = vec![Server::MinIo];
        Ok(())
    }

    /// Cairn, and the servers with which it is compared.
    pub(super) fn all_servers(&self) -> Vec<Server> {
        [&[Server::Cairn], self.servers.as_slice()].concat()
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
            (&DEFAULT[..], 3)
        );
        let options = Options::parse(&["--rounds", "1", "garage", "--cairn", "a/cairn", "minio"]);
        let options = options.unwrap();
        assert_eq!(
            options.all_servers(),
            [Server::Cairn, Server::Garage, Server::MinIo]
        );
        assert_eq!((options.rounds, options.cairn), (1, Some("a/cairn".into())));
        for words in [
            &["--rounds"][..],
            &["--cluster", "minio"],
            &["one-host"],
            &["--rounds", "0"],
            &["--cairn"],
            &["cairn"],
            &["x"],
        ] {
            assert!(Options::parse(words).is_err(), "{words:?}");
        }
    }

    #[test]
    fn clusters_are_compared_in_all_layouts_or_in_those_named() {
        let all = Options::parse(&["--cluster"]).unwrap();
        assert_eq!(all.layouts, LAYOUTS);
        assert_eq!(all.all_servers(), [Server::Cairn, Server::MinIo]);
        let some = Options::parse(&["mtu-9000", "--cluster", "one-host"]).unwrap();
        assert_eq!(some.layouts, ["one-host", "mtu-9000"]);
    }
}
