//! Join tokens, the registration of nodes and disks, and the first partition table.

use cairn_wire::metadata::{
    AddDisks, ClusterAnswer, GetCluster, MoveNode, Node, PlaceTable, PoolRule, PutJoinToken,
    RegisterNode, Role, SetCoding,
};
use cairn_wire::pools::STANDARD;

use super::*;
use crate::keyspace::node::{JoinTokenKey, NodeKey};
use crate::keyspace::partition::PartitionKey;

const STORAGE: u32 = Role::Storage as u32;
const GATEWAY: u32 = Role::Gateway as u32;
const HOUR: u64 = 3_600_000;

/// A cluster that was created without disks, coded 2+1.
fn born() -> State {
    let mut state = State {
        now_ms: 1_000_000,
        ..State::default()
    };
    let Command::InitCluster(whole) = init() else {
        unreachable!()
    };
    state.done(Command::InitCluster(InitCluster {
        disks: vec![],
        slots: Bytes::new(),
        ..whole
    }));
    state
}

fn view(state: &State) -> ClusterAnswer {
    let query = Query {
        query: Some(Asked::GetCluster(GetCluster {})),
    };
    match query::answer(state, query).unwrap().answer {
        Some(Kind::Cluster(cluster)) => cluster,
        other => panic!("{other:?}"),
    }
}

fn token(name: u8, roles: u32, lifetime_ms: u64) -> Command {
    Command::PutJoinToken(PutJoinToken {
        digest: vec![name; 32].into(),
        roles,
        lifetime_ms,
        creator: 0,
    })
}

fn node(id: u64, roles: u32) -> Node {
    Node {
        node: id,
        address: format!("10.0.0.{id}:9100"),
        public_key: vec![u8::try_from(id).unwrap(); 32].into(),
        zone: format!("zone {}", id % 3),
        roles,
        joined_ms: 0,
        left_disks: Vec::new(),
    }
}

fn register(token: u8, node: Node) -> Command {
    Command::RegisterNode(RegisterNode {
        token: vec![token; 32].into(),
        node: Some(node),
    })
}

fn join(state: &mut State, id: u64, roles: u32) {
    let name = u8::try_from(id).unwrap();
    state.done(token(name, roles, HOUR));
    state.done(register(name, node(id, roles)));
}

fn disk(name: u8, node: u64) -> Disk {
    Disk {
        disk: vec![name; 16].into(),
        node,
        zone: String::new(),
    }
}

fn add(disks: Vec<Disk>) -> Command {
    Command::AddDisks(AddDisks { disks })
}

#[test]
fn a_token_takes_in_one_node_and_is_spent() {
    let mut state = born();
    state.done(token(1, STORAGE, HOUR));
    state.done(register(1, node(7, STORAGE)));
    assert!(state.rows_of::<JoinTokenKey>().is_empty());
    let known = view(&state).nodes;
    assert_eq!(known.len(), 1);
    assert_eq!(known[0].joined_ms, state.now_ms);
    let again = state.run(register(1, node(8, STORAGE)));
    assert_eq!(again.refusal(), Refusal::NoSuchToken);
    state.done(register(1, node(7, STORAGE)));
    assert_eq!(
        state.rows_of::<NodeKey>().len(),
        1,
        "the same word again changes nothing"
    );
}

#[test]
fn a_token_is_for_its_roles_and_its_time() {
    let mut state = born();
    state.done(token(1, GATEWAY, HOUR));
    for roles in [STORAGE, STORAGE | GATEWAY] {
        let refused = state.run(register(1, node(7, roles)));
        assert_eq!(refused.refusal(), Refusal::NoSuchToken, "{roles}");
    }
    state.now_ms += HOUR;
    let late = state.run(register(1, node(7, GATEWAY)));
    assert_eq!(late.refusal(), Refusal::NoSuchToken);
    state.done(token(2, GATEWAY, HOUR));
    assert_eq!(
        state.rows_of::<JoinTokenKey>().len(),
        1,
        "the one past its end went"
    );
    state.done(register(2, node(7, GATEWAY)));
}

