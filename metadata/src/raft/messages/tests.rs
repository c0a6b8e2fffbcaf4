use super::*;
use crate::raft::types::RaftNode;
use crate::raft::types::{EntryBytes, MembershipMessage};
use openraft::{EntryPayload, Membership};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

mod format;

fn a_vote(term: u64, node: u64, committed: bool) -> RaftVote {
    vote_in(crate::journal::Vote {
        term,
        leader: node,
        committed,
    })
}

fn at(index: u64) -> RaftLogId {
    log_id(LogPosition {
        term: 3,
        leader: 7,
        index,
    })
}

fn proposal(index: u64, len: usize) -> RaftEntry {
    RaftEntry {
        log_id: at(index),
        payload: EntryPayload::Normal(EntryBytes(Bytes::from(vec![index as u8; len]))),
    }
}

fn request(previous: Option<u64>, entries: Vec<RaftEntry>) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest {
        vote: a_vote(3, 7, true),
        prev_log_id: previous.map(at),
        entries,
        leader_commit: Some(at(4)),
    }
}

fn through_bytes(call: Call) -> Call {
    let message = CallMessage {
        cluster_id: Bytes::from_static(&[9; 16]),
        from: 7,
        to: 2,
        standing: None,
        call: Some(call),
    };
    let read = read_call(message.encode_to_vec().into()).unwrap();
    assert_eq!(read, message);
    read.call.unwrap()
}

#[test]
fn a_request_with_entries_is_read_back() {
    let membership = Membership::new(
        vec![BTreeSet::from([1, 2])],
        BTreeMap::from([(1, RaftNode::new("a")), (2, RaftNode::new("b"))]),
    )
    .unwrap();
    let mut entries = vec![proposal(10, 5), proposal(11, 0), proposal(12, 3)];
    entries[1].payload = EntryPayload::Blank;
    entries[2].payload = EntryPayload::Membership(membership.clone());
    let sent = request(Some(9), entries.clone());
    let (message, cut) = write_append(&sent);
    assert_eq!(cut, None);
    let Call::Append(message) = through_bytes(Call::Append(message)) else {
        panic!("another call");
    };
    let got = read_append(message, 7).unwrap();
    assert_eq!(format!("{got:?}"), format!("{sent:?}"));
    let EntryPayload::Membership(got) = &got.entries[2].payload else {
        panic!("another payload");
    };
    assert_eq!(
        MembershipMessage::from(got),
        MembershipMessage::from(&membership)
    );
}

#[test]
fn entries_that_do_not_fit_into_a_message_are_left_out() {
    let len = usize::try_from(limits::ENTRY_LEN_MAX).unwrap();
    let sent = request(Some(0), (1..=8).map(|index| proposal(index, len)).collect());
    let (message, cut) = write_append(&sent);
    assert_eq!(cut, Some(at(3)), "three of 256 KiB fit");
    assert!(message.encoded_len() as u64 + 4_096 < limits::WIRE_PAYLOAD_MAX);
    assert_eq!(read_append(message, 7).unwrap().entries.len(), 3);
    let many = (1..=80_000).map(|index| proposal(index, 1)).collect();
    let (message, cut) = write_append(&request(Some(0), many));
    assert!(cut.is_some());
    assert!(message.encoded_len() as u64 + 4_096 < limits::WIRE_PAYLOAD_MAX);
}

fn refused(from: u64, request: &AppendEntriesRequest<TypeConfig>) -> &'static str {
    let (message, _) = write_append(request);
    read_append(message, from).unwrap_err().0
}

#[test]
fn invalid_requests_are_refused() {
    let follow = "entries that do not follow each other";
    let lead = "a leader's message from one that does not lead";
    let good = request(Some(9), vec![proposal(10, 1), proposal(11, 1)]);
    assert_eq!(refused(6, &good), lead);
    let mut bad = good.clone();
    bad.vote = a_vote(3, 7, false);
    assert_eq!(refused(7, &bad), lead);
    let mut bad = good.clone();
    bad.entries.swap(0, 1);
    assert_eq!(refused(7, &bad), follow);
    let mut bad = good.clone();
    bad.entries[1] = proposal(12, 1);
    assert_eq!(refused(7, &bad), follow);
    let mut bad = good.clone();
    bad.prev_log_id = None;
    assert_eq!(refused(7, &bad), follow);
    let mut bad = good.clone();
    bad.prev_log_id = Some(at(u64::MAX));
    assert_eq!(refused(7, &bad), follow);
    let mut bad = good.clone();
    bad.vote = a_vote(2, 7, true);
    assert_eq!(
        refused(7, &bad),
        follow,
        "of a later term than its leader's"
    );
    let long = usize::try_from(limits::ENTRY_LEN_MAX).unwrap() + 1;
    let bad = request(Some(9), vec![proposal(10, long)]);
    assert_eq!(refused(7, &bad), "an entry that is too long");
}

fn partial_success(upto: u64) -> Appended {
    Appended {
        kind: PARTIAL,
        upto: write_log_id(Some(&at(upto))),
        ..Appended::default()
    }
}

