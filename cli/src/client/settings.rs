//! Reads the endpoint, the certificates and the credentials of a command from the sources that [`super::sources`] chooses.

use std::path::PathBuf;

use aws_credential_types::Credentials as SigningKeys;
use cairn_dirs::credentials::Credentials;
use cairn_dirs::endpoint::Endpoint;
use cairn_dirs::layout;
use cairn_host::{files, text};

use super::keys::KeySource;
use super::profiles::{AwsProfiles, with_home};
use super::sources::{self, AwsSettings, AwsUse, EndpointFrom, Given, KeysFrom};
use super::trust::StoreTrust;
use super::{Client, TIMEOUT, USUAL_REGION};
use crate::args::ConnectArgs;
use crate::{Fatal, advice, console};

const NO_KEYS: &str = "none found: name the data directory of the server with --dir, or a profile of aws-cli with --profile, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (for root also CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY)";

/// All that a command knows about its store before it connects.
pub(crate) struct StoreSettings {
    pub(crate) endpoint: Endpoint,
    /// The file with the trusted certificates, unless those of the system apply.
    pub(crate) cacert: Option<PathBuf>,
    pub(crate) region: String,
    pub(super) aws_use: AwsUse,
    dir: Option<PathBuf>,
    keys: KeysFrom,
    profiles: AwsProfiles,
}

impl StoreSettings {
    /// Finds the store that the user has named on the command line.
    pub(crate) fn of_command(args: &ConnectArgs, aws_use: AwsUse) -> Result<Self, Fatal> {
        advice::remember_options(typed_options(args));
        Self::find(args, aws_use)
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
        if sources.endpoint == EndpointFrom::Default {
            warn_of_other_store(&endpoint.url);
        }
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
            aws_use,
            dir: store,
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
fn has_key_variables() -> bool {
    const OF_ROOT: [&str; 4] = [
        "CAIRN_ROOT_ACCESS_KEY",
        "CAIRN_ROOT_ACCESS_KEY_FILE",
        "CAIRN_ROOT_SECRET_KEY",
        "CAIRN_ROOT_SECRET_KEY_FILE",
    ];
    let is_set = |name| !matches!(text::variable(name), Ok(None));
    OF_ROOT.into_iter().any(is_set)
        || (is_set("AWS_ACCESS_KEY_ID") && is_set("AWS_SECRET_ACCESS_KEY"))
}

/// Warns if `cairn ls` would use another store in this environment.
fn warn_of_other_store(used: &str) {
    // This command does not depend on the files, so a fault in them is not its concern.
    let profiles = AwsProfiles::read(None).unwrap_or_else(|_| AwsProfiles::of_variables());
    let Ok(Some(named)) = profiles.endpoint() else {
        return;
    };
    if named
        .trim_end_matches('/')
        .replace("//localhost", "//127.0.0.1")
        != used
    {
        console::notice(format_args!(
            "cairn: warning: this command uses the store at {used}, although the AWS settings name {named}. Choose the store with --endpoint or CAIRN_ENDPOINT"
        ));
    }
}

/// Returns the options of a command line that the commands of an advice need too, as words for a shell.
fn typed_options(args: &ConnectArgs) -> Vec<String> {
    let options = [
        (
            "endpoint",
            Some("CAIRN_ENDPOINT"),
            args.endpoint.as_ref().map(PathBuf::from),
        ),
        ("dir", Some("CAIRN_DIR"), args.dir.clone()),
        ("profile", None, args.profile.as_ref().map(PathBuf::from)),
        ("cacert", Some("CAIRN_CACERT"), args.cacert.clone()),
    ];
    let typed = options.into_iter().filter_map(|(name, variable, value)| {
        let value = value?;
        let inherited = variable.and_then(|variable| text::setting(variable).ok().flatten());
        let is_inherited =
            inherited.is_some_and(|inherited| value.as_os_str() == inherited.as_str());
        (!is_inherited).then(|| format!("--{name} {}", files::pasteable(&value)))
    });
    typed.collect()
}
