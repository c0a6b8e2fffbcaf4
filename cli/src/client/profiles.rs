//! Reads the settings of aws-cli: its variables, `~/.aws/config` and `~/.aws/credentials`.

mod ini;

use std::collections::BTreeMap;
use std::path::PathBuf;

use cairn_host::text;
use cairn_model::typed;

pub(super) use self::ini::ProfileSettings;
use crate::Fatal;

pub(super) const ACCESS_KEY: &str = "aws_access_key_id";
pub(super) const SESSION_TOKENS: [&str; 2] = ["aws_security_token", "aws_session_token"];

/// Sections by their titles, such as `profile default` and `services local`.
type Sections = BTreeMap<String, ProfileSettings>;

pub(super) struct AwsProfiles {
    config: Sections,
    credentials: Sections,
    /// The settings of both files. Those of `credentials` win.
    merged: Sections,
    reads_variables: bool,
    /// The name of the profile that is used.
    pub(super) chosen: String,
}

/// Returns the first of these variables that is set.
pub(super) fn first_variable(names: &[&str]) -> Result<Option<String>, Fatal> {
    names
        .iter()
        .find_map(|name| text::setting(name).transpose())
        .transpose()
}

pub(super) fn with_home(path: &str) -> PathBuf {
    let mut homes = ["~/", "$HOME/", "${HOME}/"].into_iter();
    let rest = homes.find_map(|home| path.strip_prefix(home));
    let below_home = rest.and_then(|rest| Some(std::env::home_dir()?.join(rest)));
    below_home.unwrap_or_else(|| path.into())
}

/// Reads the file that `variable` names, or the file `name` in `~/.aws`. `title` gives each section its full title.
fn read_file(variable: &str, name: &str, title: fn(&str) -> String) -> Result<Sections, Fatal> {
    let path = with_home(&text::setting(variable)?.unwrap_or_else(|| format!("~/.aws/{name}")));
    // Docker creates a directory in the place of a mounted file that does not exist.
    if !path.exists() || path.is_dir() {
        return Ok(Sections::new());
    }
    let parsed = ini::parse(&text::read(&path)?).map_err(|line| {
        let why = format!(
            "line {line} repeats a name, or is neither a [section] nor NAME = VALUE in one"
        );
        Fatal::new(path.display(), why)
    })?;
    let sections = parsed.into_iter();
    Ok(sections
        .map(|(written, settings)| (title(&written), settings))
        .collect())
}

fn profile_title(name: &str) -> String {
    format!("profile {name}")
}

fn config_title(written: &str) -> String {
    match written.split_once(char::is_whitespace) {
        Some((kind, name)) => format!("{kind} {}", typed::unquoted(name)),
        None if written == "default" => profile_title(written),
        None => written.to_owned(),
    }
}

impl AwsProfiles {
    /// Returns no settings at all.
    pub(super) fn ignored() -> Self {
        Self {
            config: Sections::new(),
            credentials: Sections::new(),
            merged: Sections::new(),
            reads_variables: false,
            chosen: "default".to_owned(),
        }
    }

    /// Returns the settings of the variables, without the files.
    pub(super) fn of_variables() -> Self {
        Self {
            reads_variables: true,
            ..Self::ignored()
        }
    }

    pub(super) fn read(option: Option<&str>) -> Result<Self, Fatal> {
        let config = read_file("AWS_CONFIG_FILE", "config", config_title)?;
        let credentials = read_file("AWS_SHARED_CREDENTIALS_FILE", "credentials", profile_title)?;
        let mut merged = config.clone();
        for (title, settings) in credentials.clone() {
            merged.entry(title).or_default().extend(settings);
        }
        let mut profiles = Self {
            config,
            credentials,
            merged,
            ..Self::of_variables()
        };
        let of_variable = first_variable(&["AWS_PROFILE", "AWS_DEFAULT_PROFILE"])?;
        if let Some(name) = option.map(str::to_owned).or(of_variable) {
            profiles.named(&name)?;
            profiles.chosen = name;
        }
        Ok(profiles)
    }

    pub(super) fn in_config_file(&self, name: &str) -> Option<&ProfileSettings> {
        self.config.get(&profile_title(name))
    }

    pub(super) fn in_credentials_file(&self, name: &str) -> Option<&ProfileSettings> {
        self.credentials.get(&profile_title(name))
    }

    /// Returns the first of these variables that is set, unless the settings of AWS are ignored.
    pub(super) fn variable(&self, names: &[&str]) -> Result<Option<String>, Fatal> {
        if self.reads_variables {
            first_variable(names)
        } else {
            Ok(None)
        }
    }

    pub(super) fn named(&self, name: &str) -> Result<&ProfileSettings, Fatal> {
        self.section(&profile_title(name))
    }

    fn section(&self, title: &str) -> Result<&ProfileSettings, Fatal> {
        self.merged
            .get(title)
            .ok_or_else(|| Fatal::new(title, "the files of aws-cli do not have it"))
    }

    /// Returns the first of these variables, or else a setting of the chosen profile.
    pub(super) fn setting(&self, variables: &[&str], name: &str) -> Result<Option<String>, Fatal> {
        let of_profile =
            || Some(typed::unquoted(self.named(&self.chosen).ok()?.get(name)?).to_owned());
        Ok(self.variable(variables)?.or_else(of_profile))
    }

    pub(super) fn endpoint(&self) -> Result<Option<String>, Fatal> {
        let ignores = self.setting(
            &["AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"],
            "ignore_configured_endpoint_urls",
        )?;
        if ignores.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Ok(None);
        }
        if let Some(url) = self.variable(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"])? {
            return Ok(Some(url));
        }
        if let Some(name) = self.setting(&[], "services")?
            && let Some(url) = self
                .section(&format!("services {name}"))?
                .get("s3.endpoint_url")
        {
            return Ok(Some(url.clone()));
        }
        self.setting(&[], "endpoint_url")
    }
}