#[test]
fn an_id_and_a_key_are_one_nodes_for_ever() {
    let mut state = born();
    join(&mut state, 7, STORAGE);
    state.done(token(9, STORAGE | GATEWAY, HOUR));
    let other_key = Node {
        public_key: vec![9; 32].into(),
        ..node(7, STORAGE)
    };
    let other_id = Node {
        public_key: vec![7; 32].into(),
        ..node(9, STORAGE)
    };
    let other_role = node(7, GATEWAY);
    for stranger in [other_key, other_id, other_role] {
        let refused = state.run(register(9, stranger));
        assert_eq!(refused.refusal(), Refusal::NodeConflict);
    }
    assert_eq!(state.rows_of::<JoinTokenKey>().len(), 1, "nothing is spent");
}

#[test]
fn invalid_nodes_and_tokens_are_refused() {
    let mut state = born();
    let wrong = [
        token(1, 0, HOUR),
        token(1, 8, HOUR),
        token(1, STORAGE, 0),
        token(1, STORAGE, limits::JOIN_TOKEN_MS_MAX + 1),
        Command::PutJoinToken(PutJoinToken {
            digest: Bytes::from_static(b"short"),
            roles: STORAGE,
            lifetime_ms: HOUR,
            creator: 0,
        }),
    ];
    for command in wrong {
        assert_eq!(state.run(command).refusal(), Refusal::Malformed);
    }
    state.done(token(1, STORAGE | GATEWAY, HOUR));
    let broken = |change: fn(&mut Node)| {
        let mut node = node(7, STORAGE);
        change(&mut node);
        node
    };
    let nodes = [
        broken(|node| node.node = 0),
        broken(|node| node.public_key = Bytes::from_static(b"short")),
        broken(|node| node.roles = 0),
        broken(|node| node.address.clear()),
        broken(|node| node.address = "a".repeat(limits::ADDRESS_LEN_MAX + 1)),
        broken(|node| node.zone = "z".repeat(limits::ZONE_LEN_MAX + 1)),
    ];
    for node in nodes {
        let refused = state.run(register(1, node.clone()));
        assert_eq!(refused.refusal(), Refusal::Malformed, "{node:?}");
    }
    let mut gateway = node(7, GATEWAY);
    gateway.address.clear();
    state.done(register(1, gateway));
}

#[test]
fn tokens_are_bounded_and_those_past_their_end_make_room() {
    let mut state = born();
    let numbered = |number: usize| {
        let mut digest = vec![0; 32];
        digest[..8].copy_from_slice(&number.to_be_bytes());
        Command::PutJoinToken(PutJoinToken {
            digest: digest.into(),
            roles: STORAGE,
            lifetime_ms: HOUR,
            creator: 0,
        })
    };
    for number in 0..limits::JOIN_TOKENS_MAX {
        state.done(numbered(number));
    }
    let more = numbered(limits::JOIN_TOKENS_MAX);
    assert_eq!(state.run(more.clone()).refusal(), Refusal::TooMany);
    state.now_ms += HOUR;
    state.done(more);
}

#[test]
fn a_node_tells_where_it_is_now() {
    let mut state = born();
    join(&mut state, 7, STORAGE);
    let to = |node: u64, address: &str| {
        Command::MoveNode(MoveNode {
            node,
            address: address.into(),
        })
    };
    state.done(to(7, "10.1.1.1:9100"));
    assert_eq!(view(&state).nodes[0].address, "10.1.1.1:9100");
    assert_eq!(state.run(to(8, "x:1")).refusal(), Refusal::NoSuchNode);
    assert_eq!(state.run(to(7, "")).refusal(), Refusal::Malformed);
}

