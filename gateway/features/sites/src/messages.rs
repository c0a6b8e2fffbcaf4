//! Writes the requests to other sites, and reads their responses.

use bytes::Bytes;
use cairn_model::format_version::LEVEL_FLOOR;
use cairn_rpc::sites::Unreachable;
use cairn_wire::Codec as _;
use cairn_wire::frame::FrameType;
use cairn_wire::sites::request::Call;
use cairn_wire::sites::response::Outcome;
use cairn_wire::sites::{Request, Response};

use crate::error::{ExchangeFault, UNEXPECTED, printable};
use crate::peer_refusal::PeerRefusal;

/// Returns the request for a call.
pub(crate) fn encoded(call: Call) -> Bytes {
    let request = Request {
        call: Some(call),
        least_level: LEVEL_FLOOR,
    };
    request.to_bytes()
}

/// The response of another site.
pub(crate) enum PeerAnswer {
    /// An encoded and signed batch.
    Batch(Bytes),
    Other(Outcome),
}

impl PeerAnswer {
    /// Reads a response. A refusal is an error.
    pub(crate) fn read((kind, payload): (FrameType, Bytes)) -> Result<Self, ExchangeFault> {
        if kind == FrameType::Delta {
            return Ok(Self::Batch(payload));
        }
        let response = Response::from_bytes(payload).map_err(|_| UNEXPECTED)?;
        match response.outcome {
            Some(Outcome::Refusal(why)) => {
                Err(ExchangeFault::Refused(PeerRefusal::parse(printable(&why))))
            }
            Some(Outcome::NotRelayed(why)) => Err(Unreachable(printable(&why)).into()),
            Some(outcome) => Ok(Self::Other(outcome)),
            None => Err(UNEXPECTED),
        }
    }
}
