//! The pages of a job: the data that belongs to its specification, and its report.

use bytes::{Bytes, BytesMut};
use cairn_model::limits;
use cairn_objects::{Code, S3Error};
use cairn_service::Service;
use cairn_wire::metadata as wire;

/// The series of the data.
pub(super) const DATA: u32 = 0;
/// The series of the report.
pub(super) const REPORT: u32 = 1;

/// The length of all pages of a series but the last.
const PAGE: u64 = limits::JOB_PAGE_LEN_MAX as u64;
/// The longest text that a series has room for.
pub(super) const SERIES: u64 = PAGE * limits::JOB_PAGES_MAX as u64;

const _: () = assert!(REPORT < limits::JOB_SERIES_MAX);

/// Cuts a text into pages.
pub(super) fn cut(series: u32, text: &Bytes) -> impl Iterator<Item = wire::JobPage> + '_ {
    let pieces = text.chunks(limits::JOB_PAGE_LEN_MAX);
    (0..).zip(pieces).map(move |(number, piece)| wire::JobPage {
        series,
        number,
        document: text.slice_ref(piece),
    })
}

/// Reads the next part of a series, from an offset on. It is empty at the end.
///
/// # Errors
/// `ServiceUnavailable`, and `InternalError` if the job does not exist any more.
pub(super) async fn read(
    service: &Service,
    job: &str,
    series: u32,
    offset: u64,
) -> Result<Bytes, S3Error> {
    let (page, skipped) = (offset / PAGE, offset % PAGE);
    let query = wire::GetJob {
        name: job.to_owned(),
        series,
        page: u32::try_from(page).unwrap_or(u32::MAX),
        pages: limits::JOB_PAGES_PER_ANSWER,
    };
    let answer = service.path.metadata.job(query).await?;
    if answer.job.is_none() {
        return Err(S3Error::new(Code::InternalError));
    }
    let mut text = BytesMut::new();
    for page in answer.pages {
        text.extend_from_slice(&page.document);
    }
    let skipped = usize::try_from(skipped).unwrap_or(usize::MAX);
    let skipped = skipped.min(text.len());
    Ok(text.freeze().slice(skipped..))
}