#[test]
fn disks_join_with_their_node_and_in_its_zone() {
    let mut state = born();
    join(&mut state, 7, STORAGE);
    join(&mut state, 8, GATEWAY);
    join(&mut state, 9, STORAGE);
    state.done(add(vec![disk(1, 7), disk(2, 7)]));
    state.done(add(vec![disk(2, 7), disk(3, 9)]));
    let members = view(&state).disks;
    let seats: Vec<(u8, u64, &str)> = members
        .iter()
        .map(|disk| (disk.disk[0], disk.node, disk.zone.as_str()))
        .collect();
    assert_eq!(
        seats,
        [(1, 7, "zone 1"), (2, 7, "zone 1"), (3, 9, "zone 0")]
    );
    let refusals = [
        (disk(1, 9), Refusal::NodeConflict),
        (disk(4, 6), Refusal::NoSuchNode),
        (disk(4, 8), Refusal::Malformed),
    ];
    for (disk, refusal) in refusals {
        assert_eq!(state.run(add(vec![disk])).refusal(), refusal);
    }
    assert_eq!(view(&state).disks.len(), 3, "an entry is done whole or not");
}

#[test]
fn the_first_table_is_placed_once_on_members_alone() {
    let mut state = born();
    join(&mut state, 7, STORAGE);
    state.done(add(vec![disk(1, 7), disk(2, 7), disk(3, 7)]));
    assert!(view(&state).partitions.is_empty());
    let place = |slots: &[u8]| {
        Command::PlaceTable(PlaceTable {
            slots: Bytes::copy_from_slice(slots),
            ..PlaceTable::default()
        })
    };
    let good = [0, 0, 0, 1, 0, 2].repeat(4);
    let beyond = [0, 0, 0, 1, 0, 3].repeat(4);
    let twice = [0, 0, 0, 1, 0, 1].repeat(4);
    for wrong in [&beyond, &twice, &good[..23].to_vec(), &vec![]] {
        assert_eq!(state.run(place(wrong)).refusal(), Refusal::Malformed);
    }
    state.done(place(&good));
    assert_eq!(view(&state).partitions.len(), 4);
    let again = state.run(place(&good));
    assert_eq!(again.refusal(), Refusal::AlreadyInitialized);
    assert_eq!(state.rows_of::<PartitionKey>().len(), 4);
}

/// Three nodes with two disks each, in a cluster at this level that waits for the table of 3+3 across nodes.
fn waiting(level: u32) -> State {
    let Command::InitCluster(mut cluster) = init() else {
        unreachable!()
    };
    (cluster.disks, cluster.slots) = (Vec::new(), Bytes::new());
    cluster.classes[0].coding = Some(cairn_model::Coding::parse("3+3").unwrap().into());
    cluster.classes[0].domain = "node".into();
    let mut state = State {
        now_ms: 1_000_000,
        ..State::default()
    };
    state.done(Command::InitCluster(cluster));
    let mut state = state.raised_to(level);
    for node in 7..=9 {
        join(&mut state, node, STORAGE);
    }
    let disks = (0..6).map(|name: u8| disk(name + 1, u64::from(name % 3 + 7)));
    state.done(add(disks.collect()));
    state
}

/// A table whose rows have the first disks.
fn first_disks(shards: u8) -> Bytes {
    let row: Vec<u8> = (0..shards).flat_map(|at| [0, at]).collect();
    row.repeat(4).into()
}

#[test]
fn the_first_table_may_have_several_shards_on_a_node() {
    let place = |shards_per_domain| {
        Command::PlaceTable(PlaceTable {
            slots: first_disks(6),
            disks: Vec::new(),
            shards_per_domain,
        })
    };
    for (level, most) in [(20, 1), (21, 2)] {
        let mut state = waiting(level);
        state.done(place(2));
        let cluster = view(&state);
        assert_eq!(cluster.pool_set().rule(0).unwrap().most_shards(), most);
    }
    assert_eq!(waiting(21).run(place(4)).refusal(), Refusal::Malformed);
}

