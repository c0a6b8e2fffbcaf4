//! `cairn presign`, which signs a URL even if the store is unreachable.

use std::fmt::Display;
use std::time::{Duration, SystemTime};

use aws_sigv4::http_request::{
    PercentEncodingMode, SignableBody, SignableRequest, SignatureLocation, SigningSettings,
    UriPathNormalizationMode, sign,
};
use aws_sigv4::sign::v4;
use aws_smithy_runtime_api::client::identity::Identity;
use cairn_objects::Timestamp;
use cairn_transfer::{RemoteStore, TransferOutput as _, escaped};
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use serde_json::json;

use super::{SignedLine, TerminalOutput, store_options};
use crate::args::objects::PresignArgs;
use crate::client::RequestSigner;
use crate::{Fatal, console};

/// How long the check for a missing object waits. The URL can be meant for an address that only others reach.
const CHECK_SECONDS: u64 = 1;

pub(super) fn run(args: &PresignArgs) -> Result<(), Fatal> {
    args.format.select();
    let method = args.method.to_ascii_uppercase();
    if method == "PUT" && args.version_id.is_some() {
        return Err(Fatal::new("--version-id", "it is for downloads"));
    }
    let access = args.access.checked()?;
    let line = SignedLine::with_timeout(access, CHECK_SECONDS)?;
    let signer = line.client.signer()?;
    let now = SystemTime::UNIX_EPOCH + Duration::from_secs(RealClock::new().wall() / 1_000);
    let validity = Duration::from_secs(args.expires_in);
    let path = args.object.path_of_version(args.version_id.as_deref());
    let url = signed_url(&signer, &method, &path, now, validity)?;
    let mut end = now + validity;
    if let Some(expiry) = signer.keys.expiry().filter(|expiry| *expiry < end) {
        end = expiry;
        console::notice(format_args!(
            "cairn: the URL expires with your temporary credentials, at {}",
            time_text(end)
        ));
    }
    console::report(
        &json!({ "url": url, "method": method, "expires": time_text(end) }),
        |_| console::line(&url),
    );
    let output = TerminalOutput::default();
    let options = store_options(access, &line, args.version_id.clone());
    if method == "GET" && RemoteStore::new(&line, &output, options).lacks(&args.object) {
        output.note(&format!(
            "warning: {} was not found, so the URL currently returns 404",
            args.object
        ));
    }
    Ok(())
}

fn time_text(time: SystemTime) -> String {
    let since = time
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    Timestamp::from_millis(since.as_millis() as u64).to_iso8601()
}

fn signed_url(
    signer: &RequestSigner<'_>,
    method: &str,
    path: &str,
    now: SystemTime,
    validity: Duration,
) -> Result<String, Fatal> {
    let fail = |error: &dyn Display| Fatal::new("the URL cannot be signed", error);
    let mut settings = SigningSettings::default();
    settings.signature_location = SignatureLocation::QueryParams;
    settings.expires_in = Some(validity);
    settings.percent_encoding_mode = PercentEncodingMode::Single;
    settings.uri_path_normalization_mode = UriPathNormalizationMode::Disabled;
    let identity: Identity = signer.keys.clone().into();
    let params = v4::SigningParams::builder()
        .identity(&identity)
        .region(signer.region)
        .name(signer.service)
        .time(now)
        .settings(settings)
        .build()
        .map_err(|error| fail(&error))?
        .into();
    let url = format!("{}{path}", signer.endpoint.url);
    // The host is taken from the URL, without a default port, as browsers send it.
    let request = SignableRequest::new(
        method,
        &url,
        std::iter::empty(),
        SignableBody::UnsignedPayload,
    )
    .map_err(|error| fail(&error))?;
    let (instructions, _) = sign(request, &params)
        .map_err(|error| fail(&error))?
        .into_parts();
    let pairs = instructions.params().iter();
    let pairs: Vec<_> = pairs
        .map(|(name, value)| format!("{name}={}", escaped(value)))
        .collect();
    let separator = if path.contains('?') { '&' } else { '?' };
    Ok(format!("{url}{separator}{}", pairs.join("&")))
}
