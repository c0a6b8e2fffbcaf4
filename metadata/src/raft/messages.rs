//! Converts and checks the calls between members. `shared/wire/proto/raft.proto` has the messages.
//!
//! A call names its cluster, the caller and the receiver. So a member that came back under a new id does not answer
//! calls for the old one at the same address. Every message is checked before openraft gets it: a member may send only
//! its own vote, and entries must follow each other.

use bytes::Bytes;
use cairn_model::limits;
use cairn_world::buggify;
use crc_fast::{CrcAlgorithm, Digest};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};
use prost::Message;

use super::LogPosition;
use super::rows::StateHash;
use super::settings::{APPEND_MESSAGE_BYTES, PIECE_BYTES};
use super::types::{
    ENTRY_WRAP, RaftEntry, RaftLogId, RaftVote, TypeConfig, entry_in, entry_out, log_id, position,
    vote_in, vote_out,
};
use crate::journal::LogEntry;

pub(super) use cairn_wire::raft::answer_message::Answer;
pub(super) use cairn_wire::raft::call_message::Call;
use cairn_wire::raft::{AnswerMessage, Standing};
pub(super) use cairn_wire::raft::{
    Append, Appended, Ballot, BallotAnswer, CallMessage, Empty, Entry, Hash, Hashes, Leader,
    MasterKey as MasterKeyMessage, Piece, Position, SnapshotAnswer, Transfer, Vote,
};

/// Why a message is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(super) struct Malformed(pub(super) &'static str);

pub(super) fn write_vote(vote: &RaftVote) -> Vote {
    let vote = vote_out(vote);
    Vote {
        term: vote.term,
        leader: vote.leader,
        committed: vote.committed,
    }
}

pub(super) fn read_vote(message: Option<Vote>) -> Result<RaftVote, Malformed> {
    let message = message.ok_or(Malformed("a message without a vote"))?;
    Ok(vote_in(crate::journal::Vote {
        term: message.term,
        leader: message.leader,
        committed: message.committed,
    }))
}

/// Reads the vote of a leader, which must be its own and committed.
pub(super) fn read_leader(message: Option<Vote>, from: u64) -> Result<RaftVote, Malformed> {
    let vote = read_vote(message)?;
    if vote.committed && vote.leader_id.node_id == from {
        Ok(vote)
    } else {
        Err(Malformed("a leader's message from one that does not lead"))
    }
}

fn write_log_id(log_id: Option<&RaftLogId>) -> Option<Position> {
    log_id.map(|id| position(id).into())
}

fn read_log_id(message: Option<&Position>) -> Option<RaftLogId> {
    message.map(|message| log_id(message.into()))
}

/// Most bytes that an entry takes in a message.
fn entry_cost(entry: &Entry) -> usize {
    entry.encoded_len() + 8
}

/// Writes a request with as many entries as fit into one message, but at least one. If some are left out, also returns
/// the last entry that is in the message.
pub(super) fn write_append(
    request: &AppendEntriesRequest<TypeConfig>,
) -> (Append, Option<RaftLogId>) {
    let mut entries: Vec<Entry> = Vec::new();
    let (mut bytes, mut last) = (0, None);
    for entry in &request.entries {
        let LogEntry { position, payload } = entry_out(entry);
        let message = Entry {
            position: Some(position.into()),
            payload,
        };
        bytes += entry_cost(&message);
        let full = bytes > APPEND_MESSAGE_BYTES || buggify("append-cut-short");
        if full && !entries.is_empty() {
            break;
        }
        entries.push(message);
        last = Some(entry.log_id);
    }
    let cut = (entries.len() < request.entries.len()).then_some(last);
    let message = Append {
        vote: Some(write_vote(&request.vote)),
        previous: write_log_id(request.prev_log_id.as_ref()),
        entries,
        committed: write_log_id(request.leader_commit.as_ref()),
    };
    (message, cut.flatten())
}

