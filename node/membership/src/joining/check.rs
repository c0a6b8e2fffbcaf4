//! Checks the token, the master key, the address, the clock and the scheme of a process before it joins.
//!
//! The check changes nothing, in the cluster or on the disks, so the corrected command works with the same token. All
//! members in the token are asked, and one approval is enough: a member with a wrong clock or a broken link must not keep
//! a healthy machine out.

use std::time::Duration;

use bytes::Bytes;
use cairn_dirs::growth::Scheme;
use cairn_dirs::identity::node_dir::NodeAddresses;
use cairn_dirs::world::World;
use cairn_host::Fatal;
use cairn_model::{DomainLevel, limits};
use cairn_rpc::quic::join::{self, CallbackPort, JoinError, JoinToken};
use cairn_rpc::quic::{NodeKey, Role, Roles};
use cairn_wire::control::{CheckJoin, ClusterGrowth, Join, JoinChecked};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use super::{IfUnreached, NewMachine, Newcomer, PAUSE, SAY_EVERY};

/// How long the other members may finish their calls after an approval. They would log a failure otherwise.
const OTHERS_WITHIN: Duration = Duration::from_secs(1);
const UNCHANGED: &str = "Nothing was changed, and the token is still valid";

/// What one member says about the join.
#[derive(Debug)]
enum Opinion {
    Approves,
    Refuses(Fatal),
    /// The member does not reach the process yet.
    Unreached(String),
    Later(String),
}

/// The wall time of this machine before a request and after its answer.
#[derive(Clone, Copy, Debug)]
struct RoundTrip {
    sent_ms: u64,
    received_ms: u64,
}

/// Waits until a member can check the join `asked`, which has the public key of `key`.
pub(super) async fn check(
    newcomer: &Newcomer<'_>,
    asked: Join,
    key: &NodeKey,
    token: &JoinToken,
    world: &World,
) -> Result<(), Fatal> {
    let open = |NodeAddresses { listen, .. }: &NodeAddresses| {
        CallbackPort::open(*listen, key, None, &world.clock)
            .map_err(|error| Fatal::new(format!("cannot listen on {listen} (UDP)"), error))
    };
    let port = newcomer.addresses.map(open).transpose()?;
    let proof = newcomer
        .master_key
        .map(|master| master.proof_for(&key.public().0));
    let request = CheckJoin {
        join: Some(asked),
        key_proof: proof.map_or_else(Bytes::new, |proof| Bytes::copy_from_slice(&proof)),
    };
    let mut tries = 0;
    let checked = loop {
        match decide(ask_all(newcomer, &request, key, token, world).await) {
            Opinion::Approves => break Ok(()),
            Opinion::Refuses(why) => break Err(why),
            Opinion::Unreached(why) | Opinion::Later(why) if tries % SAY_EVERY == 0 => {
                tracing::info!(why, "not admitted yet");
            }
            Opinion::Unreached(_) | Opinion::Later(_) => {}
        }
        tries += 1;
        world.clock.sleep(PAUSE).await;
    };
    if let Some(port) = port {
        port.close(&world.clock).await;
    }
    checked
}

async fn ask_all(
    newcomer: &Newcomer<'_>,
    request: &CheckJoin,
    key: &NodeKey,
    token: &JoinToken,
    world: &World,
) -> Vec<Opinion> {
    let mut asking = FuturesUnordered::new();
    for member in &token.addresses {
        asking.push(async move {
            let sent_ms = world.clock.wall();
            let answer = join::check(member, token, request.clone(), key, &world.clock).await;
            let trip = RoundTrip {
                sent_ms,
                received_ms: world.clock.wall(),
            };
            let checked = answer.as_ref().ok();
            let growth = checked.and_then(|checked| checked.growth.as_ref());
            if let Some((machine, growth)) = newcomer.machine.zip(growth)
                && let Err(refusal) = check_scheme(machine, newcomer.roles, growth)
            {
                return Opinion::Refuses(refusal);
            }
            judge(
                answer,
                member,
                newcomer.addresses,
                newcomer.if_unreached,
                trip,
            )
        });
    }
    let mut opinions = Vec::new();
    while let Some(opinion) = asking.next().await {
        if matches!(opinion, Opinion::Approves) {
            tokio::select! {
                _ = asking.count() => {}
                () = world.clock.sleep(OTHERS_WITHIN) => {}
            }
            return vec![opinion];
        }
        opinions.push(opinion);
    }
    opinions
}

/// Refuses a machine that would make new objects less safe, unless the operator has chosen a scheme.
fn check_scheme(machine: NewMachine, roles: Roles, growth: &ClusterGrowth) -> Result<(), Fatal> {
    let Some(current) = growth.standard.as_ref().and_then(Scheme::of) else {
        return Ok(());
    };
    let choice = machine.choice;
    if current.survives(DomainLevel::Node)
        || choice.keeps(current)
        || (growth.is_scheme_chosen && choice.coding.is_none())
    {
        return Ok(());
    }
    if !roles.has(Role::Gateway) {
        let why = format!(
            "with the scheme {} and the failure domain {}, the loss of this node would lose objects, and a storage node cannot change the scheme. {UNCHANGED}. Join with {}, and then run `cairn admin coding set SCHEME --failure-domain node`",
            current.coding,
            current.domain,
            current.keeping_options()
        );
        return Err(Fatal::new("join", why));
    }
    let known = growth.machine_disks.iter().map(|disks| *disks as usize);
    let mut machines: Vec<usize> = known.take(limits::DISKS_MAX).collect();
    // The peers that have yet to join are assumed to be like this machine.
    machines.resize(machine.peers.max(machines.len() + 1), machine.disks);
    choice
        .decide(current, DomainLevel::Node, &machines)
        .map(drop)
}

