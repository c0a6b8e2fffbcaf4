//! Reads the endpoint, the certificates and the credentials of a command from the sources that [`super::sources`] chooses.

use std::path::PathBuf;

use aws_credential_types::Credentials as SigningKeys;
use cairn_dirs::credentials::Credentials;
use cairn_dirs::endpoint::Endpoint;
use cairn_dirs::layout;
use cairn_host::{files, text};

use super::keys::KeySource;
use super::profiles::{AwsProfiles, with_home};
use super::sources::{self, AwsIdentity, AwsSettings, AwsUse, EndpointFrom, Given, KeysFrom};
use super::trust::StoreTrust;
use super::{Client, TIMEOUT, USUAL_REGION, same_store};
use crate::args::{ConnectArgs, InheritedOptions};
use crate::{Fatal, advice};

const NO_KEYS: &str = "none found: name the data directory of the server with --dir, or a profile of aws-cli with --profile, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (for root also CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY)";

/// All that a command knows about its store before it connects.
pub(crate) struct StoreSettings {
    pub(crate) endpoint: Endpoint,
    /// The file with the trusted certificates, unless those of the system apply.
    pub(crate) cacert: Option<PathBuf>,
    pub(crate) region: String,
    dir: Option<PathBuf>,
    endpoint_from: EndpointFrom,
    keys: KeysFrom,
    profiles: AwsProfiles,
}

impl StoreSettings {
    /// Finds the store that the user has named on the command line.
    pub(crate) fn of_command(args: &ConnectArgs, aws_use: AwsUse) -> Result<Self, Fatal> {
        advice::remember_options(typed_options(args));
        let settings = Self::find(args, aws_use)?;
        let inherited = InheritedOptions::of_process();
        let is_endpoint_typed = args.endpoint.is_some() && !inherited.endpoint;
        // With --profile, the command takes nothing but certificates from CAIRN_DIR.
        let is_dir_meant = args.profile.is_none() || !inherited.dir;
        match (&settings.dir, settings.endpoint_from) {
            (Some(dir), EndpointFrom::Option | EndpointFrom::Aws)
                if is_dir_meant && !is_endpoint_typed =>
            {
                same_store::check_directory(&settings, dir)?;
            }
            // A supervisor restarts a server whose health check fails, and the directory may only be a failed disk.
            (Some(dir), EndpointFrom::Directory) if aws_use != AwsUse::OnRequest => {
                same_store::check_noted_address(&settings.endpoint.url, dir)?;
            }
            (None, EndpointFrom::Default) => check_aws_endpoint(&settings)?,
            _ => {}
        }
        Ok(settings)
    }

    pub(crate) fn find(args: &ConnectArgs, aws_use: AwsUse) -> Result<Self, Fatal> {
        let store = args
            .dir
            .as_deref()
            .map(cairn_dirs::identity::new_store::store_dir);
        let dir = store.as_deref();
        let given = Given {
            profile: args.profile.is_some(),
            endpoint: args.endpoint.is_some(),
            dir: dir.is_some(),
            key_variables: has_key_variables(),
            beside_dir_variable: identity_beside_dir_variable(),
        };
        let sources = sources::choose(aws_use, given);
        let profiles = match sources.aws {
            AwsSettings::Ignored => AwsProfiles::ignored(),
            AwsSettings::Variables => AwsProfiles::of_variables(),
            AwsSettings::VariablesAndFiles => AwsProfiles::read(args.profile.as_deref())?,
        };
        let url = match sources.endpoint {
            EndpointFrom::Option => args.endpoint.clone(),
            EndpointFrom::Aws => profiles.endpoint()?,
            EndpointFrom::Directory | EndpointFrom::Default => None,
        };
        let endpoint = Endpoint::find(url.as_deref(), dir)?;
        let bundle = profiles.setting(&["AWS_CA_BUNDLE"], "ca_bundle")?;
        let bundle = bundle.or(profiles.variable(&["REQUESTS_CA_BUNDLE"])?);
        let found = || {
            let own = dir.and_then(layout::self_signed_below);
            let found = own.or_else(|| bundle.as_deref().map(with_home));
            found.filter(|_| endpoint.url.contains("https://"))
        };
        let cacert = args.cacert.clone().or_else(found);
        let region = profiles.setting(&["AWS_REGION", "AWS_DEFAULT_REGION"], "region")?;
        Ok(Self {
            endpoint,
            cacert,
            region: region.unwrap_or_else(|| USUAL_REGION.to_owned()),
            dir: store,
            endpoint_from: sources.endpoint,
            keys: sources.keys,
            profiles,
        })
    }

    /// Returns the certificates that are accepted at `url`.
    pub(crate) fn trust(&self, url: &str) -> Result<StoreTrust, Fatal> {
        StoreTrust::find(url, self.cacert.as_deref())
    }

