//! The failures of jobs, which are CSV with percent-encoded keys.

use std::io::{BufRead as _, BufReader, Read};

use percent_encoding::percent_decode_str;
use serde::Serialize;

use crate::Fatal;

/// The number of failures that are kept. A page shows fewer.
const KEPT: usize = 1_000;

/// An object or a setting for which a job has failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Difference {
    /// The key, or a question mark and the name of a setting.
    pub(super) key: String,
    pub(super) version: String,
    pub(super) message: String,
}

impl Difference {
    /// Reads a line: bucket, key, version, code, message.
    fn parse(line: &str) -> Option<Self> {
        let mut fields = line.splitn(5, ',').skip(1);
        let (key, version) = (fields.next()?, fields.next()?);
        let message = fields.nth(1)?.trim_end();
        let message = message.strip_prefix('"').unwrap_or(message);
        let message = message.strip_suffix('"').unwrap_or(message);
        let decoded = percent_decode_str(key).decode_utf8_lossy();
        // A line end in a key would look like another difference.
        let is_plain = !decoded.contains(char::is_control);
        Some(Self {
            key: if is_plain {
                decoded.into_owned()
            } else {
                key.to_owned()
            },
            version: version.to_owned(),
            message: message.replace("\"\"", "\""),
        })
    }

    pub(super) fn is_setting(&self) -> bool {
        self.key.starts_with('?')
    }
}

/// The first failures of a job, and the settings among all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Differences {
    pub(super) objects: Vec<Difference>,
    pub(super) settings: Vec<Difference>,
    /// The settings that exist only in Cairn, which are no differences.
    pub(super) own_settings: Vec<String>,
}

impl Differences {
    /// Reads a report of any length.
    pub(super) fn read(report: impl Read) -> Result<Self, Fatal> {
        let mut found = Self::default();
        for line in BufReader::new(report).lines().skip(1) {
            let line = line.map_err(|error| Fatal::new("the failures of a job", error))?;
            let Some(difference) = Difference::parse(&line) else {
                continue;
            };
            if line.split(',').nth(3) == Some("Kept") {
                found.own_settings.push(difference.key);
            } else if difference.is_setting() {
                found.settings.push(difference);
            } else if found.objects.len() < KEPT {
                found.objects.push(difference);
            }
        }
        Ok(found)
    }

    /// Adds the reasons that an import has given for objects that it has left out.
    pub(super) fn explained(mut self, refused: &Self) -> Self {
        for difference in &mut self.objects {
            let reason = refused
                .objects
                .iter()
                .find(|reason| reason.key == difference.key);
            if let Some(reason) = reason.filter(|reason| reason.message != difference.message) {
                difference.message = format!("{} {}", difference.message, reason.message);
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPORT: &str = "bucket,key,version_id,code,message\n\
        photos,a%2Cb%20c,v1,BadDigest,\"The \"\"bytes\"\" differ, all.\"\n\
        photos,a%0Ab,,NoSuchVersion,\"It is not here.\"\n\
        photos,%3Fcors,,NoSuchConfiguration,\"It is not here.\"\n";

    #[test]
    fn a_report_of_a_job_can_be_read() {
        let read = Differences::read(REPORT.as_bytes()).unwrap();
        let keys: Vec<&str> = read.objects.iter().map(|one| one.key.as_str()).collect();
        assert_eq!(keys, ["a,b c", "a%0Ab"]);
        assert_eq!(read.objects[0].version, "v1");
        assert_eq!(read.objects[0].message, "The \"bytes\" differ, all.");
        assert_eq!(read.settings[0].key, "?cors");
    }

    #[test]
    fn a_difference_has_the_reason_of_the_import() {
        let read = Differences::read(REPORT.as_bytes()).unwrap();
        let refused = Differences::read(&b"\nphotos,a%0Ab,,X,\"No.\"\n"[..]).unwrap();
        assert_eq!(
            read.explained(&refused).objects[1].message,
            "It is not here. No."
        );
    }
}
