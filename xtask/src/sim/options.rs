//! Command line options of `cargo xtask sim`.

/// Help text of the command.
pub(crate) const USAGE: &str = "usage: cargo xtask sim [--seeds N] [--hours H] [--first S] [--rounds N] [--minutes N] \
[--sites N] [--loss] [--receipts] [--moves] [--codings] [--layouts] [--calm] [--restore] [--brief]\n       cargo xtask sim --hunt [--only BUG] [--seeds N] [--first S] [--rounds N] [--minutes N]\n       \
cargo xtask sim --seed S [--rounds N] [--minutes N] [--plant BUG [--control]] [--sites N] [--loss] [--receipts] [--moves] [--codings] [--layouts] [--calm] [--restore] [--brief] [--trace FILE] [--log FILTER]";

/// Options of a sweep, of a hunt or of one run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Options {
    /// Runs only this seed and shows its output.
    pub(crate) seed: Option<u64>,
    /// Hunts the planted bugs.
    pub(crate) hunt: bool,
    /// Hunts only this bug.
    pub(crate) only: Option<String>,
    /// Number of seeds in a sweep, or the maximum for each bug in a hunt.
    pub(crate) seeds: u64,
    /// Minimum of simulated hours in a sweep.
    pub(crate) hours: u64,
    /// The first seed.
    pub(crate) first: u64,
    /// Number of storms in a run. A storm is a period with faults.
    pub(crate) rounds: u64,
    /// Length of a storm in simulated minutes.
    pub(crate) minutes: u64,
    /// Plants this bug in the run of one seed.
    pub(crate) plant: Option<String>,
    /// Runs this many clusters as sites of each other.
    pub(crate) sites: Option<u64>,
    /// Runs only the loss of a site.
    pub(crate) loss: bool,
    /// Runs four clusters with logs of receipts, which are witnesses of each other.
    pub(crate) receipts: bool,
    /// Concentrates on moves, releases and automatic repair.
    pub(crate) moves: bool,
    /// Runs three machines with several disks, and changes their coding.
    pub(crate) codings: bool,
    /// Only checks the promises of the status, in a layout that the seed chooses.
    pub(crate) layouts: bool,
    /// Runs without faults.
    pub(crate) calm: bool,
    /// Restores the cluster from a backup after every storm.
    pub(crate) restore: bool,
    /// Ends after the checks of the first storm, without a restore.
    pub(crate) brief: bool,
    /// Further options of the simulation, valid only for one seed.
    pub(crate) shown: Vec<String>,
}

impl Options {
    fn new() -> Self {
        Self {
            seed: None,
            hunt: false,
            only: None,
            seeds: 20,
            hours: 0,
            first: 1,
            rounds: 2,
            minutes: 3,
            plant: None,
            sites: None,
            loss: false,
            receipts: false,
            moves: false,
            codings: false,
            layouts: false,
            calm: false,
            restore: false,
            brief: false,
            shown: Vec::new(),
        }
    }

    fn of_one_storm(seed: u64, minutes: u64) -> Self {
        Self {
            first: seed,
            minutes,
            rounds: 1,
            ..Self::new()
        }
    }

    /// A few cases of the promises for the short run. The layout of this seed has three machines of three disks with 5+4.
    pub(crate) fn of_short_layout() -> Self {
        Self {
            brief: true,
            ..Self::of_layout(10)
        }
    }

    /// The promises of the status in the layout of a seed. Twelve consecutive seeds have all layouts.
    fn of_layout(seed: u64) -> Self {
        Self {
            layouts: true,
            ..Self::of_one_storm(seed, 1)
        }
    }

    /// The seed of the short run. The long run takes it to its end.
    pub(crate) fn of_short_test() -> Self {
        Self {
            brief: true,
            ..Self::of_one_storm(1, 2)
        }
    }

    /// The seed of the long run that runs twice.
    pub(crate) fn of_repeated_test() -> Self {
        Self::of_one_storm(1, 2)
    }

    /// The other seeds of the long run.
    pub(crate) fn of_long_tests() -> Vec<Self> {
        let several = [
            Self {
                sites: Some(2),
                ..Self::of_one_storm(2, 1)
            },
            Self {
                receipts: true,
                ..Self::of_one_storm(1, 1)
            },
            Self {
                codings: true,
                ..Self::of_one_storm(1, 1)
            },
        ];
        let single = (2..=12).map(|seed| Self::of_one_storm(seed, 2));
        let losses = (1..=3).map(|seed| Self {
            sites: Some(3),
            loss: true,
            ..Self::of_one_storm(seed, 1)
        });
        let all = several.into_iter().chain(losses).chain(single);
        all.chain((1..=12).map(Self::of_layout)).collect()
    }

