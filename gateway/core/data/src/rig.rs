//! A data path that uses the fakes, and request bodies for tests.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
pub(crate) use cairn_fakes::pattern;
use cairn_fakes::{FakeDisks, FakeMetadata, HandClock};
use cairn_model::{Coding, DomainId, Sha256};
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_world::real::OsEntropy;
use cairn_world::{Clock as _, PooledBuf};
use crc_fast::CrcAlgorithm::Crc64Nvme;
use sha2::Digest;

use crate::hashing::Hashing;
use crate::metadata::Metadata;
use crate::reader::Reader;
use crate::session::Sessions;
use crate::stored_form::StoredForm;
use crate::writer::{self, Source, Written};
use crate::{DataPath, ReadError, WriteError, manifest};

/// How a [`Script`] ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Good,
    /// The body ends after this many bytes.
    ShortAt(u64),
    /// The body is complete but does not match its signed digest.
    BadDigest,
}

/// A request body.
#[derive(Debug)]
pub(crate) struct Script {
    pub(crate) bytes: Bytes,
    pub(crate) ending: Ending,
    pub(crate) makes_sha256: bool,
    /// The number of bytes at the end that [`Source::length`] does not count, in an open-ended body.
    pub(crate) rest: Option<u64>,
    /// Bytes that have been read so far.
    pub(crate) position: Arc<AtomicU64>,
    /// The bytes that have been digested.
    pub(crate) digested: Vec<u8>,
    pub(crate) crc64nvme: crc_fast::Digest,
}

impl Script {
    pub(crate) fn new(bytes: impl Into<Bytes>) -> Self {
        Self {
            bytes: bytes.into(),
            ending: Ending::Good,
            makes_sha256: false,
            rest: None,
            position: Arc::default(),
            digested: Vec::new(),
            crc64nvme: crc_fast::Digest::new(Crc64Nvme),
        }
    }
}

impl Source for Script {
    type Proof = ();

    fn length(&self) -> u64 {
        self.bytes.len() as u64 - self.rest.unwrap_or_default()
    }

    fn is_open_ended(&self) -> bool {
        self.rest.is_some()
    }

    async fn rest(&mut self) -> Result<u64, S3Error> {
        assert_eq!(self.position.load(Ordering::SeqCst), self.length());
        Ok(self.rest.take().unwrap_or_default())
    }

    fn makes_sha256(&self) -> bool {
        self.makes_sha256
    }

    async fn fill(&mut self, buffer: &mut PooledBuf, wanted: usize) -> Result<(), S3Error> {
        tokio::task::yield_now().await;
        let from = self.position.load(Ordering::SeqCst);
        let to = from + wanted as u64;
        if let Ending::ShortAt(at) = self.ending
            && to > at
        {
            return Err(S3Error::new(Code::IncompleteBody));
        }
        buffer.extend_from_slice(&self.bytes[usize::try_from(from).unwrap()..][..wanted]);
        self.position.store(to, Ordering::SeqCst);
        Ok(())
    }

    fn digest(&mut self, piece: &[u8]) -> u64 {
        self.digested.extend_from_slice(piece);
        self.crc64nvme.update(piece);
        self.crc64nvme.finalize()
    }

    async fn finish(self) -> Result<((), Option<Sha256>), S3Error> {
        assert_eq!(
            self.digested, self.bytes,
            "the whole body is digested in order"
        );
        if self.ending == Ending::BadDigest {
            return Err(S3Error::new(Code::BadDigest));
        }
        let sha256 = Sha256(sha2::Sha256::digest(&self.bytes).into());
        Ok(((), self.makes_sha256.then_some(sha256)))
    }
}

/// A data path that uses the fakes, with one bucket.
#[derive(Debug)]
pub(crate) struct Rig {
    pub(crate) metadata: Arc<FakeMetadata>,
    pub(crate) disks: FakeDisks,
    pub(crate) clock: Arc<HandClock>,
    pub(crate) path: Arc<DataPath>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) bucket: wire::Bucket,
}

impl Rig {
    pub(crate) async fn new(data: u8, parity: u8, disks: u8) -> Self {
        Self::with_coding(Coding::new(data, parity).unwrap(), disks).await
    }

