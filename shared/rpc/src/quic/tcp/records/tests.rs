//! Exchanges records with rustls, which earlier releases use for the whole connection.

use std::sync::Arc;

use rustls::pki_types::ServerName;
use rustls::{ClientConnection, ServerConnection};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::super::handshake;
use super::*;
use crate::quic::Role;
use crate::quic::identity::node_name;
use crate::quic::tests::rig::{CALLER, Cluster, SERVER, loopback};

/// What rustls sends as soon as its side of the handshake is complete.
const GREETING: &[u8] = b"hello";

/// Returns our end of a connection, and that of rustls.
async fn connected(we_serve: bool) -> (RecordReader, RecordWriter, TlsStream<TcpStream>) {
    let cluster = Cluster::new(1);
    let server = cluster.identity(SERVER, &Role::ALL).tcp_server();
    let client = cluster.identity(CALLER, &Role::ALL).tcp_client();
    let name = ServerName::try_from(node_name(SERVER, cluster.id)).unwrap();
    let listener = TcpListener::bind(loopback()).await.unwrap();
    let mut ours = TcpStream::connect(listener.local_addr().unwrap())
        .await
        .unwrap();
    let (theirs, _) = listener.accept().await.unwrap();
    let tls = if we_serve {
        ServerConnection::new(Arc::clone(&server)).unwrap().into()
    } else {
        (ClientConnection::new(Arc::clone(&client), name.clone()).unwrap()).into()
    };
    let theirs = async {
        let mut theirs: TlsStream<TcpStream> = if we_serve {
            (TlsConnector::from(client)
                .connect(name, theirs)
                .await
                .unwrap())
            .into()
        } else {
            (TlsAcceptor::from(server).accept(theirs).await.unwrap()).into()
        };
        theirs.write_all(GREETING).await.unwrap();
        theirs
    };
    let (shaken, theirs) = tokio::join!(handshake::complete(&mut ours, tls), theirs);
    let (peer, keys) = shaken.unwrap();
    assert_eq!(peer.unwrap().node, if we_serve { CALLER } else { SERVER });
    let (receiving, sending) = ours.into_split();
    let mut reader = RecordReader::new(receiving, keys.opener);
    assert_eq!(
        reader.read(GREETING.len()).await.unwrap().unwrap(),
        GREETING
    );
    (reader, RecordWriter::new(sending, keys.sealer), theirs)
}

const LENGTHS: [usize; 9] = [8, 1, 16_383, 16_384, 16_385, 8, 262_144, 1 << 20, 3];

fn pieces() -> [Bytes; 9] {
    LENGTHS.map(|len| (0..len).map(|at| (at % 251 + len) as u8).collect())
}

#[tokio::test]
async fn rustls_reads_our_records() {
    for we_serve in [true, false] {
        let (_reader, mut writer, mut theirs) = connected(we_serve).await;
        let (pieces, mut read) = (pieces(), vec![0; LENGTHS.iter().sum()]);
        let (sent, received) =
            tokio::join!(writer.write_all(&pieces), theirs.read_exact(&mut read));
        sent.and(received).unwrap();
        assert!(read == pieces.concat());
    }
}

#[tokio::test]
async fn the_records_of_rustls_are_read_in_pieces_of_any_length() {
    for we_serve in [true, false] {
        let (mut reader, _writer, mut theirs) = connected(we_serve).await;
        let sending = async {
            theirs.write_all(&pieces().concat()).await.unwrap();
            theirs.flush().await.unwrap();
        };
        let reading = async {
            for piece in pieces() {
                assert!(reader.read(piece.len()).await.unwrap() == Some(piece));
            }
        };
        tokio::join!(sending, reading);
        assert!(
            reader.received.is_none(),
            "an idle connection has no buffer"
        );
        drop(theirs);
        assert_eq!(reader.read(8).await.unwrap(), None);
    }
}

#[tokio::test]
async fn a_stream_that_ends_inside_a_record_is_an_error() {
    let (mut reader, _writer, mut theirs) = connected(true).await;
    let (tcp, _) = theirs.get_mut();
    tcp.write_all(&[23, 3, 3, 0, 100, 1, 2]).await.unwrap();
    drop(theirs);
    let error = reader.read(8).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
}

#[tokio::test]
async fn a_record_without_the_key_is_refused() {
    let (mut reader, _writer, mut theirs) = connected(true).await;
    let (tcp, _) = theirs.get_mut();
    let record = [&[23, 3, 3, 0, 25][..], &[23; 25]].concat();
    tcp.write_all(&record).await.unwrap();
    let error = reader.read(8).await.unwrap_err();
    assert_eq!(error.to_string(), "a TLS record cannot be decrypted");
}
