//! Bodies with the aws-chunked framing, signed and unsigned.
//!
//! ```text
//!   framing (1 byte) | length of the frames (1 byte) | the body, with `$` for each signature
//! ```

use std::sync::LazyLock;

use bytes::Bytes;
use cairn_digest::Sha256;
use cairn_s3::S3Error;
use cairn_s3::chunked::{Decoder, Trailers};
use cairn_s3::sigv4::PayloadSigning;

use crate::input::{filled, part, split_once};
use crate::request::{self, DATE, SCOPE, SECRET, check_refusal, sign_v4};
use crate::{Verdict, signatures};

/// How a request announces its body, and the signature with which the chain begins.
struct Framing {
    payload: PayloadSigning,
    signature: String,
}

static FRAMINGS: LazyLock<[Framing; 3]> = LazyLock::new(|| {
    [
        "AWS4-HMAC-SHA256-PAYLOAD",
        "AWS4-HMAC-SHA256-PAYLOAD-TRAILER",
        "UNSIGNED-PAYLOAD-TRAILER",
    ]
    .map(|name| {
        let header = format!("x-amz-content-sha256:STREAMING-{name}");
        let text = signatures::with_authorization("PUT /bucket/key", &header);
        let (request, signature) = request::signed(text.trim_end().as_bytes()).expect("a request");
        let signer = request.verify(SECRET).expect("a valid signature");
        Framing {
            payload: signer.payload().clone(),
            signature: signature.expect("a new signature"),
        }
    })
});

/// Who computes the hashes of long chunks.
#[derive(Clone, Copy)]
enum Hashing {
    Decoder,
    Caller,
}

impl Framing {
    fn is_signed(&self) -> bool {
        !matches!(self.payload, PayloadSigning::UnsignedTrailer)
    }

    /// Writes a valid body, apart from its signatures.
    fn encode(&self, payload: &[u8], chunk_len: usize) -> Vec<u8> {
        let extension = if self.is_signed() {
            ";chunk-signature=$"
        } else {
            ""
        };
        let mut body = Vec::new();
        for chunk in payload.chunks(chunk_len) {
            body.extend(format!("{:x}{extension}\r\n", chunk.len()).bytes());
            body.extend([chunk, b"\r\n"].concat());
        }
        body.extend(format!("0{extension}\r\n").bytes());
        if self.payload.has_trailer() {
            body.extend(b"x-amz-checksum-crc32:AAAAAA==\r\n");
            if self.is_signed() {
                body.extend(b"x-amz-trailer-signature:$\r\n");
            }
        }
        body.extend(b"\r\n");
        body
    }

    /// Signs a body as far as its framing can be followed. Returns the body and its payload.
    fn sign(&self, mut rest: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let (mut body, mut payload) = (Vec::new(), Vec::new());
        let mut previous = self.signature.clone();
        let link = |kind: &str, previous: &str, hashes: &[&[u8]]| {
            let hashes = hashes.iter().map(|bytes| hex::encode(Sha256::of(bytes)));
            let hashes = hashes.collect::<Vec<_>>().join("\n");
            let text = format!("AWS4-HMAC-SHA256-{kind}\n{DATE}\n{SCOPE}\n{previous}\n{hashes}");
            sign_v4(SCOPE, text.as_bytes())
        };
        while let Some((line, after)) = split_once(rest, b"\r\n")
            && let Some((chunk, after)) = size_in(line).and_then(|at| after.split_at_checked(at))
        {
            previous = link("PAYLOAD", &previous, &[b"", chunk]);
            body.extend([&filled(line, "$", previous.as_bytes()), &b"\r\n"[..], chunk].concat());
            payload.extend(chunk);
            rest = after;
            match rest.strip_prefix(b"\r\n") {
                Some(next) if !chunk.is_empty() => rest = next,
                _ => break,
            }
            body.extend(b"\r\n");
        }
        let text = String::from_utf8_lossy(rest);
        let trailers: String = (text.lines().filter_map(|line| line.split_once(':')))
            .take_while(|(_, value)| !value.contains('$'))
            .map(|(name, value)| format!("{}:{}\n", name.to_ascii_lowercase(), value.trim()))
            .collect();
        let signature = link("TRAILER", &previous, &[trailers.as_bytes()]);
        body.extend(filled(rest, "$", signature.as_bytes()));
        (body, payload)
    }

    fn decode(
        &self,
        body: &[u8],
        length: usize,
        frame_len: usize,
        hashing: Hashing,
    ) -> Result<(Vec<u8>, Trailers), S3Error> {
        let mut decoder = Decoder::new(&self.payload, length as u64).expect("a chunked framing");
        if let Hashing::Caller = hashing {
            decoder.delegate_hashes();
        }
        let mut payload = Vec::new();
        for frame in body.chunks(frame_len) {
            let mut frame = Bytes::copy_from_slice(frame);
            while let Some(run) = decoder.next(&mut frame)? {
                payload.extend_from_slice(&run);
            }
        }
        while let Some(range) = decoder.next_delegated() {
            let chunk = part(&payload, range.start as usize..range.end as usize);
            decoder.check_delegated(Sha256::of(chunk))?;
        }
        Ok((payload, decoder.finish()?))
    }
}

fn size_in(line: &[u8]) -> Option<usize> {
    let digits = line.split(|byte| *byte == b';').next()?.trim_ascii();
    usize::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for (number, framing) in (0..).zip(&*FRAMINGS) {
        for (length, chunk_len) in [(0, 1), (25, 10), (8_200, 8_192)] {
            let body = framing.encode(&vec![b'a'; length], chunk_len);
            seeds.push([&[number, 6][..], &body].concat());
        }
    }
    seeds
}

pub(crate) fn check(input: &[u8]) -> Verdict {
    let [framing, frame_len, unsigned @ ..] = input else {
        return Verdict::Refused;
    };
    let framing = FRAMINGS.get(usize::from(*framing) % FRAMINGS.len());
    let (framing, frame_len) = (framing.expect("a framing"), usize::from(*frame_len) + 1);

    // Any payload survives its encoding.
    let (body, _) = framing.sign(&framing.encode(unsigned, frame_len + unsigned.len() / 3));
    let decoded = framing.decode(&body, unsigned.len(), 1_000, Hashing::Caller);
    assert_eq!(decoded.expect("a valid body").0, unsigned);

    // The result depends neither on the frames nor on who hashes.
    let (mut body, payload) = framing.sign(unsigned);
    let whole = framing.decode(&body, payload.len(), usize::MAX, Hashing::Decoder);
    let cut = framing.decode(&body, payload.len(), frame_len, Hashing::Caller);
    assert_eq!(whole.as_ref().ok(), cut.as_ref().ok());
    let Ok((decoded, _)) = whole.inspect_err(check_refusal) else {
        return Verdict::Refused;
    };
    assert_eq!(decoded, payload);

    let longer = framing.decode(&body, payload.len() + 1, usize::MAX, Hashing::Decoder);
    assert!(longer.is_err(), "a short body is accepted");
    if framing.is_signed() && !payload.is_empty() {
        let mut from_line_end = body.iter_mut().skip_while(|byte| **byte != b'\n');
        *from_line_end.nth(1).expect("the first byte of the payload") ^= 1;
        for hashing in [Hashing::Decoder, Hashing::Caller] {
            let changed = framing.decode(&body, payload.len(), usize::MAX, hashing);
            assert!(changed.is_err(), "a changed chunk is accepted");
        }
    }
    Verdict::Accepted
}
