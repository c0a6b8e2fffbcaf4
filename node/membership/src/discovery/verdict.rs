//! Decides what a server does when none of its peers has offered it a join token. This module does no I/O.
//!
//! A silent peer may have the cluster, so a cluster is founded only if *every* peer says that it belongs to none. All
//! peers must have the same list, and therefore choose the same founder: the machine that has a store, or else the machine
//! whose address sorts first.

use std::collections::BTreeMap;
use std::ops::Range;

use cairn_model::limits;
use cairn_rpc::quic::join::PeerError;
use cairn_wire::control::Unjoined;

/// What each of the other peers has said, by its address.
pub(super) type Answers<'a> = BTreeMap<&'a str, Result<Unjoined, PeerError>>;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// This server founds the cluster. `disks` has the number of data directories of each machine.
    Found { disks: Vec<usize> },
    /// The server asks again, for this reason.
    Wait(String),
    /// Most of the other peers have another secret. Fewer do not count, or one wrong machine would stop the right ones.
    WrongSecret,
}

/// `own` is what the server at `address` answers to its peers.
pub(super) fn decide(address: &str, own: &Unjoined, answers: &Answers<'_>) -> Verdict {
    let mut machines = BTreeMap::from([(address, own)]);
    let mut obstacles = Vec::new();
    let mut other_secrets = 0;
    for (peer, answer) in answers {
        match answer {
            Ok(other) if other.peers_digest != own.peers_digest => {
                obstacles.push(format!("{peer}: it has another list of peers"));
            }
            Ok(other) if other.has_store && own.has_store => obstacles.push(format!(
                "{peer}: it has a store too, and only one machine can bring data into a cluster"
            )),
            Ok(other) => {
                machines.insert(*peer, other);
            }
            Err(error) => {
                other_secrets += usize::from(*error == PeerError::OtherSecret);
                obstacles.push(format!("{peer}: {error}"));
            }
        }
    }
    if 2 * other_secrets > answers.len() {
        return Verdict::WrongSecret;
    }
    if !obstacles.is_empty() {
        return Verdict::Wait(obstacles.join("; "));
    }
    match machines
        .iter()
        .min_by_key(|(_, machine)| !machine.has_store)
    {
        Some((founder, _)) if *founder != address => {
            Verdict::Wait(format!("{founder}: it has not created the cluster yet"))
        }
        _ => Verdict::Found {
            disks: machines.values().map(|one| one.disks as usize).collect(),
        },
    }
}

/// Refuses the response of a peer with another time, because the time of a new cluster could never go back. The peer has read
/// its clock during `round_trip`.
pub(super) fn check_clock(peer: Unjoined, round_trip: Range<u64>) -> Result<Unjoined, PeerError> {
    let offset_ms = round_trip
        .start
        .saturating_sub(peer.wall_ms)
        .max(peer.wall_ms.saturating_sub(round_trip.end));
    if peer.wall_ms != 0 && offset_ms > limits::CLOCK_SKEW_MAX_MS {
        let why = "its clock differs from the clock of this machine: synchronise both";
        return Err(PeerError::Unanswered(why.to_owned()));
    }
    Ok(peer)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEERS: [&str; 3] = ["m1:9100", "m2:9100", "m3:9100"];

    /// A machine is empty (e), has a store (s), another list (l) or another secret (x), or is down (-).
    fn answer(letter: char) -> Result<Unjoined, PeerError> {
        match letter {
            'x' => Err(PeerError::OtherSecret),
            '-' => Err(PeerError::Unanswered("timed out".to_owned())),
            _ => Ok(Unjoined {
                peers_digest: vec![u8::from(letter == 'l')].into(),
                disks: 1,
                has_store: letter == 's',
                wall_ms: 0,
            }),
        }
    }

    fn verdict_of(address: &str, machines: &str) -> Option<Verdict> {
        let mut answers: Answers<'_> = PEERS
            .into_iter()
            .zip(machines.chars().map(answer))
            .collect();
        let own = answers.remove(address)?.ok()?;
        Some(decide(address, &own, &answers))
    }

    #[test]
    fn one_machine_founds_and_only_if_all_peers_agree() {
        let letters = ['e', 's', 'l', 'x', '-'];
        for number in 0..125 {
            let machines = String::from_iter([1, 5, 25].map(|unit| letters[number / unit % 5]));
            let founds =
                |peer: &&str| matches!(verdict_of(peer, &machines), Some(Verdict::Found { .. }));
            let founders: Vec<&str> = PEERS.into_iter().filter(founds).collect();
            let expected = match machines.as_str() {
                "eee" | "lll" | "see" => vec!["m1:9100"],
                "ese" => vec!["m2:9100"],
                "ees" => vec!["m3:9100"],
                _ => Vec::new(),
            };
            assert_eq!(founders, expected, "{machines}");
        }
    }

    #[test]
    fn only_the_machine_with_the_odd_secret_gives_up() {
        assert_eq!(verdict_of("m1:9100", "exx"), Some(Verdict::WrongSecret));
        let why = "m2:9100: it has another cluster secret; m3:9100: timed out".to_owned();
        assert_eq!(verdict_of("m1:9100", "ex-"), Some(Verdict::Wait(why)));
    }

    #[test]
    fn no_cluster_is_founded_while_the_clocks_differ() {
        let agrees = |wall_ms| {
            check_clock(
                Unjoined {
                    wall_ms,
                    ..Unjoined::default()
                },
                9_000_000..9_000_100,
            )
            .is_ok()
        };
        assert_eq!(
            [0, 9_000_050, 1_800_000, 16_200_000].map(agrees),
            [true, true, false, false]
        );
    }
}