/// Reads a request of the leader `from`. Its entries must follow each other.
pub(super) fn read_append(
    message: Append,
    from: u64,
) -> Result<AppendEntriesRequest<TypeConfig>, Malformed> {
    let vote = read_leader(message.vote, from)?;
    let mut before = message.previous.as_ref().map(LogPosition::from);
    let mut entries = Vec::with_capacity(message.entries.len());
    for entry in message.entries {
        let entry = read_entry(entry)?;
        let at = position(&entry.log_id);
        let follows = match before {
            None => at.index == 0,
            Some(before) => before.index.checked_add(1) == Some(at.index) && before.term <= at.term,
        };
        if !follows || at.term > vote.leader_id.term {
            return Err(Malformed("entries that do not follow each other"));
        }
        before = Some(at);
        entries.push(entry);
    }
    Ok(AppendEntriesRequest {
        vote,
        prev_log_id: read_log_id(message.previous.as_ref()),
        entries,
        leader_commit: read_log_id(message.committed.as_ref()),
    })
}

fn read_entry(message: Entry) -> Result<RaftEntry, Malformed> {
    let position = message
        .position
        .ok_or(Malformed("an entry without a position"))?;
    if message.payload.len() > usize::try_from(limits::ENTRY_LEN_MAX).unwrap_or(0) + ENTRY_WRAP {
        return Err(Malformed("an entry that is too long"));
    }
    let entry = LogEntry {
        position: (&position).into(),
        payload: message.payload,
    };
    entry_in(&entry).map_err(|_| Malformed("an entry that cannot be read"))
}

const SUCCESS: u32 = 1;
const PARTIAL: u32 = 2;
const CONFLICT: u32 = 3;
const HIGHER_VOTE: u32 = 4;

/// A follower accepts all entries of a request or none, so a success names no entry. The hint of a conflict is not sent.
pub(super) fn write_appended(result: &AppendResult<TypeConfig>) -> Appended {
    let (kind, vote) = match result {
        Ok(_) => (SUCCESS, None),
        Err(AppendError::Conflict { .. }) => (CONFLICT, None),
        Err(AppendError::HigherVote(vote)) => (HIGHER_VOTE, Some(write_vote(vote))),
    };
    Appended {
        kind,
        vote,
        ..Appended::default()
    }
}

/// Reads the answer to a request whose entries follow `previous` and end with `last`.
pub(super) fn read_appended(
    message: &Appended,
    previous: Option<RaftLogId>,
    last: Option<RaftLogId>,
) -> Result<AppendResult<TypeConfig>, Malformed> {
    match message.kind {
        SUCCESS => Ok(Ok(last)),
        PARTIAL => Ok(Ok(read_log_id(message.upto.as_ref()))),
        CONFLICT => {
            let log_id = previous.ok_or(Malformed("a conflict before the first entry"))?;
            Ok(Err(AppendError::Conflict { log_id, hint: None }))
        }
        HIGHER_VOTE => Ok(Err(AppendError::HigherVote(read_vote(message.vote)?))),
        _ => Err(Malformed("an answer of no known kind")),
    }
}

pub(super) fn write_ballot(request: &VoteRequest<TypeConfig>) -> Ballot {
    Ballot {
        vote: Some(write_vote(&request.vote)),
        last: write_log_id(request.last_log_id.as_ref()),
        transfer: request.leadership_transfer_from.is_some(),
    }
}

/// Reads the request of the candidate `from`, which must ask for itself. `own` is the vote of the receiver.
///
/// openraft lets a transfer override only the lease of the leader that asked for it, to protect reads that rely on
/// leases. The message does not name that leader, and every read is confirmed by a quorum. So a transfer overrides the
/// lease of any leader.
pub(super) fn read_ballot(
    message: &Ballot,
    from: u64,
    own: RaftVote,
) -> Result<VoteRequest<TypeConfig>, Malformed> {
    let vote = read_vote(message.vote)?;
    if vote.committed || vote.leader_id.node_id != from {
        return Err(Malformed("a candidate's message from another"));
    }
    let mut request = VoteRequest::new(vote, read_log_id(message.last.as_ref()));
    request.leadership_transfer_from = message.transfer.then_some(own);
    Ok(request)
}

pub(super) fn write_ballot_answer(response: &VoteResponse<TypeConfig>) -> BallotAnswer {
    BallotAnswer {
        vote: Some(write_vote(&response.vote)),
        last: write_log_id(response.last_log_id.as_ref()),
        granted: response.vote_granted,
    }
}

pub(super) fn read_ballot_answer(
    message: &BallotAnswer,
) -> Result<VoteResponse<TypeConfig>, Malformed> {
    let vote = read_vote(message.vote)?;
    let last = read_log_id(message.last.as_ref());
    Ok(VoteResponse::new(vote, last, message.granted))
}

