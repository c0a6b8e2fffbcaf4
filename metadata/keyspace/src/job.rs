//! `0x64` name -> a job, `0x65` (name, series, number) -> a page of its data.

use bytes::Bytes;
use cairn_wire::metadata::Job;

use super::encoding::key_kind;
use super::{KeyKind, write_escaped};

/// The name of a job.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobKey(pub String);

key_kind!(0x64: JobKey(Rest) => Job);

/// A page of the data of a job.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobPageKey {
    /// The name of the job.
    pub job: String,
    /// What the data is.
    pub series: u8,
    /// The position of the page in its series.
    pub number: u32,
}

/// The bytes of a page, which only gateways read.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct JobPageRow {
    /// The bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub document: Bytes,
}

impl JobPageKey {
    /// The start of the keys of all pages of a job.
    #[must_use]
    pub fn of_job(job: &str) -> Vec<u8> {
        let mut out = vec![Self::PREFIX];
        write_escaped(job.as_bytes(), &mut out);
        out
    }

    /// The start of the keys of all pages of a series.
    #[must_use]
    pub fn of_series(job: &str, series: u8) -> Vec<u8> {
        let mut out = Self::of_job(job);
        out.push(series);
        out
    }
}

key_kind!(0x65: JobPageKey { job: Escaped, series: Fixed, number: Fixed } => JobPageRow);
