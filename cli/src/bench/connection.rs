//! An HTTP/1.1 connection with one request at a time. It parses only what the load needs.

use std::io::{Error, ErrorKind};

use cairn_digest::Sha256;
use rustix::net::{RecvFlags, recv};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, Interest};

use super::address::StoreAddress;
use super::bodies::{BLOCK, Bodies, CHUNK};
use super::signer::ChunkSigner;
use crate::client::StoreStream;

/// Most bytes of a body that one system call discards.
const BUFFER: usize = 256 << 10;
/// Most bytes that are read to be parsed. The rest of a body is discarded without a copy.
const PARSED_MAX: usize = 16 << 10;
/// Largest body that is sent in one write with its head.
const TOGETHER: usize = 64 << 10;
/// Largest number of headers in an answer.
const HEADERS_MAX: usize = 64;

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    pub(super) status: u16,
    /// Length of the body.
    pub(super) len: u64,
    /// The beginning of an error's body.
    pub(super) refusal: Option<String>,
    /// Whether the server closes the connection after this answer.
    pub(super) closes: bool,
}

/// The parsed head of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Head {
    status: u16,
    framing: Framing,
    closes: bool,
}

/// The framing of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Framing {
    Length(u64),
    Chunked,
}

/// An open connection.
#[derive(Debug)]
pub(super) struct Connection {
    stream: StoreStream,
    input: Vec<u8>,
    /// Number of bytes in `input` that are not processed yet.
    filled: usize,
}

impl Connection {
    pub(super) async fn open(address: &StoreAddress) -> Result<Self, Error> {
        Ok(Self {
            stream: address.connect().await?,
            input: vec![0; BUFFER],
            filled: 0,
        })
    }

    /// Sends a request with body `number` of `len` bytes, and reads the whole answer. A short body is appended to `head`.
    pub(super) async fn call(
        &mut self,
        head: &mut Vec<u8>,
        bodies: &mut Bodies,
        (number, len): (u64, u64),
        chunks: Option<ChunkSigner>,
        head_only: bool,
    ) -> Result<Answer, Error> {
        let sent = match chunks {
            Some(signer) => self.send_chunks(head, bodies, (number, len), signer).await,
            None => self.send(head, bodies, number, len).await,
        };
        let Err(error) = sent else {
            return self.answer(head_only).await;
        };
        // A server may refuse an upload and close the connection before it has read the body.
        match self.answer(head_only).await {
            Ok(answer) if answer.status >= 400 => Ok(Answer {
                closes: true,
                ..answer
            }),
            _ => Err(error),
        }
    }

    async fn send(
        &mut self,
        head: &mut Vec<u8>,
        bodies: &mut Bodies,
        number: u64,
        len: u64,
    ) -> Result<(), Error> {
        if usize::try_from(len).is_ok_and(|len| len <= TOGETHER) {
            head.extend_from_slice(bodies.block(number, len, 0));
            return self.write(head).await;
        }
        self.write(head).await?;
        for at in (0..len).step_by(BLOCK) {
            self.write(bodies.block(number, len, at)).await?;
        }
        Ok(())
    }

    async fn send_chunks(
        &mut self,
        out: &mut Vec<u8>,
        bodies: &mut Bodies,
        (number, len): (u64, u64),
        mut signer: ChunkSigner,
    ) -> Result<(), Error> {
        for at in (0..len).step_by(CHUNK) {
            if out.len() >= BUFFER {
                self.write(out).await?;
                out.clear();
            }
            let (chunk, hash) = bodies.chunk(number, len, at);
            signer.append(chunk, hash, out);
        }
        signer.append(&[], Sha256::of(b""), out);
        self.write(out).await
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        match &mut self.stream {
            StoreStream::Plain(stream) => stream.write_all(bytes).await,
            StoreStream::Tls(stream) => {
                stream.write_all(bytes).await?;
                // TLS holds back the records that the socket has not taken yet.
                stream.flush().await
            }
        }
    }

