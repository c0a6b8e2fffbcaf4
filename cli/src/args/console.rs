//! The options of the web console.

use std::path::PathBuf;

use cairn_gateway::{BaseUrl, ConsoleSettings, ProviderSettings};
use cairn_model::typed;
use cairn_node::settings::ConsoleAddress;
use clap::Parser;

use super::setting::{self, Setting};

/// Options of the web console.
#[derive(Debug, Parser)]
pub(crate) struct ConsoleArgs {
    /// Listen address for the web console, or `off`. By default, a server uses 127.0.0.1:9001 if that port is free, and
    /// a gateway has no console
    #[arg(long = "console", visible_alias = "console-address", value_name = "ADDRESS", env = "CAIRN_CONSOLE", value_parser = Setting(address))]
    pub(super) address: Option<ConsoleAddress>,
    /// Public URL of the console, with its path if a proxy serves it below one. Required unless browsers reach the console
    /// directly, by IP address or as localhost
    #[arg(long = "console-url", value_name = "URL", env = "CAIRN_CONSOLE_URL", value_parser = Setting(BaseUrl::parse_console))]
    url: Option<BaseUrl>,
    /// Public URL of the S3 API, used in links shared from the console. Defaults to the console's host with the S3 port
    #[arg(
        long = "console-s3-url",
        value_name = "URL",
        env = "CAIRN_CONSOLE_S3_URL",
        value_parser = Setting(BaseUrl::parse)
    )]
    s3_url: Option<BaseUrl>,
    /// URL of an OpenID Connect provider for single sign-on to the console
    #[arg(
        long = "console-oidc",
        value_name = "URL",
        env = "CAIRN_CONSOLE_OIDC",
        requires = "client",
        value_parser = setting::word()
    )]
    provider: Option<String>,
    /// Client ID of the console at the OpenID Connect provider
    #[arg(
        long = "console-oidc-client",
        value_name = "ID",
        env = "CAIRN_CONSOLE_OIDC_CLIENT",
        value_parser = setting::word()
    )]
    client: Option<String>,
    /// ARN of the role that single sign-on users assume. Without a role, a claim names their policies (see `cairn admin
    /// provider map`)
    #[arg(
        long = "console-oidc-role",
        value_name = "ARN",
        env = "CAIRN_CONSOLE_OIDC_ROLE",
        value_parser = setting::word()
    )]
    role: Option<String>,
    /// Scopes to request from the provider. Some providers need `offline_access` to keep users signed in for more than
    /// an hour
    #[arg(
        long = "console-oidc-scopes",
        value_name = "SCOPES",
        env = "CAIRN_CONSOLE_OIDC_SCOPES",
        default_value = "openid email profile",
        value_parser = setting::word()
    )]
    scopes: String,
    /// Prompt parameter to send to the provider at each sign-in. Some providers accept `offline_access` only with
    /// `consent`
    #[arg(
        long = "console-oidc-prompt",
        value_name = "PROMPT",
        env = "CAIRN_CONSOLE_OIDC_PROMPT",
        value_parser = setting::word()
    )]
    prompt: Option<String>,
    /// File containing the client secret, if the provider issued one. Alternatively, set `CAIRN_CONSOLE_OIDC_SECRET`
    #[arg(
        long = "console-oidc-secret-file",
        value_name = "FILE",
        env = "CAIRN_CONSOLE_OIDC_SECRET_FILE",
        value_parser = setting::path()
    )]
    pub(super) secret_file: Option<PathBuf>,
}

impl ConsoleArgs {
    /// The settings of the console. The process adds the secret and the port of S3.
    pub(super) fn settings(&self) -> ConsoleSettings {
        if self.lacks_s3_url() {
            tracing::warn!(
                "--console-url is set without --console-s3-url. Links that users of the console share have its host and the port of S3, which a proxy may not serve"
            );
        }
        let provider = self.provider.clone().zip(self.client.clone());
        ConsoleSettings {
            url: self.url.clone(),
            s3_url: self.s3_url.clone(),
            s3_port: 0,
            provider: provider.map(|(issuer, client)| ProviderSettings {
                issuer,
                client,
                secret: None,
                role: self.role.clone(),
                scopes: self.scopes.clone(),
                prompt: self.prompt.clone(),
            }),
        }
    }