#[test]
fn another_coding_ends_the_wait_for_the_first_table() {
    let coding = cairn_model::Coding::parse("2+1").unwrap();
    let set = |state: &mut State| {
        let command = Command::SetCoding(SetCoding {
            storage_class: STANDARD.into(),
            coding: Some(coding.into()),
            rule: Some(PoolRule {
                domain: "node".into(),
                shards_per_domain: 1,
                ..PoolRule::default()
            }),
            slots: first_disks(3),
            disks: view(state).disks.into_iter().map(|one| one.disk).collect(),
            origin: None,
        });
        let session = state.begin();
        state.run_in(session, command).refusal()
    };
    assert_eq!(set(&mut waiting(20)), Refusal::TooSoon);
    let mut state = waiting(21);
    assert_eq!(set(&mut state), Refusal::None);
    let cluster = view(&state);
    assert_eq!((cluster.partitions.len(), cluster.pools.len()), (4, 0));
    assert_eq!(
        cluster.pool_set().of_class(STANDARD).unwrap().coding,
        coding
    );
}

#[test]
fn nothing_is_stored_before_there_is_a_table() {
    let mut state = born();
    state.done(Command::PutUser(PutUser {
        user: Some(user("alice", "alice-key")),
        ..Default::default()
    }));
    state.done(create_bucket("photos", "alice"));
    let session = state.begin();
    let put = state.put(session, "a", &[1]);
    assert_eq!(state.run_in(session, put).refusal(), Refusal::RetryUpload);
}

const VOTER: u32 = STORAGE | Role::Metadata as u32;

fn roles_of(state: &State, id: u64) -> Option<u32> {
    state.row(&NodeKey(id)).map(|row| row.roles)
}

fn lose(node: u64) -> Command {
    Command::LoseNode(cairn_wire::metadata::LoseNode { node })
}

#[test]
fn a_former_voter_gets_its_role_back_for_a_token() {
    for (level, expected) in [(20, Refusal::NodeConflict), (21, Refusal::None)] {
        let mut state = born().raised_to(level);
        join(&mut state, 1, STORAGE);
        assert_ne!(
            state.run(register(9, node(1, VOTER))).refusal(),
            Refusal::None
        );
        state.done(token(8, STORAGE, HOUR));
        assert_ne!(
            state.run(register(8, node(1, VOTER))).refusal(),
            Refusal::None
        );
        state.done(token(9, VOTER, HOUR));
        let stranger = Node {
            node: 1,
            ..node(2, VOTER)
        };
        assert_eq!(
            state.run(register(9, stranger)).refusal(),
            Refusal::NodeConflict
        );
        assert_eq!(state.run(register(9, node(1, VOTER))).refusal(), expected);
        assert_eq!(roles_of(&state, 1) == Some(VOTER), level == 21);
    }
}

#[test]
fn a_lost_node_has_no_role_and_leaves_with_its_last_disk() {
    let mut state = born().raised_to(21);
    for id in 1..=3 {
        join(&mut state, id, VOTER);
    }
    let disk = |name: u8| Bytes::from(vec![name; 16]);
    let disks = [7, 8].map(|name| Disk {
        disk: disk(name),
        node: 2,
        zone: String::new(),
    });
    let disks = disks.to_vec();
    state.done(Command::AddDisks(AddDisks { disks }));
    state.done(lose(2));
    state.done(lose(2));
    let leaving = view(&state).leaving;
    assert!(leaving.len() == 2 && leaving.iter().all(|one| one.lost));
    state.done(token(9, VOTER, HOUR));
    let back = register(9, node(2, Role::Metadata as u32));
    assert_eq!(state.run(back).refusal(), Refusal::NodeConflict);
    for name in [7, 8] {
        assert_eq!(roles_of(&state, 2), Some(0));
        let disk = disk(name);
        state.done(Command::RemoveDisk(cairn_wire::metadata::RemoveDisk {
            disk,
        }));
    }
    state.done(lose(3));
    assert_eq!([2, 3].map(|id| roles_of(&state, id)), [None, None]);
    assert_eq!(state.run(lose(3)).refusal(), Refusal::NoSuchNode);
    assert_eq!(state.run(lose(1)).refusal(), Refusal::InUse);
}