#[test]
fn answers_are_read_back() {
    let (previous, last) = (at(4), at(6));
    let conflict = AppendError::Conflict {
        log_id: previous,
        hint: None,
    };
    let conflict_message = write_appended(&Err(conflict.clone()));
    assert!(read_appended(&conflict_message, None, Some(last)).is_err());
    for result in [
        Ok(Some(last)),
        Err(conflict),
        Err(AppendError::HigherVote(a_vote(9, 1, true))),
    ] {
        let bytes = write_answer(Answer::Appended(write_appended(&result)), None);
        let Answer::Appended(read) = read_answer(bytes).unwrap().0 else {
            panic!("another answer");
        };
        assert_eq!(read_appended(&read, Some(previous), Some(last)), Ok(result));
    }
    let partial = read_appended(&partial_success(5), Some(previous), Some(last));
    assert_eq!(partial, Ok(Ok(Some(at(5)))));
    let response = VoteResponse::new(a_vote(4, 2, false), Some(at(8)), true);
    let bytes = write_answer(Answer::Ballot(write_ballot_answer(&response)), None);
    let Answer::Ballot(read) = read_answer(bytes).unwrap().0 else {
        panic!("another answer");
    };
    assert_eq!(read_ballot_answer(&read).unwrap(), response);
    assert!(read_appended(&Appended::default(), None, None).is_err());
    assert!(read_answer(Bytes::new()).is_err());
}

#[test]
fn a_candidate_can_only_ask_for_itself() {
    let mut request = VoteRequest::new(a_vote(4, 7, false), Some(at(8)));
    let own = a_vote(3, 1, true);
    request.leadership_transfer_from = Some(own);
    let Call::Vote(message) = through_bytes(Call::Vote(write_ballot(&request))) else {
        panic!("another call");
    };
    assert_eq!(read_ballot(&message, 7, own).unwrap(), request);
    assert!(read_ballot(&message, 6, own).is_err());
    let elected = VoteRequest::new(a_vote(4, 7, true), None);
    assert!(read_ballot(&write_ballot(&elected), 7, own).is_err());
}

fn piece(offset: u64, data: &[u8]) -> SnapshotPiece {
    SnapshotPiece {
        vote: a_vote(3, 7, true),
        position: Some(position(&at(100))),
        len: 1_000,
        at: offset,
        data: Bytes::copy_from_slice(data),
    }
}

#[test]
fn pieces_are_checked() {
    let good = piece(500, &[1; 500]);
    let message = write_piece(good.clone());
    assert_eq!(read_piece(message.clone(), 7).unwrap(), good);
    assert!(read_piece(message.clone(), 8).is_err(), "not its leader");
    let mut bad = message.clone();
    bad.data = Bytes::from(vec![2; 500]);
    assert!(read_piece(bad, 7).is_err(), "other bytes");
    let mut bad = message;
    bad.at = 400;
    assert!(read_piece(bad, 7).is_err(), "elsewhere");
    assert!(read_piece(write_piece(piece(501, &[1; 500])), 7).is_err());
    assert!(read_piece(write_piece(piece(u64::MAX, &[1])), 7).is_err());
}

#[test]
fn the_length_of_messages_is_limited() {
    let long = Bytes::from(vec![
        0;
        usize::try_from(limits::WIRE_PAYLOAD_MAX).unwrap() + 1
    ]);
    assert!(read_call(long.clone()).is_err());
    assert!(read_answer(long).is_err());
}

proptest! {
    #[test]
    fn random_bytes_cause_no_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        let bytes = Bytes::from(bytes);
        let _ = read_answer(bytes.clone());
        if let Ok(CallMessage { call: Some(call), from, .. }) = read_call(bytes) {
            understand(call, from);
        }
    }

    /// Protobuf skips unknown fields, so a few random strings are valid messages. None of them carries the sender's vote.
    #[test]
    fn random_bytes_are_refused(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        const SENDER: u64 = 0x5eed_5eed_5eed_5eed;
        let bytes = bytes.as_slice();
        prop_assert!(!Append::decode(bytes).is_ok_and(|message| read_append(message, SENDER).is_ok()));
        prop_assert!(!Transfer::decode(bytes).is_ok_and(|message| read_transfer(&message, SENDER).is_ok()));
    }

    #[test]
    fn a_call_that_ends_within_its_entries_is_refused(missing in 1usize..20) {
        let sent = request(Some(9), vec![proposal(10, 20)]);
        let message = CallMessage {
            call: Some(Call::Append(write_append(&sent).0)),
            ..CallMessage::default()
        };
        let bytes = Bytes::from(message.encode_to_vec());
        prop_assert!(read_call(bytes.clone()).is_ok());
        prop_assert!(read_call(bytes.slice(..bytes.len() - missing)).is_err());
    }

    #[test]
    fn a_flipped_bit_causes_no_panic(at in 0usize..400, bit in 0u8..8, entries in 0u64..5) {
        let sent = request(Some(9), (10..10 + entries).map(|index| proposal(index, 20)).collect());
        let message = CallMessage {
            cluster_id: Bytes::from_static(&[9; 16]),
            from: 7,
            to: 2,
            standing: None,
            call: Some(Call::Append(write_append(&sent).0)),
        };
        let mut bytes = message.encode_to_vec();
        let at = at % bytes.len();
        bytes[at] ^= 1 << bit;
        if let Ok(CallMessage { call: Some(call), from, .. }) = read_call(bytes.into()) {
            understand(call, from);
        }
    }
}

fn understand(call: Call, from: u64) {
    match call {
        Call::Append(message) => drop(read_append(message, from)),
        Call::Vote(message) | Call::PreVote(message) => {
            drop(read_ballot(&message, from, a_vote(3, 1, true)))
        }
        Call::Piece(message) => drop(read_piece(message, from)),
        Call::Transfer(message) => drop(read_transfer(&message, from)),
        Call::MasterKey(message) => drop(read_leader(message.vote, from)),
        Call::Abort(_)
        | Call::ReadIndex(_)
        | Call::Clock(_)
        | Call::SteadyClock(_)
        | Call::Hashes(_) => {}
    }
}
