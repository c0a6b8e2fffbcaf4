//! The TLS handshake of a TCP connection.

use std::io;

use cairn_tls::records::{self, HEADER_LEN, Keys};
use rustls::Connection;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::super::endpoint::peer_of_chain;
use super::super::identity::Peer;

/// Completes the handshake of a client or a server. Returns the owner of the other side's certificate, and the keys for
/// all further records.
///
/// rustls gets one record at a time, because whatever it received after the handshake would be lost.
pub(super) async fn complete(
    tcp: &mut TcpStream,
    mut tls: Connection,
) -> io::Result<(Option<Peer>, Keys)> {
    send(tcp, &mut tls).await?;
    while tls.is_handshaking() {
        let record = receive(tcp).await?;
        let processed = process(&mut tls, &record);
        // After an error this sends the alert that names it.
        let sent = send(tcp, &mut tls).await;
        processed.and(sent)?;
    }
    let peer = peer_of_chain(tls.peer_certificates());
    let secrets = tls.dangerous_extract_secrets().map_err(io::Error::other)?;
    Ok((peer, Keys::new(secrets).map_err(io::Error::other)?))
}

fn process(tls: &mut Connection, mut record: &[u8]) -> io::Result<()> {
    while !record.is_empty() {
        if tls.read_tls(&mut record)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        tls.process_new_packets().map_err(io::Error::other)?;
    }
    Ok(())
}

async fn send(tcp: &mut TcpStream, tls: &mut Connection) -> io::Result<()> {
    let mut records = Vec::new();
    while tls.wants_write() {
        tls.write_tls(&mut records)?;
    }
    tcp.write_all(&records).await
}

async fn receive(tcp: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut header = [0; HEADER_LEN];
    tcp.read_exact(&mut header).await?;
    let mut record = header.to_vec();
    record.resize(records::record_len(header).map_err(io::Error::other)?, 0);
    let (_, body) = record.split_at_mut(HEADER_LEN);
    tcp.read_exact(body).await?;
    Ok(record)
}
