//! Objects that can be compressed, in the bucket `logs`.

use cairn_compat_suite::{Call, Client};
use serde_json::Value;

use crate::patience::{HANG_LIMIT, eventually};
use crate::s3;

/// Chunks that are stored as copies, in one frame, and in several stripes.
const LENGTHS: [usize; 3] = [20_000, 200_000, 3_000_001];
const STATE: &str = "v1/buckets/logs/compression";

fn content(length: usize) -> Vec<u8> {
    let line = |number: u64| {
        let bytes = number * number % 99_991;
        format!(r#"{{"request":{number},"method":"GET","status":200,"bytes":{bytes}}}"#)
    };
    (0..)
        .flat_map(|number| line(number).into_bytes())
        .take(length)
        .collect()
}

fn body_of(client: &Client, call: &Call) -> Result<Vec<u8>, String> {
    match client.send(call) {
        Ok(response) if response.status < 300 => Ok(response.body),
        Ok(response) => Err(response.text()),
        Err(error) => Err(error.to_string()),
    }
}

/// Creates the bucket and its objects. The last one is there twice.
pub fn write(client: &Client) {
    s3::make_bucket(client, "logs");
    for length in LENGTHS {
        s3::must_put(client, &format!("logs/{length}"), &content(length));
    }
    s3::must_put(client, "logs/again", &content(3_000_001));
}

/// Turns compression on, and waits until the objects are compressed.
pub fn compress(client: &Client) {
    let turn_on = Call::new("PUT", STATE).body(r#"{"enabled": true}"#);
    eventually("the end of the compression", HANG_LIMIT, || {
        let shown = String::from_utf8_lossy(&body_of(client, &turn_on)?).into_owned();
        shown
            .contains(r#""scanning":false"#)
            .then_some(())
            .ok_or(shown)
    });
}

/// Compares the objects, a range of each, and what the store says that it saves.
///
/// # Panics
/// If one of them is wrong.
pub fn must_be_compressed(client: &Client) {
    let get = |call: Call| eventually("an answer", HANG_LIMIT, || body_of(client, &call));
    for length in LENGTHS {
        let call = || Call::new("GET", &format!("logs/{length}"));
        let plain = content(length);
        assert!(get(call()) == plain, "{length}");
        let range = get(call().header("range", &format!("bytes={}-{}", length / 3, length / 2)));
        assert!(
            Some(&*range) == plain.get(length / 3..=length / 2),
            "{length}"
        );
    }
    let savings: Value =
        serde_json::from_slice(&get(Call::new("GET", "v1/savings"))).expect("JSON");
    let saved = |name| savings.get(name).and_then(Value::as_u64).unwrap_or(0);
    assert!(
        (2_600_000..3_220_001).contains(&saved("saved_by_compression")),
        "{savings}"
    );
    assert!(
        (2_980_000..=3_000_001).contains(&saved("saved_by_deduplication")),
        "{savings}"
    );
}
