//! The encoding of the messages, which members with other builds must understand.

use super::*;

/// The fields of a call before its kind: the cluster, the caller and the receiver.
const ENVELOPE: &str = "0a100909090909090909090909090909090910071802";

fn calls() -> Vec<(Call, &'static str)> {
    let append = write_append(&request(Some(9), vec![proposal(10, 2)])).0;
    let mut candidate = VoteRequest::new(a_vote(4, 7, false), Some(at(8)));
    candidate.leadership_transfer_from = Some(a_vote(3, 1, true));
    let transfer = TransferLeaderRequest::new(a_vote(3, 7, true), 2, Some(at(8)));
    vec![
        (
            Call::Append(append),
            "22270a0608031007180112060803100718091a0d0a0608031007180a1203010a0a2206080310071804",
        ),
        (
            Call::Vote(write_ballot(&candidate)),
            "2a100a040804100712060803100718081801",
        ),
        (
            Call::PreVote(write_ballot(&candidate)),
            "32100a040804100712060803100718081801",
        ),
        (
            Call::Piece(write_piece(piece(500, &[1, 1]))),
            "3a230a06080310071801120608031007186418e80720f4032a02010131c3209b1596b49ab0",
        ),
        (Call::Abort(Empty {}), "4200"),
        (Call::ReadIndex(Empty {}), "4a00"),
        (Call::Clock(Empty {}), "5200"),
        (Call::Hashes(Empty {}), "5a00"),
        (
            Call::Transfer(write_transfer(&transfer)),
            "62120a0608031007180110021a06080310071808",
        ),
        (
            Call::MasterKey(MasterKeyMessage {
                vote: Some(write_vote(&a_vote(3, 7, true))),
                key: Bytes::from_static(&[1, 2, 3]),
                is_given: true,
                ..MasterKeyMessage::default()
            }),
            "6a0f0a0608031007180112030102031801",
        ),
    ]
}

fn answers() -> Vec<(Answer, &'static str)> {
    let higher = Err(AppendError::HigherVote(a_vote(9, 1, true)));
    let higher = Appended {
        lack: 2,
        level: 3,
        ..write_appended(&higher)
    };
    let ballot = VoteResponse::new(a_vote(4, 2, false), Some(at(8)), true);
    let snapshot = SnapshotAnswer {
        vote: Some(write_vote(&a_vote(3, 7, true))),
        at: 500,
        installed: true,
    };
    let leader = Leader {
        id: 7,
        address: "host7".to_owned(),
    };
    let state = StateHash {
        position: position(&at(1_000)),
        hash: [5; 32],
    };
    vec![
        (Answer::Appended(higher), "0a0e08041a0608091001180120022803"),
        (
            Answer::Appended(partial_success(5)),
            "0a0a08021206080310071805",
        ),
        (
            Answer::Ballot(write_ballot_answer(&ballot)),
            "12100a040804100212060803100718081801",
        ),
        (Answer::Snapshot(snapshot), "1a0d0a0608031007180110f4031801"),
        (Answer::NotLeader(leader), "220908071205686f737437"),
        (Answer::ReadIndex(300), "28ac02"),
        (Answer::Clock(1_800_000_000_000), "3080a0f1c2b134"),
        (
            Answer::Hashes(write_hashes(&[state])),
            "3a2d0a2b0a070803100718e80712200505050505050505050505050505050505050505050505050505050505050505",
        ),
        (Answer::Transfer(true), "4001"),
        (Answer::Refused("no".to_owned()), "4a026e6f"),
        (
            Answer::MasterKey(MasterKeyMessage {
                key: Bytes::from_static(&[1, 2, 3]),
                ..MasterKeyMessage::default()
            }),
            "52051203010203",
        ),
    ]
}

#[test]
fn calls_have_a_fixed_encoding() {
    for (call, expected) in calls() {
        let message = CallMessage {
            cluster_id: Bytes::from_static(&[9; 16]),
            from: 7,
            to: 2,
            standing: None,
            call: Some(call),
        };
        let bytes = message.encode_to_vec();
        assert_eq!(
            hex::encode(&bytes),
            format!("{ENVELOPE}{expected}"),
            "{message:?}"
        );
    }
}

#[test]
fn answers_have_a_fixed_encoding() {
    for (answer, expected) in answers() {
        let bytes = write_answer(answer.clone(), None);
        assert_eq!(hex::encode(&bytes), expected, "{answer:?}");
    }
}