    /// Whether the console is behind a proxy with an unknown address of S3.
    fn lacks_s3_url(&self) -> bool {
        self.url.is_some() && self.s3_url.is_none()
    }
}

/// Parses the address of the console.
fn address(text: &str) -> Result<ConsoleAddress, String> {
    if text.eq_ignore_ascii_case("off") {
        return Ok(ConsoleAddress::Off);
    }
    let address = typed::listen_address(text).map_err(|why| format!("off, or an address: {why}"));
    address.map(ConsoleAddress::Chosen)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Args, Command};

    fn settings(command: &str, options: &[&str]) -> Option<(ConsoleAddress, ConsoleSettings)> {
        let first = ["cairn", command, "a"];
        let line = first.iter().chain(options);
        let serve = match Args::try_parse_from(line).ok()?.command {
            Command::Server(args) => args.settings().serve,
            Command::Gateway(args) => args.settings().serve,
            other => panic!("{other:?}"),
        };
        Some((serve.console_address, serve.console))
    }

    #[test]
    fn only_a_server_has_a_console_unless_told_otherwise() {
        let address = |command, options: &[&str]| Some(settings(command, options)?.0);
        let chosen = ConsoleAddress::Chosen("0.0.0.0:80".parse().unwrap());
        assert_eq!(address("server", &[]), Some(ConsoleAddress::Default));
        assert_eq!(address("gateway", &[]), Some(ConsoleAddress::Off));
        assert_eq!(
            address("server", &["--console", "off"]),
            Some(ConsoleAddress::Off)
        );
        assert_eq!(
            address("gateway", &["--console", "0.0.0.0:80"]),
            Some(chosen)
        );
        assert_eq!(address("server", &["--console", "9001"]), None);
    }

    #[test]
    fn a_provider_needs_a_client() {
        let all = [
            "--console-oidc=https://id.test",
            "--console-oidc-client=c",
            "--console-oidc-role=r",
        ];
        assert!(settings("server", &all[..1]).is_none());
        let (_, console) = settings("server", &all[..2]).unwrap();
        assert_eq!(console.provider.unwrap().role, None);
        let (_, console) = settings("server", &all).unwrap();
        let provider = console.provider.unwrap();
        assert_eq!(
            (provider.client.as_str(), provider.role.as_deref()),
            ("c", Some("r"))
        );
        assert_eq!(provider.scopes, "openid email profile");
        assert_eq!(provider.prompt, None);
        let lasting = [
            "--console-oidc-scopes=openid offline_access",
            "--console-oidc-prompt=consent",
        ];
        let (_, console) = settings("server", &[&all[..], &lasting].concat()).unwrap();
        let provider = console.provider.unwrap();
        assert_eq!(provider.scopes, "openid offline_access");
        assert_eq!(provider.prompt.as_deref(), Some("consent"));
    }

    #[test]
    fn the_address_of_s3_belongs_to_that_of_the_console() {
        let lacks = |options: &[&str]| {
            let line = ["cairn", "server", "a"].iter().chain(options);
            match Args::try_parse_from(line).unwrap().command {
                Command::Server(args) => args.serve.console.lacks_s3_url(),
                other => panic!("{other:?}"),
            }
        };
        let console = ["--console-url", "https://console.example"];
        let s3 = ["--console-s3-url", "https://s3.example"];
        assert!(!lacks(&[]) && lacks(&console));
        assert!(!lacks(&[console, s3].concat()));
    }

    #[test]
    fn a_path_does_not_separate_the_console_from_s3() {
        let shares = |s3: &str| {
            let line = [
                "cairn",
                "--console-url",
                "https://a.example/ui/",
                "--console-s3-url",
                s3,
            ];
            ConsoleArgs::parse_from(line)
                .settings()
                .shares_origin_with_s3()
        };
        assert!(shares("https://a.example") && !shares("https://s3.a.example"));
    }
}
