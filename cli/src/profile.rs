//! `cairn profile`: prints a profile for `~/.aws/config`, which aws-cli and the SDKs read.

use serde::Serialize;

use crate::args::ProfileArgs;
use crate::client::{AwsUse, StoreSettings};
use crate::{Fatal, console};

/// The settings of a profile, under their names in the files of aws-cli.
#[derive(Serialize)]
struct Profile<'a> {
    name: &'a str,
    region: &'a str,
    endpoint_url: &'a str,
    ca_bundle: Option<String>,
    aws_access_key_id: &'a str,
    aws_secret_access_key: &'a str,
    aws_session_token: Option<&'a str>,
}

/// Prints the profile, which includes the secret key.
pub(crate) fn run(args: &ProfileArgs) -> Result<(), Fatal> {
    args.format.select();
    let settings = StoreSettings::of_command(&args.store, AwsUse::OnRequest)?;
    let keys = settings.keys()?;
    let bundle = settings.cacert.as_ref().map(|path| {
        let real = std::fs::canonicalize(path);
        real.map_err(|error| Fatal::new(path.display(), error))
    });
    let profile = Profile {
        name: &args.name,
        region: &settings.region,
        endpoint_url: endpoint(&settings.endpoint.url)?,
        ca_bundle: bundle.transpose()?.map(|path| path.display().to_string()),
        aws_access_key_id: keys.access_key_id(),
        aws_secret_access_key: keys.secret_access_key(),
        aws_session_token: keys.session_token(),
    };
    console::restrict_output()?;
    console::report(&profile, |profile| console::line(text(profile)));
    Ok(())
}

/// Checks that an endpoint is only a scheme and a host. A path or a query would become part of every signed request.
fn endpoint(text: &str) -> Result<&str, Fatal> {
    let trimmed = text.trim_end_matches('/');
    let host = ["http://", "https://"]
        .iter()
        .find_map(|scheme| trimmed.strip_prefix(scheme));
    match host {
        Some(host) if !host.is_empty() && !host.contains(['/', '?', '#', '@', ' ', '\n']) => {
            Ok(trimmed)
        }
        _ => Err(Fatal::new(
            text,
            "an endpoint is http://HOST:PORT or https://HOST:PORT",
        )),
    }
}

/// The text of the profile. It selects Signature Version 4, because aws-cli 1 creates presigned URLs with Version 2 for
/// endpoints outside AWS. It selects path-style addressing, because buckets have host names only with `--domain`.
fn text(profile: &Profile<'_>) -> String {
    let Profile {
        name,
        region,
        endpoint_url: endpoint,
        ca_bundle,
        aws_access_key_id: access_key,
        aws_secret_access_key: secret_key,
        aws_session_token,
    } = profile;
    let bundle = ca_bundle
        .as_ref()
        .map_or_else(String::new, |path| format!("ca_bundle = {path}\n"));
    let token = aws_session_token.map_or_else(String::new, |token| {
        format!("aws_session_token = {token}\n")
    });
    format!(
        "# cairn profile >> ~/.aws/config; then: aws --profile {name} s3 ls\n\
         # aws-cli before 1.29 and 2.13 does not know endpoint_url: aws --profile {name} --endpoint-url {endpoint}\n\
         [profile {name}]\n\
         region = {region}\n\
         endpoint_url = {endpoint}\n\
         {bundle}\
         aws_access_key_id = {access_key}\n\
         aws_secret_access_key = {secret_key}\n\
         {token}\
         s3 =\n    \
             addressing_style = path\n    \
             signature_version = s3v4"
    )
}

#[cfg(test)]
mod tests {
    use cairn_dirs::credentials::Credentials;

    use super::*;
    use crate::args::{ConnectArgs, FormatArgs};

    fn profile() -> Profile<'static> {
        Profile {
            name: "one",
            region: "us-east-1",
            endpoint_url: "http://h:1",
            ca_bundle: None,
            aws_access_key_id: "AK",
            aws_secret_access_key: "SK",
            aws_session_token: None,
        }
    }

    #[test]
    fn a_profile_is_what_configparser_reads() {
        let shown = text(&profile());
        let lines: Vec<&str> = shown
            .lines()
            .filter(|line| !line.starts_with('#'))
            .collect();
        assert_eq!(
            lines,
            [
                "[profile one]",
                "region = us-east-1",
                "endpoint_url = http://h:1",
                "aws_access_key_id = AK",
                "aws_secret_access_key = SK",
                "s3 =",
                "    addressing_style = path",
                "    signature_version = s3v4",
            ]
        );
        let trusting = text(&Profile {
            ca_bundle: Some("/a.pem".to_owned()),
            aws_session_token: Some("T"),
            ..profile()
        });
        assert!(trusting.contains("\naws_session_token = T\n"), "{trusting}");
        assert!(trusting.contains("\nca_bundle = /a.pem\n"), "{trusting}");
    }

    #[test]
    fn an_endpoint_is_a_scheme_and_a_host() {
        assert_eq!(
            endpoint("http://127.0.0.1:9000/").unwrap(),
            "http://127.0.0.1:9000"
        );
        assert_eq!(
            endpoint("https://s3.example.org").unwrap(),
            "https://s3.example.org"
        );
        for wrong in [
            "",
            "h:1",
            "ftp://h",
            "http://",
            "http://h/path",
            "http://k:s@h",
            "http://h\nx = y",
        ] {
            assert!(endpoint(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn keys_come_from_the_directory_and_their_absence_is_said() {
        let dir = tempfile::tempdir().unwrap();
        let args = |dir: &std::path::Path| ProfileArgs {
            name: "one".to_owned(),
            store: ConnectArgs {
                endpoint: Some("http://h:1".to_owned()),
                dir: Some(dir.to_owned()),
                ..ConnectArgs::default()
            },
            format: FormatArgs { json: false },
        };
        let refused = run(&args(dir.path())).unwrap_err().to_string();
        assert!(refused.contains("no root credentials"), "{refused}");
        let keys = Credentials {
            access_key: "AKIAEXAMPLE".to_owned(),
            secret_key: "secret-of-the-example".to_owned(),
        };
        keys.write(dir.path()).unwrap();
        run(&args(dir.path())).unwrap();
        let mut missing = args(dir.path());
        missing.store.cacert = Some(dir.path().join("none.pem"));
        assert!(run(&missing).unwrap_err().to_string().contains("none.pem"));
    }
}
