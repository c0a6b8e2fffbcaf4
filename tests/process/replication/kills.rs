//! Both sides are killed at random while versions are on their way.

use cairn_compat_suite::Client;
use cairn_tests::random::{self, Random};
use cairn_tests::skip::long_run;

use super::bucket::{delete, put};
use super::pair::{Pair, site, wait_for};

const WRITERS: u64 = 4;

/// The long run copies 100,000 versions.
#[test]
fn each_version_arrives_once_and_in_order_although_both_sides_are_killed_at_random() {
    let (rounds, each) = if long_run() { (50, 2_000) } else { (3, 120) };
    let mut random = Random::new(random::seed(0x5e9d));
    let sites = [site(), site()];
    let mut pair = Pair::with_rule(&sites);
    let first_victims = random.below(3);
    for round in 0..rounds {
        write(pair.here(), round, each, &mut random);
        // This ends at once if the source keeps up with the writers.
        let left = each / 4 + random.below(each / 2);
        wait_for(pair.here(), "some versions have arrived", |numbers| {
            numbers.pending_changes.is_some_and(|now| now <= left)
        });
        match (first_victims + round) % 3 {
            0 => pair.kill_and_start_source(),
            1 => {
                pair.kill_target();
                pair.start_target();
            }
            _ => {
                pair.kill_target();
                pair.kill_and_start_source();
                pair.start_target();
            }
        }
    }
    assert_eq!(pair.assert_all_arrives().copied_versions, rounds * each);
}

/// Writes `count` versions and delete markers. Half of the keys are also used in the next round.
fn write(client: &Client, round: u64, count: u64, random: &mut Random) {
    std::thread::scope(|threads| {
        for writer in 0..WRITERS {
            let mut random = Random::new(random.next_u64());
            threads.spawn(move || {
                let mut written: Option<String> = None;
                for number in 0..count / WRITERS {
                    if let Some(key) = written.take().filter(|_| random.below(6) == 0) {
                        delete(client, &key);
                        continue;
                    }
                    let key = format!("{}/{}", round + random.below(2), random.below(count / 6));
                    let text = format!("{round} {writer} {number};");
                    put(client, &key, text.repeat(1 + random.below(400) as usize));
                    written = Some(key);
                }
            });
        }
    });
}
