//! Finds the keys of a command in the order of aws-cli. It asks no other server than the store.

use std::io::Read as _;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use aws_credential_types::Credentials as SigningKeys;
use aws_sigv4::http_request::SignableBody;
use cairn_dirs::credentials::Credentials;
use cairn_host::text;
use cairn_model::typed;
use cairn_objects::Timestamp;
use cairn_transfer::{FaultKind, LineFault, escaped};
use serde::Deserialize;
use ureq::http;

use super::connection::{StoreConnection, lasting};
use super::profiles::{
    ACCESS_KEY, AwsProfiles, ProfileSettings, SESSION_TOKENS, first_variable, with_home,
};
use crate::Fatal;

/// The longest chain of profiles that take their keys from each other.
const ROLES_MAX: usize = 8;
const PROCESS_OUTPUT_MAX: u64 = 1 << 20;
const SECRET_KEY: &str = "aws_secret_access_key";
const TOKEN_FILE: &str = "web_identity_token_file";

pub(super) enum KeySource {
    Fixed(SigningKeys),
    /// The command line of `credential_process`.
    Process(String),
    /// A role of the store. Without a caller, it is assumed with the token of a web identity.
    Role {
        settings: ProfileSettings,
        caller: Option<Box<KeySource>>,
    },
}

/// Keys as STS and a `credential_process` write them.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct IssuedKeys {
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
    expiration: Option<String>,
}

impl KeySource {
    pub(super) fn fixed(access_key: &str, secret_key: &str, token: Option<String>) -> Self {
        Self::Fixed(SigningKeys::new(
            access_key, secret_key, token, None, "cairn",
        ))
    }

    /// Returns the keys of the chosen profile, if the files have that profile.
    pub(super) fn of_chosen_profile(profiles: &AwsProfiles) -> Result<Option<Self>, Fatal> {
        let exists = profiles.named(&profiles.chosen).is_ok();
        let source = exists.then(|| Self::of_profile(profiles, &profiles.chosen, 0));
        source.transpose()
    }

    /// Returns the keys in the root variables, or in those of AWS.
    pub(super) fn of_key_variables() -> Result<Option<Self>, Fatal> {
        let Some(keys) = Credentials::kept(None)? else {
            return Ok(None);
        };
        let of_aws = text::variable("AWS_ACCESS_KEY_ID")?;
        let token = if of_aws.is_some_and(|key| key.contains(&keys.access_key)) {
            first_variable(&["AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN"])?
        } else {
            None
        };
        Ok(Some(Self::fixed(&keys.access_key, &keys.secret_key, token)))
    }

    /// Returns the keys in the variables of AWS, if `AWS_ACCESS_KEY_ID` is set.
    pub(super) fn of_aws_variables() -> Result<Option<Self>, Fatal> {
        let Some(access_key) = text::variable("AWS_ACCESS_KEY_ID")? else {
            return Ok(None);
        };
        let secret_key = text::variable("AWS_SECRET_ACCESS_KEY")?
            .ok_or_else(|| Fatal::new("AWS_ACCESS_KEY_ID", "it needs AWS_SECRET_ACCESS_KEY"))?;
        Ok(Some(Self::fixed(
            typed::unquoted(&access_key),
            typed::unquoted(&secret_key),
            first_variable(&["AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN"])?,
        )))
    }

    /// Returns the keys in the variables, or the role of the web identity that they name.
    pub(super) fn of_variables() -> Result<Option<Self>, Fatal> {
        if let Some(source) = Self::of_key_variables()? {
            return Ok(Some(source));
        }
        // This reports an access key without a secret key.
        Self::of_aws_variables()?;
        let mut settings = ProfileSettings::new();
        for name in [TOKEN_FILE, "role_arn", "role_session_name"] {
            let value = text::setting(&format!("AWS_{}", name.to_ascii_uppercase()))?;
            settings.extend(value.map(|value| (name.to_owned(), value)));
        }
        Ok(settings.contains_key(TOKEN_FILE).then_some(Self::Role {
            settings,
            caller: None,
        }))
    }

    fn of_profile(profiles: &AwsProfiles, name: &str, depth: usize) -> Result<Self, Fatal> {
        let settings = profiles.named(name)?;
        let get = |name: &str| settings.get(name).map(|value| typed::unquoted(value));
        let refuse = |why: &str| Fatal::new(format_args!("profile {name}"), why);
        // A profile can be its own source, and then its keys are meant.
        if get("role_arn").is_some() && (depth == 0 || get(ACCESS_KEY).is_none()) {
            let caller = if get("mfa_serial").is_some() {
                return Err(refuse("mfa_serial is not supported"));
            } else if depth == ROLES_MAX {
                return Err(refuse(
                    "source_profile leads in a circle, or through too many roles",
                ));
            } else if get(TOKEN_FILE).is_some() {
                None
            } else if let Some(source) = get("source_profile") {
                Some(Self::of_profile(profiles, source, depth + 1)?)
            } else if get("credential_source") == Some("Environment") {
                Some(Self::of_variables()?.ok_or_else(|| refuse("the environment has no keys"))?)
            } else {
                return Err(refuse(
                    "a role needs source_profile, web_identity_token_file or credential_source = Environment",
                ));
            };
            return Ok(Self::Role {
                settings: settings.clone(),
                caller: caller.map(Box::new),
            });
        }
        // The order of botocore. A session token counts only with the keys of its own file.
        let of_credentials = profiles.in_credentials_file(name);
        let of_credentials = of_credentials.filter(|file| file.contains_key(ACCESS_KEY));
        if of_credentials.is_none()
            && let Some(line) = settings.get("credential_process")
        {
            return Ok(Self::Process(line.clone()));
        }
        let file = of_credentials.or_else(|| profiles.in_config_file(name));
        let of_file = |name: &str| Some(typed::unquoted(file?.get(name)?));
        let access_key = of_file(ACCESS_KEY)
            .ok_or_else(|| refuse("it has no aws_access_key_id, credential_process or role_arn"))?;
        let secret_key = of_file(SECRET_KEY).or_else(|| get(SECRET_KEY));
        let secret_key = secret_key.ok_or_else(|| refuse("it lacks aws_secret_access_key"))?;
        let token = SESSION_TOKENS.into_iter().find_map(of_file);
        Ok(Self::fixed(
            access_key,
            secret_key,
            token.map(str::to_owned),
        ))
    }

