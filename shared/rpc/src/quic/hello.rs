//! HELLO, the first message on a connection, which negotiates the protocol version.
//!
//! ```text
//!   ours [min, max]      theirs [min, max]      result: the highest common version, if there is one
//!   feature level                               result: the lower one, unless theirs is below the floor
//! ```

use bytes::Bytes;
use cairn_model::{NodeId, format_version};
use cairn_wire::control::{Control, Hello, control::Body};
use cairn_wire::frame::FrameType;
use prost::Message as _;

use super::error::{Close, StreamError};
use super::frames::{FrameReader, FrameWriter};
use super::identity::{ClusterId, Peer};

/// The frames of HELLO always have this version.
pub(crate) const HELLO_VERSION: u8 = format_version::WIRE_OLDEST;

/// The supported protocol versions. Consecutive releases must have a common version, so each
/// release also supports that of its predecessor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Versions {
    /// The oldest protocol version.
    pub min: u8,
    /// The newest protocol version.
    pub max: u8,
    /// The highest supported feature level.
    pub feature_level: u32,
}

impl Versions {
    /// The versions that this build supports.
    pub const HERE: Self = Self {
        min: format_version::WIRE,
        max: format_version::WIRE,
        feature_level: format_version::FEATURE_LEVEL,
    };
}

/// The result of the negotiation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Agreed {
    /// The protocol version, which every frame header contains.
    pub version: u8,
    /// The feature level.
    pub feature_level: u32,
}

pub(crate) fn hello(me: &Peer, versions: Versions) -> Hello {
    Hello {
        protocol_min: u32::from(versions.min),
        protocol_max: u32::from(versions.max),
        feature_level: versions.feature_level,
        node: me.node.0,
        cluster: Bytes::copy_from_slice(&me.cluster.0),
        tcp_port: 0,
        padding: Bytes::new(),
    }
}

/// Compares the HELLO of `peer` with its certificate and negotiates the versions.
pub(crate) fn negotiate(
    theirs: &Hello,
    peer: &Peer,
    cluster: ClusterId,
    ours: Versions,
) -> Result<Agreed, Close> {
    let is_consistent = theirs.node == peer.node.0
        && theirs.cluster.as_ref() == cluster.0.as_slice()
        && peer.cluster == cluster
        && theirs.protocol_min <= theirs.protocol_max;
    if !is_consistent {
        return Err(Close::Hello);
    }
    if theirs.feature_level < format_version::LEVEL_FLOOR {
        return Err(Close::Outdated);
    }
    let highest = theirs.protocol_max.min(u32::from(ours.max));
    let lowest = theirs.protocol_min.max(u32::from(ours.min));
    let version = u8::try_from(highest).map_err(|_| Close::Version)?;
    if highest < lowest {
        return Err(Close::Version);
    }
    Ok(Agreed {
        version,
        feature_level: theirs.feature_level.min(ours.feature_level),
    })
}

/// Exchanges HELLO as the client of a connection.
pub(crate) async fn connecting(
    connection: &quinn::Connection,
    ours: Hello,
) -> Result<Hello, StreamError> {
    let (send, recv) = connection
        .open_bi()
        .await
        .map_err(|error| StreamError::Lost(error.to_string()))?;
    say(&mut FrameWriter::new(send, HELLO_VERSION), ours).await?;
    hear(&mut FrameReader::new(recv, HELLO_VERSION)).await
}

/// Receives HELLO as the server of a connection. The answer is sent on the returned stream.
pub(crate) async fn accepting(
    connection: &quinn::Connection,
) -> Result<(Hello, FrameWriter), StreamError> {
    let (send, recv) = connection
        .accept_bi()
        .await
        .map_err(|error| StreamError::Lost(error.to_string()))?;
    let theirs = hear(&mut FrameReader::new(recv, HELLO_VERSION)).await?;
    Ok((theirs, FrameWriter::new(send, HELLO_VERSION)))
}

