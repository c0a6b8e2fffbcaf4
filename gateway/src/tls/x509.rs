//! Reads the fields of a certificate that rustls does not show (RFC 5280, section 4.1).

use cairn_s3::Timestamp;

/// The tag of the field `version`, which certificates of version 1 omit.
const VERSION: u8 = 0xa0;

/// The time in which clients accept a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValidityPeriod {
    /// Its first moment.
    pub start: Timestamp,
    /// Its last moment.
    pub end: Timestamp,
}

pub(super) fn is_version_1(certificate: &[u8]) -> bool {
    let first = fields(certificate).and_then(|fields| fields.into_iter().next());
    first.is_some_and(|field| !field.starts_with(&[VERSION]))
}

pub(super) fn validity(certificate: &[u8]) -> Option<ValidityPeriod> {
    let fields = fields(certificate)?;
    let [_version, _serial, _algorithm, _issuer, validity, ..] = fields.as_slice() else {
        return None;
    };
    let times = elements(validity)?;
    Some(ValidityPeriod {
        start: moment(times.first()?)?,
        end: moment(times.last()?)?,
    })
}

fn fields(certificate: &[u8]) -> Option<Vec<Vec<u8>>> {
    elements(elements(certificate)?.first()?)
}

fn elements(sequence: &[u8]) -> Option<Vec<Vec<u8>>> {
    let read = yasna::parse_der(sequence, |reader| {
        reader.collect_sequence_of(|element| element.read_der())
    });
    read.ok()
}

/// Years up to 2049 have two digits, and later ones have four.
fn moment(encoded: &[u8]) -> Option<Timestamp> {
    let short = yasna::parse_ber(encoded, |reader| reader.read_utctime());
    let long = yasna::parse_ber(encoded, |reader| reader.read_generalized_time());
    let seconds = match short {
        Ok(time) => time.datetime().unix_timestamp(),
        Err(_) => long.ok()?.datetime().unix_timestamp(),
    };
    let seconds = u64::try_from(seconds).unwrap_or(0);
    Some(Timestamp::from_millis(seconds * 1_000))
}