/// The opinion that counts among those of all members.
fn decide(opinions: Vec<Opinion>) -> Opinion {
    let rank = |opinion: &Opinion| match opinion {
        Opinion::Approves => 0,
        Opinion::Refuses(_) => 1,
        Opinion::Unreached(_) => 2,
        Opinion::Later(_) => 3,
    };
    let decisive = opinions.into_iter().min_by_key(rank);
    decisive.unwrap_or_else(|| Opinion::Later("the token names no member".to_owned()))
}

fn judge(
    answer: Result<JoinChecked, JoinError>,
    member: &str,
    addresses: Option<&NodeAddresses>,
    if_unreached: IfUnreached,
    trip: RoundTrip,
) -> Opinion {
    let checked = match answer {
        Ok(checked) => checked,
        Err(JoinError::Later(why)) => return Opinion::Later(why),
        Err(refused @ JoinError::Refused(_)) => {
            let why = format!("{refused}. Nothing was changed");
            return Opinion::Refuses(Fatal::new("join", why));
        }
    };
    if let Some(NodeAddresses { advertised, listen }) = addresses.filter(|_| checked.is_unreached) {
        let why = format!(
            "--advertise {advertised}: the member at {member} called this address and did not reach this process, which listens on {listen} (UDP). The member sees this machine as {}. Advertise an address of this machine, and open its UDP port in the firewall",
            checked.seen_as
        );
        return match if_unreached {
            IfUnreached::Fail => Opinion::Refuses(Fatal::from_text(format!("{why}. {UNCHANGED}"))),
            IfUnreached::Wait => Opinion::Unreached(why),
        };
    }
    // The member has read its clock at some moment of the round trip, so a slow answer never looks like a wrong clock.
    let ahead_ms = trip.sent_ms.saturating_sub(checked.wall_ms);
    let behind_ms = checked.wall_ms.saturating_sub(trip.received_ms);
    let (offset_ms, direction) = (ahead_ms, "ahead of").max((behind_ms, "behind"));
    if offset_ms > limits::CLOCK_SKEW_MAX_MS {
        let why = format!(
            "the clock of this machine is {} seconds {direction} the clock of the member at {member}, and at most {} seconds are allowed. Synchronise both clocks, for example with `timedatectl set-ntp true`. {UNCHANGED}",
            offset_ms.div_ceil(1_000),
            limits::CLOCK_SKEW_MAX_MS / 1_000
        );
        return Opinion::Refuses(Fatal::new("join", why));
    }
    Opinion::Approves
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(wall_ms: u64, is_unreached: bool) -> String {
        let addresses = NodeAddresses {
            advertised: "m2:9100".to_owned(),
            listen: "[::]:9100".parse().unwrap(),
        };
        let checked = JoinChecked {
            wall_ms,
            is_unreached,
            seen_as: "10.0.0.3".to_owned(),
            growth: None,
        };
        // The machine has stalled for a minute.
        let trip = RoundTrip {
            sent_ms: 100_000,
            received_ms: 160_000,
        };
        match judge(
            Ok(checked),
            "m1:9100",
            Some(&addresses),
            IfUnreached::Fail,
            trip,
        ) {
            Opinion::Approves => String::new(),
            Opinion::Refuses(why) => why.to_string(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn only_a_clock_that_is_certainly_wrong_is_refused() {
        for wall_ms in [95_000, 130_000, 165_000] {
            assert_eq!(judged(wall_ms, false), "");
        }
        assert!(judged(40_000, false).contains("60 seconds ahead of"));
        assert!(judged(166_000, false).contains("6 seconds behind"));
    }

    #[test]
    fn a_wrong_address_is_refused_with_the_one_that_the_member_sees() {
        let refused = judged(130_000, true);
        assert!(refused.starts_with("--advertise m2:9100: "), "{refused}");
        assert!(refused.contains("as 10.0.0.3"), "{refused}");
    }

    #[test]
    fn a_machine_joins_an_unprotected_store_only_with_a_chosen_scheme() {
        let join = |roles: &[Role], coding: &str, peers, is_scheme_chosen| {
            let growth = ClusterGrowth {
                standard: Some(cairn_wire::metadata::StorageClass {
                    coding: cairn_model::Coding::new(1, 0).ok().map(Into::into),
                    ..Default::default()
                }),
                machine_disks: vec![1],
                is_scheme_chosen,
            };
            let choice = cairn_dirs::growth::SchemeChoice {
                coding: cairn_model::Coding::parse(coding).ok(),
                ..Default::default()
            };
            let machine = NewMachine {
                disks: 1,
                peers,
                choice,
            };
            check_scheme(machine, Roles::of(roles), &growth).is_ok()
        };
        assert!(!join(&Role::ALL, "", 0, false));
        assert!(join(&Role::ALL, "", 3, true));
        assert!(join(&Role::ALL, "1+1", 0, false));
        assert!(!join(&Role::ALL, "1+2", 0, true));
        assert!(join(&Role::ALL, "1+2", 3, false));
        assert!(!join(&[Role::StorageNode], "1+1", 0, false));
        assert!(join(&[Role::StorageNode], "1+0", 0, false));
    }

    #[test]
    fn an_approval_outweighs_a_refusal_which_outweighs_a_delay() {
        let refuses = || Opinion::Refuses(Fatal::new("join", "no"));
        let later = || Opinion::Later(String::new());
        let decided = decide(vec![refuses(), Opinion::Approves]);
        assert!(matches!(decided, Opinion::Approves));
        let decided = decide(vec![later(), refuses()]);
        assert!(matches!(decided, Opinion::Refuses(_)));
    }
}
