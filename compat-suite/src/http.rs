//! A blocking HTTP/1.1 client that gives tests control over the bytes on the wire.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use crate::tls::{Socket, Trust};

/// Maximum length of a status line or header line.
const LINE_MAX: u64 = 64 * 1024;
/// Maximum length of a body.
const BODY_MAX: usize = 2 << 30;

/// Reasons why there is no complete response. Only after [`HttpError::Connect`] is it certain that the server
/// did not process the request.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// There was no connection, so the server did not see the request.
    #[error("cannot connect: {0}")]
    Connect(#[source] io::Error),
    /// The request was not sent completely and there was no response.
    #[error("cannot send the request: {0}")]
    Send(#[source] io::Error),
    /// There was no response, or it ended early.
    #[error("cannot receive the response: {0}")]
    Receive(#[source] io::Error),
    /// The response is not valid HTTP.
    #[error("malformed response: {0}")]
    Malformed(String),
}

/// A complete response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    /// Status code.
    pub status: u16,
    /// Header names as received, and values without surrounding spaces.
    pub headers: Vec<(String, String)>,
    /// The body without transfer encoding.
    pub body: Vec<u8>,
}

impl Response {
    /// Returns the first header with this name. Upper and lower case are equal.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut named = self
            .headers
            .iter()
            .filter(|(have, _)| have.eq_ignore_ascii_case(name));
        named.next().map(|(_, value)| value.as_str())
    }

    /// The body as text.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }
}

/// A TCP or TLS connection to the server.
#[derive(Debug)]
pub struct Connection {
    stream: BufReader<Socket>,
}

impl Connection {
    /// Connects to `host:port`. A read or write fails after `patience`.
    ///
    /// # Errors
    /// [`HttpError::Connect`].
    pub fn open(authority: &str, patience: Duration) -> Result<Self, HttpError> {
        Self::open_to(authority, patience, None)
    }

    /// Connects to `host:port`, with TLS if `trust` is given.
    ///
    /// # Errors
    /// [`HttpError::Connect`], also if the certificate of the server is not trusted.
    pub fn open_to(
        authority: &str,
        patience: Duration,
        trust: Option<&Trust>,
    ) -> Result<Self, HttpError> {
        let stream = TcpStream::connect(authority).map_err(HttpError::Connect)?;
        let plain = Socket::Plain(stream);
        plain.set_patience(patience).map_err(HttpError::Connect)?;
        let stream = match (trust, plain) {
            (Some(trust), Socket::Plain(stream)) => trust
                .connect(authority, stream)
                .map_err(HttpError::Connect)?,
            (_, socket) => socket,
        };
        Ok(Self {
            stream: BufReader::with_capacity(64 * 1024, stream),
        })
    }

    /// Sends bytes unchanged.
    ///
    /// # Errors
    /// [`HttpError::Send`].
    pub fn send(&mut self, bytes: &[u8]) -> Result<(), HttpError> {
        let socket = self.stream.get_mut();
        let sent = socket.write_all(bytes).and_then(|()| socket.flush());
        sent.map_err(HttpError::Send)
    }

    /// Sends head and body and reads the response. A server may answer and close the connection before it has
    /// read the body, so the function reads a response even if sending failed.
    ///
    /// # Errors
    /// See [`HttpError`].
    pub fn exchange(
        &mut self,
        method: &str,
        head: &[u8],
        body: &[u8],
    ) -> Result<Response, HttpError> {
        let sent = self.send(head).and_then(|()| self.send(body));
        match (self.receive(method), sent) {
            (Ok(response), _) => Ok(response),
            (Err(_), Err(unsent)) => Err(unsent),
            (Err(unread), Ok(())) => Err(unread),
        }
    }

    /// Sends a head with `Expect: 100-continue`, and the body only after `100 Continue`. The first value
    /// tells whether that interim response arrived.
    ///
    /// # Errors
    /// See [`HttpError`].
    pub fn exchange_expecting(
        &mut self,
        method: &str,
        head: &[u8],
        body: &[u8],
    ) -> Result<(bool, Response), HttpError> {
        self.send(head)?;
        let (status, headers) = self.receive_head()?;
        if status != 100 {
            return Ok((false, self.receive_body(method, status, headers)?));
        }
        self.send(body)?;
        Ok((true, self.receive(method)?))
    }

    /// Waits for `100 Continue`, which shows that the server has begun the request.
    ///
    /// # Errors
    /// See [`HttpError`]. Another status is [`HttpError::Malformed`].
    pub fn await_continue(&mut self) -> Result<(), HttpError> {
        match self.receive_head()? {
            (100, _) => Ok(()),
            (status, _) => Err(HttpError::Malformed(format!("{status} instead of 100"))),
        }
    }

    /// Reads one complete response and skips interim ones.
    ///
    /// # Errors
    /// [`HttpError::Receive`] if the stream ends early, or [`HttpError::Malformed`].
    pub fn receive(&mut self, method: &str) -> Result<Response, HttpError> {
        loop {
            let (status, headers) = self.receive_head()?;
            if status >= 200 {
                return self.receive_body(method, status, headers);
            }
        }
    }

