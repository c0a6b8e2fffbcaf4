//! The master key and the secret keys in a cluster of three voters.

use super::cluster::{Cluster, pause, run};
use cairn_keys::MasterKey;
use cairn_metadata::keys::{HeldKey, KeyStore, Keys};
use cairn_metadata::{KeyError, Machine, Metadata, Planner};
use cairn_model::DiskId;
use cairn_rpc::{DiskRoute, MetadataError, MetadataService};
use cairn_state_testing::{init, user};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GetMasterKey, PutUser, Query, Refusal, User};
use cairn_world::sim::{SimDisk, SimEntropy};
use cairn_world::{Access, Disk as _, OpenMode};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::sync::watch;

pub(crate) const SECRET: &str = "a secret that was stored in clear text";

/// Records the stored key.
#[derive(Clone, Debug, Default)]
struct File(Arc<Mutex<Option<MasterKey>>>);

impl KeyStore for File {
    fn store(&self, key: &MasterKey) -> std::io::Result<()> {
        *self.0.lock().unwrap() = Some(key.clone());
        Ok(())
    }
}

fn alice(secret_key: &str) -> Command {
    let user = User {
        secret_key: secret_key.to_owned(),
        ..user("alice", "alice-key")
    };
    Command::PutUser(PutUser {
        user: Some(user),
        ..Default::default()
    })
}

/// The files of the journal and of snapshots that contain the secret.
pub(crate) fn files_with_secret(disk: &SimDisk) -> Vec<String> {
    let in_folder = |folder: &str| {
        let files = disk.list(folder).unwrap_or_default().into_iter();
        files.map(move |file| format!("{folder}/{file}")).collect()
    };
    let names: Vec<Vec<String>> = ["journal", "snapshots"].map(in_folder).into();
    let contains = |name: &String| {
        let file = disk.open(name, OpenMode::Existing, Access::Direct);
        let len = file.and_then(|file| file.len()).unwrap_or(0);
        let bytes = disk.peek(name, 0, len).unwrap_or_default();
        let secret = SECRET.as_bytes();
        bytes.windows(secret.len()).any(|part| part == secret)
    };
    names.into_iter().flatten().filter(contains).collect()
}

/// A cluster with a user whose secret key is in clear text.
async fn old_cluster(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(seed);
    for id in 1..=3 {
        cluster.add_machine(id);
        cluster.start_with(id, Box::new(Machine)).await;
    }
    cluster.initialize(3).await;
    let leader = cluster.led().await;
    let clock = Arc::new(cluster.clocks[&leader].clone());
    let metadata = Metadata::new(cluster.hosts[&leader].clone(), clock);
    for command in [init(), alice(SECRET)] {
        let reply = metadata.propose(0, 0, command).await.unwrap();
        assert_eq!(reply.refusal(), Refusal::None, "{}", reply.detail);
    }
    cluster
}

/// Starts the background work of a voter.
fn work(
    cluster: &Cluster,
    id: u64,
    held: Option<HeldKey>,
    stop: &watch::Receiver<bool>,
) -> (Arc<Metadata>, File) {
    let (file, entropy) = (File::default(), Arc::new(SimEntropy::new(id)));
    let keys = Keys::new(held, Box::new(file.clone()), entropy);
    let clock = Arc::new(cluster.clocks[&id].clone());
    let metadata = Metadata::new(cluster.hosts[&id].clone(), clock);
    let metadata = Arc::new(metadata.with_keys(Arc::new(keys)));
    let disks = Arc::new(BTreeMap::<DiskId, DiskRoute>::new());
    let planner = Planner::new(Arc::clone(&metadata), disks);
    tokio::spawn(planner.run(stop.clone()));
    (metadata, file)
}

/// A key that an operator gives to a process.
fn given(byte: u8) -> HeldKey {
    HeldKey {
        key: MasterKey::from_bytes(&[byte; 32]).unwrap(),
        is_given: true,
    }
}

