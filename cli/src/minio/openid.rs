//! MinIO's variables for an OpenID provider.

use cairn_gateway::{BaseUrl, ClaimMapping, IamError, ProviderSettings};
use cairn_model::typed;
use cairn_node::settings::ServeSettings;

use super::BROWSER_URL;
use crate::Fatal;

const ENABLE: &str = "MINIO_IDENTITY_OPENID_ENABLE";
const CONFIG_URL: &str = "MINIO_IDENTITY_OPENID_CONFIG_URL";
const CLIENT_ID: &str = "MINIO_IDENTITY_OPENID_CLIENT_ID";
const CLIENT_SECRET: &str = "MINIO_IDENTITY_OPENID_CLIENT_SECRET";
const CLAIM_NAME: &str = "MINIO_IDENTITY_OPENID_CLAIM_NAME";
/// MinIO puts this text before the name of the claim, not before its values.
const CLAIM_PREFIX: &str = "MINIO_IDENTITY_OPENID_CLAIM_PREFIX";
const SCOPES: &str = "MINIO_IDENTITY_OPENID_SCOPES";
const ROLE_POLICY: &str = "MINIO_IDENTITY_OPENID_ROLE_POLICY";
const REDIRECT_URI: &str = "MINIO_IDENTITY_OPENID_REDIRECT_URI";
/// The required prefix of the names in the claim. MinIO has no such setting.
const POLICY_PREFIX: &str = "CAIRN_MINIO_POLICY_PREFIX";

/// The variables of MinIO that this module reads.
pub(super) const VARIABLES: [&str; 10] = [
    ENABLE,
    CONFIG_URL,
    CLIENT_ID,
    CLIENT_SECRET,
    CLAIM_NAME,
    CLAIM_PREFIX,
    SCOPES,
    ROLE_POLICY,
    REDIRECT_URI,
    BROWSER_URL,
];

/// Reads a variable.
type Lookup<'a> = &'a dyn Fn(&str) -> Result<Option<String>, Fatal>;

/// Adds the provider in the variables to the settings. Cairn's own options for the console take precedence.
pub(super) fn apply(serve: &mut ServeSettings, variable: Lookup<'_>) -> Result<(), Fatal> {
    let Some(mapping) = mapping(variable)? else {
        return Ok(());
    };
    let provider = mapping.provider(None).map_err(|error| match error {
        IamError::Refused(_, why) => Fatal::new(CONFIG_URL, why),
        IamError::Other(error) => Fatal::new(CONFIG_URL, error),
    })?;
    serve.gateway.identity_provider = Some(provider);
    serve.gateway.discovery_url = variable(CONFIG_URL)?;
    if serve.console.provider.is_some() {
        return Ok(());
    }
    let scopes = variable(SCOPES)?.unwrap_or_else(|| "email,profile".to_owned());
    let mut scopes = list(&scopes);
    if !scopes.iter().any(|scope| scope == "openid") {
        scopes.insert(0, "openid".to_owned());
    }
    serve.console.provider = Some(ProviderSettings {
        issuer: mapping.issuer,
        client: mapping.clients.concat(),
        secret: variable(CLIENT_SECRET)?.map(Into::into),
        role: None,
        scopes: scopes.join(" "),
        prompt: None,
    });
    for name in [REDIRECT_URI, BROWSER_URL] {
        if serve.console.url.is_none()
            && let Some(url) = variable(name)?
        {
            let url = BaseUrl::parse_console(url.trim_end_matches("/oauth_callback"));
            let why = |why| Fatal::new(name, format!("the console needs {why}"));
            serve.console.url = Some(url.map_err(why)?);
        }
    }
    Ok(())
}

fn mapping(variable: Lookup<'_>) -> Result<Option<ClaimMapping>, Fatal> {
    let enable = variable(ENABLE)?.unwrap_or_else(|| "on".to_owned());
    let is_enabled = typed::switch(&enable).map_err(|why| Fatal::new(ENABLE, why))?;
    let (true, Some(url)) = (is_enabled, variable(CONFIG_URL)?) else {
        return Ok(None);
    };
    let (issuer, _) = url
        .split_once("/.well-known/openid-configuration")
        .ok_or_else(|| {
            let why =
                "it is the URL of the provider with /.well-known/openid-configuration at its end";
            Fatal::new(CONFIG_URL, why)
        })?;
    let client = variable(CLIENT_ID)?;
    let client = client.ok_or_else(|| Fatal::new(CLIENT_ID, format!("{CONFIG_URL} needs it")))?;
    let policies = list(&variable(ROLE_POLICY)?.unwrap_or_default());
    let claim = variable(CLAIM_NAME)?.unwrap_or_else(|| "policy".to_owned());
    if !policies.is_empty() && claim != "policy" {
        return Err(Fatal::new(
            ROLE_POLICY,
            format!("set it or {CLAIM_NAME}, not both"),
        ));
    }
    Ok(Some(ClaimMapping {
        issuer: issuer.to_owned(),
        clients: vec![client],
        claim: variable(CLAIM_PREFIX)?.unwrap_or_default() + &claim,
        prefix: variable(POLICY_PREFIX)?.unwrap_or_default(),
        policies,
    }))
}

/// Splits a list with commas.
fn list(text: &str) -> Vec<String> {
    let items = text
        .split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty());
    items.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::{Args, Command};

    const USUAL: [(&str, &str); 2] = [
        (
            CONFIG_URL,
            "https://id.test/acme/.well-known/openid-configuration",
        ),
        (CLIENT_ID, "minio"),
    ];

    fn settings(more: &[(&str, &str)]) -> Result<ServeSettings, Fatal> {
        let Command::Server(args) = Args::parse_from(["cairn", "server", "a"]).command else {
            panic!("this is the command of a server");
        };
        let mut serve = args.settings().serve;
        let variable = |name: &str| {
            let found = more.iter().chain(&USUAL).find(|(known, _)| *known == name);
            Ok(found.map(|(_, value)| (*value).to_owned()))
        };
        apply(&mut serve, &variable).map(|()| serve)
    }

    #[test]
    fn the_variables_of_minio_set_up_sts_and_the_console() {
        let more = [
            (CLAIM_NAME, "groups"),
            (POLICY_PREFIX, "s3-"),
            (SCOPES, "profile, groups"),
            (REDIRECT_URI, "https://console.test/oauth_callback"),
        ];
        let serve = settings(&more).unwrap();
        let provider = serve.gateway.identity_provider.unwrap();
        let rule = provider.claim_rule().unwrap();
        assert_eq!(provider.issuer(), "https://id.test/acme");
        assert_eq!(
            (rule.claim.as_str(), rule.prefix.as_str()),
            ("groups", "s3-")
        );
        assert_eq!(
            serve.console.provider.unwrap().scopes,
            "openid profile groups"
        );
        assert_eq!(
            serve.console.url.unwrap().to_string(),
            "https://console.test"
        );
        let off = settings(&[(ENABLE, "off")]).unwrap();
        assert!(off.gateway.identity_provider.is_none() && off.console.provider.is_none());
    }

    #[test]
    fn variables_that_cannot_work_stop_the_start() {
        assert!(settings(&[(CONFIG_URL, "https://id.test")]).is_err());
        assert!(settings(&[(CONFIG_URL, "id.test/.well-known/openid-configuration")]).is_err());
        assert!(settings(&[(ROLE_POLICY, "readonly"), (CLAIM_NAME, "groups")]).is_err());
    }
}
