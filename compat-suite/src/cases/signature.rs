//! Cases for Signature Version 4 in headers and queries.

use super::{Scene, cases};
use crate::call::{Payload, Signing};
use crate::expectation::{Outcome, equal, error, holds, status};
use crate::http::Response;
use crate::{Call, expectation::Failure};

cases!("Signature", "sig-v4-authenticating-requests":
    an_unknown_access_key_is_refused,
    a_wrong_secret_does_not_match,
    a_changed_request_does_not_match,
    a_changed_chunk_does_not_match,
    an_anonymous_request_is_denied,
    a_clock_16_minutes_off_is_too_skewed,
    an_unsigned_amz_header_is_refused,
    an_unsigned_payload_is_taken,
    a_presigned_get_works,
    a_presigned_url_expires,
    a_presigned_url_lasts_a_week_at_most,
    header_and_query_together_are_refused,
);

fn an_unknown_access_key_is_refused(scene: &Scene) -> Outcome {
    let stranger = scene
        .client
        .with_credentials("AKIDNOBODYKNOWS", "some-secret-key");
    error(
        &stranger.send(&scene.on_bucket("GET"))?,
        403,
        "InvalidAccessKeyId",
    )
}

fn a_wrong_secret_does_not_match(scene: &Scene) -> Outcome {
    let access_key = scene.client.credentials().access_key.clone();
    let thief = scene
        .client
        .with_credentials(&access_key, "not-the-secret-key");
    error(
        &thief.send(&scene.on_bucket("GET"))?,
        403,
        "SignatureDoesNotMatch",
    )
}

/// Changes a text in the head of a signed request and sends it.
fn send_changed(scene: &Scene, call: &Call, from: &str, to: &str) -> Result<Response, Failure> {
    let encoded = scene.client.encode(call);
    let head = String::from_utf8_lossy(&encoded.head).into_owned();
    holds(head.contains(from), "there is something to change")?;
    let changed = head.replacen(from, to, 1);
    let mut connection = scene.client.connect()?;
    Ok(connection.exchange(&call.method, changed.as_bytes(), &encoded.body)?)
}

fn a_changed_request_does_not_match(scene: &Scene) -> Outcome {
    let call = scene.on("PUT", "k").query("x-id", "PutObject").body("abc");
    let call = call.header("x-amz-meta-a", "b");
    for (from, to) in [
        ("/k?", "/l?"),
        ("x-id=PutObject", "x-id=putobject"),
        ("x-amz-meta-a: b", "x-amz-meta-a: c"),
        ("Signature=", "Signature=0"),
        ("PUT /", "GET /"),
    ] {
        let response = send_changed(scene, &call, from, to)?;
        holds(
            (400..=403).contains(&response.status),
            &format!("{from} changed to {to}"),
        )?;
    }
    status(&scene.send(&scene.on("GET", "k"))?, 404)?;
    status(&scene.send(&scene.on("GET", "l"))?, 404)
}

fn a_changed_chunk_does_not_match(scene: &Scene) -> Outcome {
    for length in [20_000, 200_000, 2_000_000] {
        let call = scene
            .on("PUT", "k")
            .body(vec![b'a'; length])
            .payload(Payload::Chunked(8_192));
        let mut encoded = scene.client.encode(&call);
        // The byte is near the end, so that the server does not respond while the body is being sent.
        if let Some(byte) = encoded.body.iter_mut().nth_back(10_000) {
            *byte ^= 1;
        }
        let response = scene
            .client
            .connect()?
            .exchange("PUT", &encoded.head, &encoded.body)?;
        error(&response, 403, "SignatureDoesNotMatch")?;
    }
    status(&scene.send(&scene.on("GET", "k"))?, 404)
}

fn an_anonymous_request_is_denied(scene: &Scene) -> Outcome {
    scene.put("k", b"x")?;
    for call in [
        scene.on("GET", "k"),
        scene.on_bucket("GET"),
        scene.on("PUT", "k").body("y"),
    ] {
        error(
            &scene.send(&call.signing(Signing::None))?,
            403,
            "AccessDenied",
        )?;
    }
    equal("body", scene.get("k")?.body.as_slice(), b"x".as_slice())
}

fn a_clock_16_minutes_off_is_too_skewed(scene: &Scene) -> Outcome {
    for seconds in [-16 * 60, 16 * 60] {
        let call = Call {
            clock_ahead: seconds,
            ..scene.on_bucket("GET")
        };
        error(&scene.send(&call)?, 403, "RequestTimeTooSkewed")?;
    }
    let within = Call {
        clock_ahead: -13 * 60,
        ..scene.on_bucket("GET")
    };
    status(&scene.send(&within)?, 200)
}

fn an_unsigned_amz_header_is_refused(scene: &Scene) -> Outcome {
    let call = scene.on("PUT", "k").body("x");
    let added = "\r\nx-amz-meta-smuggled: 1\r\nhost: ";
    let response = send_changed(scene, &call, "\r\nhost: ", added)?;
    error(&response, 403, "AccessDenied")?;
    status(&scene.send(&scene.on("GET", "k"))?, 404)
}

fn an_unsigned_payload_is_taken(scene: &Scene) -> Outcome {
    let call = scene.on("PUT", "k").body("abc").payload(Payload::Unsigned);
    status(&scene.send(&call)?, 200)?;
    equal("body", scene.get("k")?.body.as_slice(), b"abc".as_slice())
}

fn a_presigned_get_works(scene: &Scene) -> Outcome {
    scene.put("k é", b"abc")?;
    let response = scene.send(&scene.on("GET", "k é").signing(Signing::Query(60)))?;
    status(&response, 200)?;
    equal("body", response.body.as_slice(), b"abc".as_slice())?;
    let put = scene
        .on("PUT", "new")
        .body("by url")
        .signing(Signing::Query(60));
    status(&scene.send(&put)?, 200)?;
    equal(
        "body",
        scene.get("new")?.body.as_slice(),
        b"by url".as_slice(),
    )
}

fn a_presigned_url_expires(scene: &Scene) -> Outcome {
    scene.put("k", b"abc")?;
    let call = scene.on("GET", "k").signing(Signing::Query(30));
    let stale = Call {
        clock_ahead: -60,
        ..call
    };
    error(&scene.send(&stale)?, 403, "AccessDenied")
}

/// AWS answers 400. Other servers and the public suite use 403.
fn a_presigned_url_lasts_a_week_at_most(scene: &Scene) -> Outcome {
    for seconds in [0, 604_801] {
        let call = scene.on_bucket("GET").signing(Signing::Query(seconds));
        let response = scene.send(&call)?;
        holds(
            matches!(response.status, 400 | 403),
            "an expiry out of range is refused",
        )?;
    }
    status(
        &scene.send(&scene.on_bucket("GET").signing(Signing::Query(604_800)))?,
        200,
    )
}

fn header_and_query_together_are_refused(scene: &Scene) -> Outcome {
    let call = scene
        .on_bucket("GET")
        .query("X-Amz-Algorithm", "AWS4-HMAC-SHA256");
    let response = scene.send(&call)?;
    error(&response, 400, "InvalidArgument")
}