async fn master_key(metadata: &Metadata) -> Result<Vec<u8>, MetadataError> {
    let query = Some(Asked::GetMasterKey(GetMasterKey::default()));
    match metadata.query(Query { query }).await?.answer {
        Some(Kind::MasterKey(answer)) => Ok(answer.key.to_vec()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn every_voter_gets_the_key_and_replaces_its_files() {
    run(async {
        let cluster = old_cluster(81).await;
        let (_running, stop) = watch::channel(false);
        let ids = 1..=3;
        for id in ids.clone() {
            assert!(!files_with_secret(&cluster.machines[&id].disk).is_empty());
        }
        let voters: Vec<_> = ids
            .clone()
            .map(|id| work(&cluster, id, None, &stop))
            .collect();
        let found = || -> Vec<String> {
            let disks = ids.clone().map(|id| &cluster.machines[&id].disk);
            disks.flat_map(files_with_secret).collect()
        };
        for _ in 0..600 {
            if found().is_empty() {
                break;
            }
            pause(100).await;
        }
        assert_eq!(found(), Vec::<String>::new());
        let key = master_key(&voters[0].0).await.unwrap();
        for (metadata, file) in &voters {
            assert_eq!(master_key(metadata).await.unwrap(), key);
            let kept = file.0.lock().unwrap().clone().unwrap();
            assert_eq!(kept.as_bytes(), key);
            assert_eq!(metadata.check_key(false), Ok(()));
        }
        // From now on a secret key in clear text does not even reach the log.
        let leader = usize::try_from(cluster.led().await).unwrap() - 1;
        let refused = voters[leader].0.propose(0, 0, alice(SECRET)).await;
        assert!(
            matches!(refused, Err(MetadataError::Unavailable(_))),
            "{refused:?}"
        );
        assert!(found().is_empty());
    });
}

#[test]
#[ignore = "full check: slow"]
fn a_key_of_the_operator_is_not_stored_and_another_one_is_noticed() {
    run(async {
        let cluster = old_cluster(82).await;
        let (_running, stop) = watch::channel(false);
        let leader = cluster.led().await;
        let [second, third] = cluster.followers()[..] else {
            panic!("there are three voters");
        };
        let (_, own) = work(&cluster, leader, Some(given(1)), &stop);
        let (without, file) = work(&cluster, second, None, &stop);
        let (other, _) = work(&cluster, third, Some(given(2)), &stop);
        pause(30_000).await;
        assert_eq!(master_key(&without).await.unwrap(), [1; 32]);
        assert!(own.0.lock().unwrap().is_none() && file.0.lock().unwrap().is_none());
        assert_eq!(other.check_key(false), Err(KeyError::Other));
        assert!(master_key(&other).await.is_err());
    });
}

#[test]
#[ignore = "full check: slow"]
fn a_member_that_restarts_gets_the_key_of_the_operator_again() {
    run(async {
        let mut cluster = old_cluster(83).await;
        let (_running, stop) = watch::channel(false);
        let leader = cluster.led().await;
        let followers = cluster.followers();
        work(&cluster, leader, Some(given(1)), &stop);
        for id in &followers {
            work(&cluster, *id, None, &stop);
        }
        pause(30_000).await;
        let restarting = followers[0];
        cluster.crash(restarting, 1, 0).await;
        cluster.start_with(restarting, Box::new(Machine)).await;
        let (metadata, _) = work(&cluster, restarting, None, &stop);
        pause(15_000).await;
        assert_eq!(master_key(&metadata).await.unwrap(), [1; 32]);
    });
}

#[test]
#[ignore = "full check: slow"]
fn a_key_that_an_operator_gave_to_other_members_is_preferred_to_a_new_one() {
    run(async {
        let cluster = old_cluster(84).await;
        let (_running, stop) = watch::channel(false);
        let leader = cluster.led().await;
        let (without, file) = work(&cluster, leader, None, &stop);
        for id in cluster.followers() {
            work(&cluster, id, Some(given(1)), &stop);
        }
        pause(30_000).await;
        assert_eq!(master_key(&without).await.unwrap(), [1; 32]);
        assert!(file.0.lock().unwrap().is_none());
    });
}

/// Otherwise the member could not start again, because its key would not be that of the cluster.
#[test]
fn a_new_key_waits_for_a_member_that_may_have_one_of_the_operator() {
    run(async {
        let cluster = old_cluster(85).await;
        let leader = cluster.led().await;
        let [away, second] = cluster.followers()[..] else {
            panic!("there are three voters");
        };
        let clock = Arc::new(cluster.clocks[&leader].clone());
        let without_keys = Metadata::new(cluster.hosts[&leader].clone(), clock);
        let disks = Arc::new(BTreeMap::<DiskId, DiskRoute>::new());
        let mut planner = Planner::new(Arc::new(without_keys), disks);
        pause(500).await;
        planner.raise_level().await.unwrap();
        drop(planner);
        let (_running, stop) = watch::channel(false);
        let (given_later, _) = work(&cluster, away, Some(given(1)), &stop);
        cluster.exchange.disconnect(away);
        let (metadata, file) = work(&cluster, leader, None, &stop);
        work(&cluster, second, None, &stop);
        pause(8_000).await;
        assert!(!metadata.has_master_key());
        assert!(file.0.lock().unwrap().is_none());
        let host = cluster.hosts[&away].clone();
        cluster.exchange.connect(away, host);
        pause(10_000).await;
        assert_eq!(master_key(&metadata).await.unwrap(), [1; 32]);
        assert_eq!(given_later.check_key(false), Ok(()));
    });
}