    /// Returns the most attempts of a request, if the user has limited them.
    pub(crate) fn attempts_max(&self) -> Result<Option<u32>, Fatal> {
        let attempts = self
            .profiles
            .setting(&["AWS_MAX_ATTEMPTS"], "max_attempts")?;
        let attempts = attempts.map(|text| text.parse()).transpose();
        attempts.map_err(|_| Fatal::new("AWS_MAX_ATTEMPTS or max_attempts", "it must be a number"))
    }

    /// Returns the credentials, for a command that does not send its requests through a [`Client`].
    pub(crate) fn keys(&self) -> Result<SigningKeys, Fatal> {
        match self.key_source()? {
            KeySource::Fixed(keys) => Ok(keys),
            KeySource::Process(_) | KeySource::Role { .. } => Client::with(self, TIMEOUT)?.keys(),
        }
    }

    pub(super) fn key_source(&self) -> Result<KeySource, Fatal> {
        let profiles = &self.profiles;
        let found = match (self.keys, &self.dir) {
            (KeysFrom::Directory, Some(dir)) => {
                let why = "it has no root credentials. Name the first data directory of a server with --dir. A new member has them only after it has joined, and its log says what it waits for";
                let unreadable = |error| {
                    Fatal::new(
                        error,
                        "if this disk has failed, name another data directory with --dir",
                    )
                };
                let root = Credentials::read(dir).map_err(unreadable)?;
                let root = root.ok_or_else(|| Fatal::new(dir.display(), why))?;
                Some(KeySource::fixed(&root.access_key, &root.secret_key, None))
            }
            (KeysFrom::Directory, None) => None,
            (KeysFrom::AwsVariables, _) => KeySource::of_aws_variables()?,
            (KeysFrom::KeyVariables, _) => KeySource::of_key_variables()?,
            (KeysFrom::Profile, _) => KeySource::of_chosen_profile(profiles)?,
            (KeysFrom::AwsChain, _) => match KeySource::of_variables()? {
                Some(source) => Some(source),
                None => KeySource::of_chosen_profile(profiles)?,
            },
        };
        found.ok_or_else(|| Fatal::new("credentials", NO_KEYS))
    }
}

/// A faulty variable counts too, so that its error is reported and no other identity is used.
fn is_set(variable: &str) -> bool {
    !matches!(text::variable(variable), Ok(None))
}

/// Returns the identity in the variables of AWS that takes precedence over the root credentials of `CAIRN_DIR`.
pub(super) fn identity_beside_dir_variable() -> Option<AwsIdentity> {
    if !InheritedOptions::of_process().dir {
        None
    } else if is_set("AWS_ACCESS_KEY_ID") {
        Some(AwsIdentity::AccessKey)
    } else {
        (is_set("AWS_PROFILE") || is_set("AWS_DEFAULT_PROFILE")).then_some(AwsIdentity::Profile)
    }
}

fn has_key_variables() -> bool {
    const OF_ROOT: [&str; 4] = [
        "CAIRN_ROOT_ACCESS_KEY",
        "CAIRN_ROOT_ACCESS_KEY_FILE",
        "CAIRN_ROOT_SECRET_KEY",
        "CAIRN_ROOT_SECRET_KEY_FILE",
    ];
    OF_ROOT.into_iter().any(is_set)
        || (is_set("AWS_ACCESS_KEY_ID") && is_set("AWS_SECRET_ACCESS_KEY"))
}

/// Refuses the default address if `cairn ls` would use another store in this environment.
fn check_aws_endpoint(settings: &StoreSettings) -> Result<(), Fatal> {
    // This command does not depend on the files, so a fault in them is not its concern.
    let profiles = AwsProfiles::read(None).unwrap_or_else(|_| AwsProfiles::of_variables());
    let Ok(Some(named)) = profiles.endpoint() else {
        return Ok(());
    };
    let (named, usual) = (named.trim_end_matches('/'), &settings.endpoint.url);
    if same_store::is_same_server(usual, named) {
        return Ok(());
    }
    Err(Fatal::new(
        "the store is ambiguous",
        format_args!(
            "this command would use {usual}, but the AWS settings name {named}. Add --endpoint {named} or --endpoint {usual}, or set CAIRN_ENDPOINT"
        ),
    ))
}

/// Returns the options of a command line that the commands of an advice need too, as words for a shell.
fn typed_options(args: &ConnectArgs) -> Vec<String> {
    let inherited = InheritedOptions::of_process();
    let cacert = text::setting("CAIRN_CACERT")
        .ok()
        .flatten()
        .map(PathBuf::from);
    let options = [
        (
            "endpoint",
            args.endpoint.as_ref().map(PathBuf::from),
            inherited.endpoint,
        ),
        ("dir", args.dir.clone(), inherited.dir),
        ("profile", args.profile.as_ref().map(PathBuf::from), false),
        ("cacert", args.cacert.clone(), args.cacert == cacert),
    ];
    let typed = options
        .into_iter()
        .filter_map(|(name, value, is_inherited)| {
            let value = value.filter(|_| !is_inherited)?;
            Some(format!("--{name} {}", files::pasteable(&value)))
        });
    typed.collect()
}