/// Sends HELLO, the only message in its direction of a QUIC stream. `writer` must have [`HELLO_VERSION`].
pub(crate) async fn say(writer: &mut FrameWriter, hello: Hello) -> Result<(), StreamError> {
    let body = Some(Body::Hello(hello));
    let message = Control { body }.encode_to_vec();
    writer.send(FrameType::Control, message.into()).await?;
    writer.finish();
    Ok(())
}

/// Receives HELLO. `reader` must have [`HELLO_VERSION`].
pub(crate) async fn hear(reader: &mut FrameReader) -> Result<Hello, StreamError> {
    let first = reader.next().await?;
    let control = first
        .filter(|frame| frame.kind == FrameType::Control)
        .and_then(|frame| Control::decode(frame.payload()).ok());
    match control.and_then(|control| control.body) {
        Some(Body::Hello(hello)) => Ok(hello),
        _ => Err(StreamError::Malformed(
            "the first message was not HELLO".to_owned(),
        )),
    }
}

/// Whether the peer is the node that was called.
pub(crate) fn is_node(peer: &Peer, node: NodeId, cluster: ClusterId) -> bool {
    peer.node == node && peer.cluster == cluster
}

#[cfg(test)]
mod tests {
    use super::super::identity::{PublicKey, Roles};
    use super::*;

    const CLUSTER: ClusterId = ClusterId([7; 16]);
    const PEER: Peer = Peer {
        cluster: CLUSTER,
        node: NodeId(9),
        key: PublicKey([1; 32]),
        roles: Roles::NONE,
    };

    fn speaks(min: u8, max: u8, feature_level: u32) -> Versions {
        Versions {
            min,
            max,
            feature_level,
        }
    }

    fn agreed(theirs: Versions, ours: Versions) -> Result<(u8, u32), Close> {
        negotiate(&hello(&PEER, theirs), &PEER, CLUSTER, ours)
            .map(|agreed| (agreed.version, agreed.feature_level))
    }

    #[test]
    fn the_highest_protocol_both_speak_and_the_lower_feature_level() {
        assert_eq!(agreed(speaks(1, 1, 50), speaks(1, 1, 50)), Ok((1, 50)));
        assert_eq!(agreed(speaks(1, 2, 40), speaks(2, 3, 60)), Ok((2, 40)));
        assert_eq!(agreed(speaks(2, 3, 60), speaks(1, 2, 40)), Ok((2, 40)));
        assert_eq!(agreed(speaks(1, 9, 40), speaks(3, 4, 41)), Ok((4, 40)));
    }

    #[test]
    fn refuses_versions_without_a_protocol_in_common() {
        for theirs in [speaks(1, 1, 50), speaks(4, 5, 50)] {
            assert_eq!(agreed(theirs, speaks(2, 3, 50)), Err(Close::Version));
        }
    }

    #[test]
    fn refuses_a_peer_below_the_floor() {
        let floor = format_version::LEVEL_FLOOR;
        assert_eq!(agreed(speaks(1, 2, floor), Versions::HERE), Ok((2, floor)));
        for theirs in [speaks(1, 2, floor - 1), speaks(1, 1, 0)] {
            assert_eq!(agreed(theirs, Versions::HERE), Err(Close::Outdated));
        }
        assert!(
            Close::Outdated
                .reason()
                .contains(format_version::FLOOR_RELEASE)
        );
        assert!(Close::Outdated.reason().contains(env!("CARGO_PKG_VERSION")));
    }

    #[test]
    fn refuses_words_that_are_not_the_certificates() {
        let judged = |change: fn(&mut Hello)| {
            let mut words = hello(&PEER, Versions::HERE);
            change(&mut words);
            negotiate(&words, &PEER, CLUSTER, Versions::HERE)
        };
        assert!(judged(|_| ()).is_ok());
        assert_eq!(judged(|words| words.node = 8), Err(Close::Hello));
        assert_eq!(
            judged(|words| words.cluster = Bytes::from_static(&[7; 15])),
            Err(Close::Hello)
        );
        assert_eq!(judged(|words| words.protocol_min = 9), Err(Close::Hello));
        let far = |words: &mut Hello| (words.protocol_min, words.protocol_max) = (900, 900);
        assert_eq!(judged(far), Err(Close::Version));
    }
}