    /// Returns keys that are valid now.
    pub(super) fn keys(&self, connection: &StoreConnection) -> Result<SigningKeys, LineFault> {
        let issued = match self {
            Self::Fixed(keys) => return Ok(keys.clone()),
            Self::Process(line) => {
                run_process(line).map_err(|why| lasting(format!("credential_process: {why}")))?
            }
            Self::Role { settings, caller } => {
                assume_role(connection, settings, caller.as_deref())?
            }
        };
        let end = issued
            .expiration
            .filter(|text| !text.is_empty())
            .map(|text| {
                let end = Timestamp::from_any_zone(text.trim_end_matches("UTC").trim())
                    .or_else(|| Timestamp::from_http_date(&text))
                    .ok_or_else(|| lasting("the Expiration of the keys is no time"))?;
                Ok(SystemTime::UNIX_EPOCH + Duration::from_millis(end.millis()))
            });
        Ok(SigningKeys::new(
            issued.access_key_id,
            issued.secret_access_key,
            issued.session_token.filter(|token| !token.is_empty()),
            end.transpose()?,
            "cairn",
        ))
    }
}

fn run_process(line: &str) -> std::io::Result<IssuedKeys> {
    // Standard input can be the content of the upload.
    let mut child = Command::new("sh")
        .args(["-c", line])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut printed = Vec::new();
    let read = child
        .stdout
        .take()
        .map(|output| output.take(PROCESS_OUTPUT_MAX).read_to_end(&mut printed));
    let status = child.wait()?;
    read.transpose()?;
    if !status.success() {
        return Err(std::io::Error::other(status.to_string()));
    }
    serde_json::from_slice(&printed).map_err(|_| {
        std::io::Error::other("it has not printed JSON with AccessKeyId and SecretAccessKey")
    })
}

fn assume_role(
    connection: &StoreConnection,
    settings: &ProfileSettings,
    caller: Option<&KeySource>,
) -> Result<IssuedKeys, LineFault> {
    #[derive(Default, Deserialize)]
    #[serde(default, rename_all = "PascalCase")]
    struct Outcome {
        credentials: Option<IssuedKeys>,
        code: String,
        message: String,
    }
    #[derive(Default, Deserialize)]
    struct Document {
        #[serde(
            alias = "AssumeRoleResult",
            alias = "AssumeRoleWithWebIdentityResult",
            alias = "Error"
        )]
        outcome: Outcome,
    }
    let session = settings
        .get("role_session_name")
        .map_or("cairn", String::as_str);
    let mut form = format!("Version=2011-06-15&RoleSessionName={}", escaped(session));
    for (name, parameter) in [
        ("role_arn", "RoleArn"),
        ("external_id", "ExternalId"),
        ("duration_seconds", "DurationSeconds"),
    ] {
        form.extend(
            settings
                .get(name)
                .map(|value| format!("&{parameter}={}", escaped(value))),
        );
    }
    if let Some(path) = settings.get(TOKEN_FILE) {
        let token = text::read(&with_home(path)).map_err(lasting)?;
        form += "&Action=AssumeRoleWithWebIdentity&WebIdentityToken=";
        form += &escaped(typed::trim(&token));
    } else {
        form += "&Action=AssumeRole";
    }
    let kind = "application/x-www-form-urlencoded";
    let head = if let Some(caller) = caller {
        let signer = connection.signer(caller.keys(connection)?, "sts");
        signer
            .signed_head(
                "POST",
                "/",
                &[("content-type", kind)],
                SignableBody::Bytes(form.as_bytes()),
            )
            .map_err(lasting)?
    } else {
        let request = http::Request::post(format!("{}/", connection.endpoint.url));
        request
            .header("content-type", kind)
            .body(())
            .map_err(lasting)?
    };
    let answer = connection.exchange(head, form.as_bytes())?;
    let Document { outcome } = quick_xml::de::from_reader(&answer.body[..]).unwrap_or_default();
    outcome.credentials.ok_or_else(|| LineFault {
        kind: if answer.is_temporary() {
            FaultKind::Interrupted
        } else {
            FaultKind::Lasting
        },
        why: format!(
            "the role cannot be assumed: {} {}: {}",
            answer.status, outcome.code, outcome.message
        ),
    })
}
