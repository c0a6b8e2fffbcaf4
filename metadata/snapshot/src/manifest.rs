//! The manifest of a checkpoint: `CAIRNCP1`, its whole length, a protobuf message, and the CRC-64/NVME of all that.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_model::limits::CHECKPOINT_MANIFEST_LEN_MAX;
use cairn_store::TableSum;
use crc_fast::CrcAlgorithm::Crc64Nvme;
use prost::Message;

use crate::SnapshotMeta;
use crate::format::{self, Frame};

pub(crate) const MAGIC: &[u8] = b"CAIRNCP1";
const SUM_LEN: usize = 8;

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct ManifestMessage {
    /// The header of a file of rows.
    #[prost(bytes = "bytes", tag = "1")]
    header: Bytes,
    #[prost(uint64, tag = "2")]
    voter: u64,
    #[prost(uint64, tag = "3")]
    time_ms: u64,
    #[prost(bytes = "bytes", tag = "4")]
    record: Bytes,
    #[prost(message, repeated, tag = "5")]
    tables: Vec<TableMessage>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct TableMessage {
    #[prost(bytes = "vec", tag = "1")]
    sum: Vec<u8>,
    #[prost(uint64, tag = "2")]
    len: u64,
}

/// Where and when a checkpoint was made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckpointOrigin {
    /// The voter. Each one has other tables.
    pub voter: u64,
    /// The state-machine time.
    pub time_ms: u64,
}

/// The place of a table in the bytes that are sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TableExtent {
    pub(crate) sum: TableSum,
    pub(crate) start: u64,
    pub(crate) end: u64,
}

/// A verified manifest.
#[derive(Debug)]
pub struct CheckpointManifest {
    /// The cluster.
    pub cluster_id: [u8; 16],
    /// Where and when the checkpoint was made.
    pub origin: CheckpointOrigin,
    pub(crate) meta: SnapshotMeta,
    pub(crate) record: Bytes,
    /// In the order of their sums.
    pub(crate) tables: Vec<TableExtent>,
    pub(crate) bytes: Bytes,
}

impl CheckpointManifest {
    /// The first bytes of a manifest, which tell its length.
    pub const HEAD_LEN: usize = 16;

    /// Returns the length of the manifest that begins with these bytes.
    ///
    /// # Errors
    /// They begin no manifest.
    pub fn len_of(head: &[u8]) -> Result<usize, &'static str> {
        let len = head.strip_prefix(MAGIC).and_then(<[u8]>::first_chunk);
        let len = u64::from_le_bytes(*len.ok_or("it is not a checkpoint")?);
        let possible = (Self::HEAD_LEN + SUM_LEN) as u64..=CHECKPOINT_MANIFEST_LEN_MAX;
        if possible.contains(&len) {
            Ok(len as usize)
        } else {
            Err("the length of the manifest is out of range")
        }
    }

    /// Encodes a manifest. `tables` has their lengths.
    pub(crate) fn encode(
        cluster_id: [u8; 16],
        meta: &SnapshotMeta,
        origin: CheckpointOrigin,
        record: Bytes,
        tables: &BTreeMap<TableSum, u64>,
    ) -> Vec<u8> {
        let tables = tables.iter().map(|(sum, len)| TableMessage {
            sum: sum.0.to_be_bytes().to_vec(),
            len: *len,
        });
        let message = ManifestMessage {
            header: format::header_body(cluster_id, meta),
            voter: origin.voter,
            time_ms: origin.time_ms,
            record,
            tables: tables.collect(),
        };
        let body = message.encode_to_vec();
        let len = (Self::HEAD_LEN + body.len() + SUM_LEN) as u64;
        let mut bytes = [MAGIC, &len.to_le_bytes(), &body].concat();
        bytes.extend(crc_fast::checksum(Crc64Nvme, &bytes).to_le_bytes());
        bytes
    }

    /// Verifies and decodes a manifest.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn decode(bytes: Vec<u8>) -> Result<Self, &'static str> {
        let invalid = "the manifest cannot be decoded";
        if Self::len_of(&bytes)? != bytes.len() {
            return Err("the manifest has a wrong length");
        }
        let (covered, sum) = bytes.split_last_chunk().ok_or(invalid)?;
        if crc_fast::checksum(Crc64Nvme, covered) != u64::from_le_bytes(*sum) {
            return Err("the checksum of the manifest is wrong");
        }
        let body = covered.get(Self::HEAD_LEN..).ok_or(invalid)?;
        let message = ManifestMessage::decode(body).map_err(|_| invalid)?;
        let Frame::Header { cluster_id, meta } = format::header(message.header)? else {
            return Err(invalid);
        };
        let mut tables: Vec<TableExtent> = Vec::new();
        for table in message.tables {
            let sum = TableSum(u128::from_be_bytes(
                table.sum.try_into().map_err(|_| invalid)?,
            ));
            let start = tables.last().map_or(bytes.len() as u64, |last| last.end);
            let end = start.checked_add(table.len).ok_or(invalid)?;
            if table.len == 0 || tables.last().is_some_and(|last| last.sum >= sum) {
                return Err(invalid);
            }
            tables.push(TableExtent { sum, start, end });
        }
        Ok(Self {
            cluster_id,
            origin: CheckpointOrigin {
                voter: message.voter,
                time_ms: message.time_ms,
            },
            meta,
            record: message.record,
            tables,
            bytes: bytes.into(),
        })
    }

    /// The manifest as it is stored and sent.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The tables, in the order in which they are sent.
    pub fn sums(&self) -> impl Iterator<Item = TableSum> {
        self.tables.iter().map(|table| table.sum)
    }

    /// The tables with their lengths.
    pub(crate) fn table_lens(&self) -> impl Iterator<Item = (TableSum, u64)> {
        let tables = self.tables.iter();
        tables.map(|table| (table.sum, table.end - table.start))
    }

    /// The bytes of the manifest and all tables.
    #[must_use]
    pub fn total_len(&self) -> u64 {
        self.tables
            .last()
            .map_or(self.bytes.len() as u64, |last| last.end)
    }

    pub(crate) fn has(&self, sum: TableSum) -> bool {
        self.tables
            .binary_search_by_key(&sum, |table| table.sum)
            .is_ok()
    }

    /// The tables that end after `offset`.
    pub(crate) fn tables_from(&self, offset: u64) -> &[TableExtent] {
        let first = self.tables.partition_point(|table| table.end <= offset);
        self.tables.get(first..).unwrap_or_default()
    }
}