    fn line(&mut self) -> Result<String, HttpError> {
        let mut line = Vec::new();
        let mut limited = (&mut self.stream).take(LINE_MAX);
        limited
            .read_until(b'\n', &mut line)
            .map_err(HttpError::Receive)?;
        if line.pop() != Some(b'\n') {
            return Err(HttpError::Receive(io::ErrorKind::UnexpectedEof.into()));
        }
        if line.last() == Some(&b'\r') {
            line.pop();
        }
        String::from_utf8(line).map_err(|_| HttpError::Malformed("a header is not UTF-8".into()))
    }

    fn receive_head(&mut self) -> Result<(u16, Vec<(String, String)>), HttpError> {
        let status_line = self.line()?;
        let status = status_line
            .strip_prefix("HTTP/1.1 ")
            .and_then(|rest| rest.get(..3));
        let status = status.and_then(|digits| digits.parse().ok());
        let status = status.ok_or_else(|| HttpError::Malformed(status_line.clone()))?;
        Ok((status, self.header_block()?))
    }

    fn header_block(&mut self) -> Result<Vec<(String, String)>, HttpError> {
        let mut headers = Vec::new();
        loop {
            let line = self.line()?;
            if line.is_empty() {
                return Ok(headers);
            }
            let (name, value) = line
                .split_once(':')
                .ok_or_else(|| HttpError::Malformed(line.clone()))?;
            headers.push((name.to_owned(), value.trim().to_owned()));
        }
    }

    fn receive_body(
        &mut self,
        method: &str,
        status: u16,
        headers: Vec<(String, String)>,
    ) -> Result<Response, HttpError> {
        let mut response = Response {
            status,
            headers,
            body: Vec::new(),
        };
        if method == "HEAD" || status == 204 || status == 304 {
            return Ok(response);
        }
        let chunked = response
            .header("transfer-encoding")
            .is_some_and(|value| value == "chunked");
        response.body = if chunked {
            self.chunked_body()?
        } else if let Some(length) = response.header("content-length") {
            let length = length
                .parse()
                .map_err(|_| HttpError::Malformed(length.to_owned()))?;
            self.exactly(length)?
        } else {
            let mut body = Vec::new();
            self.stream
                .read_to_end(&mut body)
                .map_err(HttpError::Receive)?;
            body
        };
        Ok(response)
    }

    fn exactly(&mut self, length: usize) -> Result<Vec<u8>, HttpError> {
        if length > BODY_MAX {
            return Err(HttpError::Malformed(format!("a body of {length} bytes")));
        }
        let mut body = vec![0; length];
        self.stream
            .read_exact(&mut body)
            .map_err(HttpError::Receive)?;
        Ok(body)
    }

    fn chunked_body(&mut self) -> Result<Vec<u8>, HttpError> {
        let mut body = Vec::new();
        loop {
            let line = self.line()?;
            let size = line.split(';').next().unwrap_or_default().trim();
            let size = usize::from_str_radix(size, 16).map_err(|_| HttpError::Malformed(line))?;
            if size == 0 {
                self.header_block()?;
                return Ok(body);
            }
            body.extend(self.exactly(size)?);
            if !self.line()?.is_empty() {
                return Err(HttpError::Malformed(
                    "a chunk is longer than its declared size".into(),
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    /// Starts a server that sends `answer` to any request and closes the connection.
    fn answer(answer: &'static str, method: &str) -> Result<Response, HttpError> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let authority = listener.local_addr().unwrap().to_string();
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = [0; 64];
            let _ = stream.read(&mut request).unwrap();
            stream.write_all(answer.as_bytes()).unwrap();
        });
        let mut connection = Connection::open(&authority, Duration::from_mins(5)).unwrap();
        let response = connection.exchange(method, b"X / HTTP/1.1\r\n\r\n", b"");
        server.join().unwrap();
        response
    }

    #[test]
    fn reads_lengths_chunks_and_streams() {
        let sized = answer(
            "HTTP/1.1 200 OK\r\nContent-Length: 3\r\nA: b\r\n\r\nabc",
            "GET",
        )
        .unwrap();
        assert_eq!(
            (sized.status, sized.body.as_slice()),
            (200, b"abc".as_slice())
        );
        assert_eq!(sized.header("a"), Some("b"));
        let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1;x=y\r\nc\r\n0\r\n\r\n";
        assert_eq!(answer(chunked, "GET").unwrap().body, b"abc");
        assert_eq!(
            answer("HTTP/1.1 200 OK\r\n\r\nabc", "GET").unwrap().body,
            b"abc"
        );
        let interim = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n";
        assert_eq!(answer(interim, "DELETE").unwrap().status, 204);
        let head = answer("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n", "HEAD").unwrap();
        assert_eq!(head.body, b"");
    }

    #[test]
    fn a_short_body_is_an_error() {
        for cut in [
            "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nabc",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n",
            "HTTP/1.1 200 OK\r\nContent-Le",
        ] {
            assert!(
                matches!(answer(cut, "GET"), Err(HttpError::Receive(_))),
                "{cut}"
            );
        }
        assert!(matches!(
            answer("SSH-2.0\r\n\r\n", "GET"),
            Err(HttpError::Malformed(_))
        ));
        let long = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nab\r\n0\r\n\r\n";
        assert!(matches!(answer(long, "GET"), Err(HttpError::Malformed(_))));
    }

    #[test]
    fn nobody_there_is_certainly_unseen() {
        let free = format!("127.0.0.1:{}", cairn_harness::ports::reserve().unwrap());
        let refused = Connection::open(&free, Duration::from_secs(1));
        assert!(matches!(refused, Err(HttpError::Connect(_))));
    }
}