    pub(crate) async fn with_coding(coding: Coding, count: u8) -> Self {
        let fake = Arc::new(FakeMetadata::new(coding, count));
        let clock = Arc::new(HandClock::new());
        let disks = FakeDisks::new(&clock);
        let metadata = Metadata::new(fake.clone(), clock.clone());
        let path = Arc::new(DataPath::new(
            metadata.clone(),
            disks.routes(count),
            clock.clone(),
            Hashing::default(),
        ));
        let sessions = Arc::new(Sessions::new(
            metadata.clone(),
            clock.clone(),
            &OsEntropy,
            "rig".to_owned(),
        ));
        let create = Command::CreateBucket(wire::CreateBucket {
            name: "bucket".to_owned(),
            owner: "root".to_owned(),
            ..wire::CreateBucket::default()
        });
        sessions
            .enter()
            .await
            .unwrap()
            .propose(create)
            .await
            .unwrap();
        let get = wire::GetBucket {
            name: "bucket".to_owned(),
            known_settings: None,
        };
        let bucket = metadata.bucket(get).await.unwrap().buckets.pop().unwrap();
        Self {
            metadata: fake,
            disks,
            clock,
            path,
            sessions,
            bucket,
        }
    }

    /// Advances the clock in the background, so that waits end.
    pub(crate) fn let_time_pass(&self) -> tokio::task::JoinHandle<()> {
        self.let_time_pass_by(Duration::from_millis(100))
    }

    /// Like [`Rig::let_time_pass`], with another step.
    pub(crate) fn let_time_pass_by(&self, step: Duration) -> tokio::task::JoinHandle<()> {
        let clock = Arc::clone(&self.clock);
        tokio::spawn(async move {
            loop {
                for _ in 0..200 {
                    tokio::task::yield_now().await;
                }
                clock.advance(step);
            }
        })
    }

    pub(crate) async fn write(&self, body: Script) -> Result<Written, WriteError> {
        self.write_as(StoredForm::Plain, body).await
    }

    pub(crate) async fn write_as(
        &self,
        form: StoredForm,
        body: Script,
    ) -> Result<Written, WriteError> {
        let session = self.sessions.enter().await.unwrap();
        Ok(
            writer::write(&self.path, session, &self.bucket, "", form, body)
                .await?
                .1,
        )
    }

    /// Stores and commits an object.
    pub(crate) async fn put<S: Source>(&self, key: &str, body: S) -> Result<(), WriteError> {
        self.put_as(key, StoredForm::Plain, body).await
    }

    pub(crate) async fn put_as<S: Source>(
        &self,
        key: &str,
        form: StoredForm,
        body: S,
    ) -> Result<(), WriteError> {
        let session = self.sessions.enter().await.unwrap();
        let encryption = wire::Encryption {
            sealed_key: Bytes::from_static(b"sealed"),
            ..Default::default()
        };
        let encryption = (!form.is_plain()).then_some(encryption);
        let stored = writer::write(&self.path, session, &self.bucket, "", form, body).await?;
        let (session, written, _) = stored;
        let crc = Bytes::copy_from_slice(&written.crc64nvme.to_be_bytes());
        let content =
            manifest::content(&session, session.stamp(1), self.bucket.id, written).await?;
        let attributes = wire::Attributes {
            checksums: vec![wire::Checksum {
                algorithm: "crc64nvme".to_owned(),
                value: crc,
                composite: false,
            }],
            encryption,
            ..Default::default()
        };
        let put = wire::PutObject {
            bucket: self.bucket.id,
            key: Bytes::copy_from_slice(key.as_bytes()),
            attributes: Some(attributes),
            content: Some(content),
            ..Default::default()
        };
        session.propose(Command::PutObject(put)).await?;
        Ok(())
    }

    pub(crate) async fn object(&self, key: &str) -> wire::Object {
        let get = wire::GetObject {
            bucket: self.bucket.id,
            key: Bytes::copy_from_slice(key.as_bytes()),
        };
        let answer = self.path.metadata.object(get).await.unwrap();
        *answer.object.unwrap()
    }

    pub(crate) async fn reader(&self, key: &str, range: Range<u64>) -> Reader {
        let session = self.sessions.enter().await.unwrap();
        let object = self.object(key).await;
        Reader::new(
            &self.path,
            session,
            DomainId(self.bucket.domain),
            &object,
            range,
        )
    }

    /// Returns the bytes that a client would receive before the end or an error.
    pub(crate) async fn read(
        &self,
        key: &str,
        range: Range<u64>,
    ) -> (Vec<u8>, Result<(), ReadError>) {
        let mut reader = self.reader(key, range).await;
        let mut sent = Vec::new();
        loop {
            match reader.next().await {
                Ok(Some(pieces)) => pieces
                    .iter()
                    .for_each(|piece| sent.extend_from_slice(piece)),
                Ok(None) => return (sent, Ok(())),
                Err(error) => return (sent, Err(error)),
            }
        }
    }
}

/// Returns the current time of the rig.
pub(crate) fn now(rig: &Rig) -> Duration {
    rig.clock.monotonic()
}