pub(super) fn write_transfer(request: &TransferLeaderRequest<TypeConfig>) -> Transfer {
    Transfer {
        vote: Some(write_vote(request.from_leader())),
        to: *request.to_node_id(),
        last: write_log_id(request.last_log_id()),
    }
}

pub(super) fn read_transfer(
    message: &Transfer,
    from: u64,
) -> Result<TransferLeaderRequest<TypeConfig>, Malformed> {
    let vote = read_leader(message.vote, from)?;
    let last = read_log_id(message.last.as_ref());
    Ok(TransferLeaderRequest::new(vote, message.to, last))
}

/// A part of a snapshot file, after it was checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SnapshotPiece {
    pub(super) vote: RaftVote,
    pub(super) position: Option<LogPosition>,
    pub(super) len: u64,
    pub(super) at: u64,
    pub(super) data: Bytes,
}

fn sum(piece: &SnapshotPiece) -> u64 {
    let mut digest = Digest::new(CrcAlgorithm::Crc64Nvme);
    digest.update(&piece.position.map_or(0, |at| at.index).to_le_bytes());
    digest.update(&piece.len.to_le_bytes());
    digest.update(&piece.at.to_le_bytes());
    digest.update(&piece.data);
    digest.finalize()
}

pub(super) fn write_piece(piece: SnapshotPiece) -> Piece {
    Piece {
        vote: Some(write_vote(&piece.vote)),
        position: piece.position.map(Into::into),
        len: piece.len,
        at: piece.at,
        sum: sum(&piece),
        data: piece.data,
    }
}

pub(super) fn read_piece(message: Piece, from: u64) -> Result<SnapshotPiece, Malformed> {
    let piece = SnapshotPiece {
        vote: read_leader(message.vote, from)?,
        position: message.position.as_ref().map(Into::into),
        len: message.len,
        at: message.at,
        data: message.data,
    };
    if sum(&piece) != message.sum {
        return Err(Malformed("a piece whose checksum is wrong"));
    }
    let end = piece.at.checked_add(piece.data.len() as u64);
    if piece.data.len() > PIECE_BYTES || end.is_none_or(|end| end > piece.len) {
        return Err(Malformed("a piece beyond its snapshot"));
    }
    Ok(piece)
}

pub(super) fn write_hashes(states: &[StateHash]) -> Hashes {
    let hash = |state: &StateHash| Hash {
        position: Some(state.position.into()),
        hash: Bytes::copy_from_slice(&state.hash),
    };
    Hashes {
        hashes: states.iter().map(hash).collect(),
    }
}

pub(super) fn read_hashes(message: &Hashes) -> Result<Vec<StateHash>, Malformed> {
    let bad = Malformed("an invalid state hash");
    let state = |hash: &Hash| {
        Ok(StateHash {
            position: hash.position.as_ref().map(Into::into).ok_or(bad)?,
            hash: hash.hash.as_ref().try_into().map_err(|_| bad)?,
        })
    };
    message.hashes.iter().map(state).collect()
}

fn check_length(bytes: &Bytes) -> Result<(), Malformed> {
    if bytes.len() as u64 > limits::WIRE_PAYLOAD_MAX {
        return Err(Malformed("a message that is too long"));
    }
    Ok(())
}

pub(super) fn read_call(bytes: Bytes) -> Result<CallMessage, Malformed> {
    check_length(&bytes)?;
    CallMessage::decode(bytes).map_err(|_| Malformed("a call that cannot be read"))
}

/// Reads an answer, and what it says about the files of the two members.
pub(super) fn read_answer(bytes: Bytes) -> Result<(Answer, Standing), Malformed> {
    check_length(&bytes)?;
    let message =
        AnswerMessage::decode(bytes).map_err(|_| Malformed("an answer that cannot be read"))?;
    let answer = message
        .answer
        .ok_or(Malformed("an answer of no known kind"))?;
    Ok((answer, message.standing.unwrap_or_default()))
}

pub(super) fn write_answer(answer: Answer, standing: Option<Standing>) -> Bytes {
    let message = AnswerMessage {
        answer: Some(answer),
        standing,
    };
    message.encode_to_vec().into()
}

#[cfg(test)]
mod tests;