    /// The hunt of the long run.
    pub(crate) fn of_hunt_in_tests() -> Self {
        Self {
            seeds: 30,
            ..Self::of_one_storm(1, 4)
        }
    }

    /// Parses the command line after `sim`.
    pub(crate) fn parse(words: &[&str]) -> Result<Self, String> {
        let mut options = Self::new();
        let mut words = words.iter();
        while let Some(word) = words.next() {
            match *word {
                "--hunt" => options.hunt = true,
                "--loss" => options.loss = true,
                "--receipts" => options.receipts = true,
                "--moves" => options.moves = true,
                "--codings" => options.codings = true,
                "--layouts" => options.layouts = true,
                "--control" => options.shown.push((*word).to_owned()),
                "--calm" => options.calm = true,
                "--restore" => options.restore = true,
                "--brief" => options.brief = true,
                _ => {
                    let value = words
                        .next()
                        .ok_or_else(|| format!("{word} needs a value"))?;
                    options.set(word, value)?;
                }
            }
        }
        if options.seed.is_none() && !options.shown.is_empty() {
            return Err("--trace, --log and --control need --seed".to_owned());
        }
        if options.seed.is_none() && options.plant.is_some() {
            return Err("--plant needs --seed; `--hunt --only BUG` tries several seeds".to_owned());
        }
        if options.only.is_some() && !options.hunt {
            return Err("--only needs --hunt".to_owned());
        }
        Ok(options)
    }

    fn set(&mut self, word: &str, value: &str) -> Result<(), String> {
        let number = || {
            value
                .parse::<u64>()
                .map_err(|_| format!("{word} {value}: not a number"))
        };
        match word {
            "--seed" => self.seed = Some(number()?),
            "--seeds" => self.seeds = number()?,
            "--hours" => self.hours = number()?,
            "--first" => self.first = number()?,
            "--rounds" => self.rounds = number()?,
            "--minutes" => self.minutes = number()?,
            "--plant" => self.plant = Some(value.to_owned()),
            "--sites" => self.sites = Some(number()?),
            "--only" => self.only = Some(value.to_owned()),
            "--trace" | "--log" => self.shown.extend([word.to_owned(), value.to_owned()]),
            _ => return Err(format!("unknown option {word}")),
        }
        Ok(())
    }

    /// The simulation's arguments for one seed.
    pub(crate) fn of_run(&self, seed: u64) -> Vec<String> {
        let seed = ["--seed".to_owned(), seed.to_string()];
        seed.into_iter().chain(self.of_any_seed()).collect()
    }

    /// The simulation's arguments without the seed.
    pub(crate) fn of_any_seed(&self) -> Vec<String> {
        let mut words: Vec<String> = Vec::new();
        for (word, value) in [("--rounds", self.rounds), ("--minutes", self.minutes)] {
            words.extend([word.to_owned(), value.to_string()]);
        }
        words.extend(
            self.sites
                .into_iter()
                .flat_map(|sites| ["--sites".to_owned(), sites.to_string()]),
        );
        words.extend(self.receipts.then(|| "--receipts".to_owned()));
        words.extend(self.moves.then(|| "--moves".to_owned()));
        words.extend(self.loss.then(|| "--loss".to_owned()));
        words.extend(self.codings.then(|| "--codings".to_owned()));
        words.extend(self.layouts.then(|| "--layouts".to_owned()));
        words.extend(self.calm.then(|| "--calm".to_owned()));
        words.extend(self.restore.then(|| "--restore".to_owned()));
        words.extend(self.brief.then(|| "--brief".to_owned()));
        words
    }

    /// The command that repeats one seed.
    pub(crate) fn replay(&self, seed: u64) -> String {
        format!("cargo xtask sim {}", self.of_run(seed).join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replay_asks_for_the_same() {
        let words = ["--seeds", "5", "--minutes", "7", "--calm", "--restore"];
        let options = Options::parse(&words).unwrap();
        assert_eq!((options.seeds, options.minutes), (5, 7));
        let replay = options.replay(9);
        let words: Vec<&str> = replay.split(' ').skip(3).collect();
        let again = Options::parse(&words).unwrap();
        assert_eq!(again.seed, Some(9));
        assert_eq!(again.of_run(9), options.of_run(9));
    }

    #[test]
    fn unknown_options_are_refused() {
        for words in [
            vec!["--sedes", "5"],
            vec!["--seeds"],
            vec!["--seeds", "many"],
            vec!["--log", "debug"],
            vec!["--plant", "stale-list"],
            vec!["--only", "stale-list"],
        ] {
            assert!(Options::parse(&words).is_err(), "{words:?}");
        }
    }
}
