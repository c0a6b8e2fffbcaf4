//! `0x64` name -> a job, `0x65` (name, series, number) -> a page of its data.

use bytes::Bytes;
use cairn_wire::metadata::Job;

use super::{KeyKind, read_escaped, read_u32, write_escaped};

/// The name of a job.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobKey(pub String);

impl KeyKind for JobKey {
    const PREFIX: u8 = 0x64;
    type Row = Job;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.0.as_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        String::from_utf8(fields.to_vec()).ok().map(Self)
    }
}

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

impl KeyKind for JobPageKey {
    const PREFIX: u8 = 0x65;
    type Row = JobPageRow;

    fn write(&self, out: &mut Vec<u8>) {
        write_escaped(self.job.as_bytes(), out);
        out.push(self.series);
        out.extend_from_slice(&self.number.to_be_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (job, rest) = read_escaped(fields)?;
        let (series, rest) = rest.split_first()?;
        let (number, rest) = read_u32(rest)?;
        rest.is_empty().then_some(Self {
            job: String::from_utf8(job).ok()?,
            series: *series,
            number,
        })
    }
}