    async fn more(&mut self) -> Result<(), Error> {
        let free = self
            .input
            .get_mut(self.filled..PARSED_MAX)
            .unwrap_or_default();
        if free.is_empty() {
            return Err(Error::new(
                ErrorKind::InvalidData,
                "a head that does not end",
            ));
        }
        let read = match &mut self.stream {
            StoreStream::Plain(stream) => stream.read(free).await?,
            StoreStream::Tls(stream) => stream.read(free).await?,
        };
        self.filled += unless_ended(read)?;
        Ok(())
    }

    /// Discards up to `most` bytes of the stream, and returns their number. `input` must be empty.
    async fn discard(&mut self, most: usize) -> Result<usize, Error> {
        let discarded = match &mut self.stream {
            StoreStream::Plain(stream) => {
                let stream = &*stream;
                let unused = self.input.get_mut(..most).unwrap_or_default();
                // With this flag, Linux drops the bytes of a TCP socket instead of copying them.
                let drop_bytes = || match recv(stream, &mut *unused, RecvFlags::TRUNC) {
                    Ok((_, dropped)) => Ok(dropped),
                    Err(errno) => Err(Error::from(errno)),
                };
                stream.async_io(Interest::READABLE, drop_bytes).await?
            }
            StoreStream::Tls(stream) => {
                let decrypted = stream.fill_buf().await?.len().min(most);
                stream.consume(decrypted);
                decrypted
            }
        };
        unless_ended(discarded)
    }

    /// Removes `used` bytes from the front of `input`.
    fn consume(&mut self, used: usize) {
        self.input.copy_within(used..self.filled, 0);
        self.filled -= used;
    }

    async fn answer(&mut self, head_only: bool) -> Result<Answer, Error> {
        let head = loop {
            let read = self.input.get(..self.filled).unwrap_or_default();
            match head(read)? {
                Some((used, head)) => {
                    self.consume(used);
                    if head.status != 100 {
                        break head;
                    }
                }
                None => self.more().await?,
            }
        };
        let status = head.status;
        let framing = if head_only {
            Framing::Length(0)
        } else {
            head.framing
        };
        let mut kept = Vec::new();
        let keep = if status >= 400 { 512 } else { 0 };
        let len = match framing {
            Framing::Length(len) => self.drain(len, keep, &mut kept).await?,
            Framing::Chunked => self.drain_chunks(keep, &mut kept).await?,
        };
        let refusal = (keep > 0).then(|| String::from_utf8_lossy(&kept).into_owned());
        Ok(Answer {
            status,
            len,
            refusal,
            closes: head.closes,
        })
    }

    async fn drain(&mut self, len: u64, keep: usize, kept: &mut Vec<u8>) -> Result<u64, Error> {
        let mut left = len;
        while left > 0 {
            let most = usize::try_from(left).unwrap_or(BUFFER).min(BUFFER);
            let wanted = keep.saturating_sub(kept.len());
            let used = if self.filled == 0 && wanted == 0 {
                self.discard(most).await?
            } else {
                if self.filled == 0 {
                    self.more().await?;
                }
                let used = most.min(self.filled);
                kept.extend_from_slice(self.input.get(..wanted.min(used)).unwrap_or_default());
                self.consume(used);
                used
            };
            left -= u64::try_from(used).unwrap_or(0);
        }
        Ok(len)
    }

    async fn drain_chunks(&mut self, keep: usize, kept: &mut Vec<u8>) -> Result<u64, Error> {
        let mut total = 0;
        loop {
            let read = self.input.get(..self.filled).unwrap_or_default();
            let parsed = httparse::parse_chunk_size(read)
                .map_err(|error| Error::new(ErrorKind::InvalidData, error.to_string()))?;
            let (used, len) = match parsed {
                httparse::Status::Complete(found) => found,
                httparse::Status::Partial => {
                    self.more().await?;
                    continue;
                }
            };
            self.consume(used);
            total += self.drain(len, keep, kept).await?;
            self.drain(2, 0, &mut Vec::new()).await?;
            if len == 0 {
                return Ok(total);
            }
        }
    }
}

