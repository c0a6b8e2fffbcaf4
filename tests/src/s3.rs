//! S3 operations for the tests, and the interpretation of their responses.

use cairn_compat_suite::{Call, Client, HttpError, Response, xml};

use crate::oracle::{Answer, Listed, Observation};
use crate::patience::{HANG_LIMIT, eventually};
use crate::steady_load::BEFORE_RETRY;

/// Interprets the result of an operation.
#[must_use]
pub fn answer(result: &Result<Response, HttpError>) -> Answer {
    match result {
        Ok(response) if response.status < 300 => Answer::Acknowledged,
        Ok(response) if response.status < 500 => Answer::Refused,
        Err(HttpError::Connect(_)) => Answer::Refused,
        Ok(_) | Err(_) => Answer::Unknown,
    }
}

/// Interprets the response to CompleteMultipartUpload, which can report an error with status 200.
#[must_use]
pub fn completion_answer(result: &Result<Response, HttpError>) -> Answer {
    match result {
        Ok(response) if response.status == 200 => match xml::parse(&response.text()) {
            Ok(root) if root.name == "CompleteMultipartUploadResult" => Answer::Acknowledged,
            _ => Answer::Unknown,
        },
        other => answer(other),
    }
}

/// Creates a PutObject request.
#[must_use]
pub fn put(path: &str, body: Vec<u8>) -> Call {
    Call::new("PUT", path).body(body)
}

/// Sends a request again for as long as it gets status 503, as an SDK does. Such a request has had no effect. A healthy
/// store answers so if a busy machine keeps its disks from answering for two seconds, or if slots have just moved.
///
/// # Panics
/// There is no response, or the store stays unavailable.
#[must_use]
pub fn send_when_available(client: &Client, call: &Call) -> Response {
    let what = format!("{} {}", call.method, call.path);
    eventually(&what, HANG_LIMIT, || match client.send(call) {
        Ok(response) if response.status == 503 => {
            std::thread::sleep(BEFORE_RETRY);
            Err(response.text())
        }
        Ok(response) => Ok(response),
        Err(why) => panic!("{what}: {why}"),
    })
}

/// Sends a conditional write. Returns whether its condition held.
///
/// # Panics
/// There is no response, or one with another meaning.
#[must_use]
pub fn wins(client: &Client, call: &Call) -> bool {
    let response = send_when_available(client, call);
    let text = response.text();
    assert!(matches!(response.status, 200 | 409 | 412), "{text}");
    response.status == 200
}

/// Creates a bucket.
///
/// # Panics
/// The status is not 200.
pub fn make_bucket(client: &Client, bucket: &str) {
    let response = send_when_available(client, &Call::new("PUT", bucket));
    assert_eq!(response.status, 200, "{}", response.text());
}

/// Stores an object.
///
/// # Panics
/// The status is not 200.
pub fn must_put(client: &Client, path: &str, body: &[u8]) {
    let response = send_when_available(client, &put(path, body.to_vec()));
    assert_eq!(response.status, 200, "PUT {path}: {}", response.text());
}

/// Reads an object.
///
/// # Errors
/// Describes any response except 200 and 404.
pub fn observe(client: &Client, path: &str) -> Result<Observation, String> {
    let response = client
        .send(&Call::new("GET", path))
        .map_err(|why| format!("{path}: {why}"))?;
    match response.status {
        404 => Ok(Observation::Absent),
        200 => {
            let etag = response.header("etag").unwrap_or_default().to_owned();
            Ok(Observation::Present {
                bytes: response.body,
                etag,
            })
        }
        status => Err(format!("{path}: {status} {}", response.text())),
    }
}

/// Reads all pages of ListObjectsV2 with `page` keys each.
///
/// # Errors
/// Describes an invalid response.
pub fn list_all(client: &Client, bucket: &str, page: usize) -> Result<Vec<Listed>, String> {
    let mut rows = Vec::new();
    let mut token: Option<String> = None;
    loop {
        let mut call = Call::new("GET", bucket).query("list-type", "2");
        call = call.query("max-keys", &page.to_string());
        if let Some(token) = &token {
            call = call.query("continuation-token", token);
        }
        let response = client.send(&call).map_err(|why| why.to_string())?;
        let root = xml::parse(&response.text())?;
        if response.status != 200 || root.name != "ListBucketResult" {
            return Err(format!("{} {}", response.status, response.text()));
        }
        let before = rows.len();
        for entry in root.all("Contents") {
            rows.push(
                read_row(entry).ok_or_else(|| format!("a row has not all fields: {entry:?}"))?,
            );
        }
        token = root.child("NextContinuationToken").map(str::to_owned);
        let truncated = root.child("IsTruncated") == Some("true");
        if truncated != token.is_some() || rows.len() - before > page {
            return Err(format!(
                "IsTruncated, the token and the size of the page are inconsistent: {}",
                response.text()
            ));
        }
        if !truncated {
            return Ok(rows);
        }
    }
}

fn read_row(entry: &xml::Element) -> Option<Listed> {
    Some(Listed {
        key: entry.child("Key")?.to_owned(),
        size: entry.child("Size")?.parse().ok()?,
        etag: entry.child("ETag")?.to_owned(),
    })
}

/// The upload id in the response to CreateMultipartUpload.
#[must_use]
pub fn upload_id(response: &Response) -> Option<String> {
    let root = xml::parse(&response.text()).ok()?;
    root.child("UploadId").map(str::to_owned)
}

/// The body of CompleteMultipartUpload for the parts 1, 2, … with these ETags.
#[must_use]
pub fn completion(etags: &[String]) -> String {
    let parts: String = etags
        .iter()
        .zip(1..)
        .map(|(etag, number)| {
            let etag = etag.replace('"', "&quot;");
            format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>")
        })
        .collect();
    format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(status: u16, body: &str) -> Result<Response, HttpError> {
        Ok(Response {
            status,
            headers: Vec::new(),
            body: body.as_bytes().to_vec(),
        })
    }

    #[test]
    fn answers_tell_refused_from_unknown() {
        assert_eq!(answer(&response(200, "")), Answer::Acknowledged);
        assert_eq!(answer(&response(412, "")), Answer::Refused);
        assert_eq!(answer(&response(503, "")), Answer::Unknown);
        let broken = || std::io::Error::from(std::io::ErrorKind::BrokenPipe);
        assert_eq!(answer(&Err(HttpError::Connect(broken()))), Answer::Refused);
        assert_eq!(answer(&Err(HttpError::Receive(broken()))), Answer::Unknown);
    }

    #[test]
    fn a_completion_may_fail_inside_a_200() {
        let done = response(200, "<CompleteMultipartUploadResult/>");
        assert_eq!(completion_answer(&done), Answer::Acknowledged);
        assert_eq!(
            completion_answer(&response(200, "<Error/>")),
            Answer::Unknown
        );
        assert_eq!(
            completion_answer(&response(400, "<Error/>")),
            Answer::Refused
        );
    }
}