/// Turns a read of no bytes into an error.
fn unless_ended(read: usize) -> Result<usize, Error> {
    match read {
        0 => Err(ErrorKind::UnexpectedEof.into()),
        read => Ok(read),
    }
}

/// Parses a head. Returns it with its length, or `None` if it is incomplete.
fn head(bytes: &[u8]) -> Result<Option<(usize, Head)>, Error> {
    let wrong = |why: &dyn std::fmt::Display| Error::new(ErrorKind::InvalidData, why.to_string());
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut response = httparse::Response::new(&mut headers);
    let used = match response.parse(bytes).map_err(|error| wrong(&error))? {
        httparse::Status::Complete(used) => used,
        httparse::Status::Partial => return Ok(None),
    };
    let status = response.code.ok_or_else(|| wrong(&"no status"))?;
    let mut head = Head {
        status,
        framing: Framing::Length(0),
        closes: false,
    };
    for header in response.headers {
        let value = std::str::from_utf8(header.value).map_err(|error| wrong(&error))?;
        let is = |name: &str| header.name.eq_ignore_ascii_case(name);
        if is("content-length") && head.framing != Framing::Chunked {
            let len = value.parse();
            head.framing = Framing::Length(len.map_err(|_| wrong(&"a length that is no number"))?);
        } else if is("transfer-encoding") && value.eq_ignore_ascii_case("chunked") {
            head.framing = Framing::Chunked;
        } else if is("connection") {
            head.closes = value.eq_ignore_ascii_case("close");
        }
    }
    Ok(Some((used, head)))
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// Length of the number and the offset at the start of a block.
    const STAMP: usize = 16;

    #[test]
    fn heads_are_read_as_far_as_the_load_needs_them() {
        let read = |text: &str| head(text.as_bytes());
        assert_eq!(read("HTTP/1.1 200 OK\r\ncontent-le").unwrap(), None);
        let whole = "HTTP/1.1 404 Not Found\r\nContent-Length: 12\r\nConnection: close\r\n\r\nrest";
        let found = Head {
            status: 404,
            framing: Framing::Length(12),
            closes: true,
        };
        assert_eq!(read(whole).unwrap(), Some((whole.len() - 4, found)));
        let chunked = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";
        let found = Head {
            status: 200,
            framing: Framing::Chunked,
            closes: false,
        };
        assert_eq!(read(chunked).unwrap(), Some((chunked.len(), found)));
        assert!(read("SSH-2.0-OpenSSH\r\n\r\n").is_err());
        assert!(read("HTTP/1.1 200 OK\r\ncontent-length: x\r\n\r\n").is_err());
    }

    /// A server with prepared answers, which it sends in small pieces.
    async fn exchange(
        answers: &'static str,
        calls: usize,
        len: u64,
    ) -> (Vec<Result<Answer, Error>>, Vec<u8>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = StoreAddress::of(&listener);
        let server = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let (mut from, mut to) = stream.split();
            let mut received = Vec::new();
            let said = async {
                for piece in answers.as_bytes().chunks(7) {
                    to.write_all(piece).await.unwrap();
                    tokio::task::yield_now().await;
                }
                to.shutdown().await.unwrap();
            };
            let (_, ()) = tokio::join!(from.read_to_end(&mut received), said);
            received
        });
        let mut connection = Connection::open(&address).await.unwrap();
        let mut bodies = Bodies::new();
        let mut answered = Vec::new();
        for number in (0..).take(calls) {
            let mut head = b"HEAD\r\n".to_vec();
            let call = connection.call(&mut head, &mut bodies, (number, len), None, false);
            answered.push(call.await);
        }
        drop(connection);
        (answered, server.await.unwrap())
    }

    #[tokio::test]
    async fn answers_are_read_to_their_end_whatever_their_framing() {
        let answers = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\nabc\
            HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n4\r\nabcd\r\n1;x=y\r\ne\r\n0\r\n\r\n\
            HTTP/1.1 503 Slow Down\r\ncontent-length: 4\r\n\r\nslow";
        let (answered, _) = exchange(answers, 4, 0).await;
        let good = |len| Answer {
            status: 200,
            len,
            refusal: None,
            closes: false,
        };
        let slow = Answer {
            status: 503,
            len: 4,
            refusal: Some("slow".to_owned()),
            closes: false,
        };
        let (read, last) = answered.split_at(3);
        let read: Vec<_> = read
            .iter()
            .map(|answer| answer.as_ref().unwrap().clone())
            .collect();
        assert_eq!(read, [good(3), good(5), slow]);
        assert_eq!(
            last[0].as_ref().unwrap_err().kind(),
            ErrorKind::UnexpectedEof
        );
    }

    #[tokio::test]
    async fn bodies_have_their_length_and_no_two_blocks_are_equal() {
        let answers = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n\
            HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
        let len = BLOCK as u64 * 2 + 5;
        let (answered, received) = exchange(answers, 2, len).await;
        assert!(answered.iter().all(Result::is_ok));
        let one = 6 + BLOCK * 2 + 5;
        assert_eq!(received.len(), one * 2);
        let (first, second) = received.split_at(one);
        assert_ne!(first[6..6 + BLOCK], first[6 + BLOCK..6 + 2 * BLOCK]);
        assert_ne!(first[6..6 + BLOCK], second[6..6 + BLOCK]);
        assert_eq!(first[6 + STAMP..6 + BLOCK], second[6 + STAMP..6 + BLOCK]);
    }

    /// Sends a body of `len` bytes to a server that reads only its beginning, responds and closes the connection.
    async fn call_once(len: u64, response: Vec<u8>) -> Result<Answer, Error> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut connection = Connection::open(&StoreAddress::of(&listener))
            .await
            .unwrap();
        let server = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert!(stream.read(&mut [0; 64]).await.unwrap() > 0);
            stream.write_all(&response).await.unwrap();
        };
        let (mut head, mut bodies) = (b"HEAD\r\n".to_vec(), Bodies::new());
        let call = connection.call(&mut head, &mut bodies, (0, len), None, false);
        tokio::join!(call, server).0
    }

    #[tokio::test]
    async fn a_long_response_counts_only_if_it_is_complete() {
        let mut response = b"HTTP/1.1 200 OK\r\ncontent-length: 1000000\r\n\r\n".to_vec();
        response.resize(response.len() + 1_000_000, 7);
        assert_eq!(call_once(0, response.clone()).await.unwrap().len, 1_000_000);
        response.pop();
        assert!(call_once(0, response).await.is_err());
    }

    #[tokio::test]
    async fn a_refusal_is_read_although_the_upload_was_cut_off() {
        let refusal = b"HTTP/1.1 503 Slow Down\r\ncontent-length: 0\r\n\r\n";
        let answer = call_once(1 << 30, refusal.to_vec()).await.unwrap();
        assert_eq!((answer.status, answer.closes), (503, true));
    }

    #[tokio::test]
    async fn a_later_run_sends_other_bodies() {
        let answers = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
        let (_, first) = exchange(answers, 1, 100).await;
        let (_, second) = exchange(answers, 1, 100).await;
        assert_ne!(first, second);
    }

    #[tokio::test]
    async fn the_digest_is_of_what_is_sent() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut connection = Connection::open(&StoreAddress::of(&listener))
            .await
            .unwrap();
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut bodies = Bodies::new();
        for len in [0, 100, BLOCK + 1] {
            let digest = bodies.digest(3, len as u64);
            let mut received = vec![0; len];
            let server = async {
                stream.read_exact(&mut received).await.unwrap();
                stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            };
            let mut head = Vec::new();
            let call = connection.call(&mut head, &mut bodies, (3, len as u64), None, false);
            tokio::join!(call, server).0.unwrap();
            assert_eq!(digest, hex::encode(Sha256::of(&received)), "{len}");
        }
    }
}
