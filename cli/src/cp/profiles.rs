//! Reads the settings of aws-cli: its variables, `~/.aws/config` and `~/.aws/credentials`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use cairn_model::typed;
use cairn_node::text;

use crate::Fatal;

/// Settings by name. One that is indented below `s3 =` has a name such as `s3.endpoint_url`.
pub(super) type ProfileSettings = BTreeMap<String, String>;

pub(super) struct AwsProfiles {
    /// The sections, with titles such as `profile default` and `services local`.
    sections: BTreeMap<String, ProfileSettings>,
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
    let below_home = || Some(std::env::home_dir()?.join(path.strip_prefix("~/")?));
    below_home().unwrap_or_else(|| path.into())
}

impl AwsProfiles {
    pub(super) fn none() -> Self {
        Self {
            sections: BTreeMap::new(),
            chosen: "default".to_owned(),
        }
    }

    pub(super) fn read(option: Option<&str>) -> Result<Self, Fatal> {
        let mut profiles = Self::none();
        for (variable, name) in [
            ("AWS_CONFIG_FILE", "config"),
            ("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
        ] {
            let path =
                with_home(&text::setting(variable)?.unwrap_or_else(|| format!("~/.aws/{name}")));
            if path.exists() {
                profiles
                    .add(&text::read(&path)?, name == "config")
                    .map_err(|line| {
                        Fatal::new(
                            path.display(),
                            format_args!(
                                "line {line} is neither a [section] nor NAME = VALUE in one"
                            ),
                        )
                    })?;
            }
        }
        let of_variable = first_variable(&["AWS_PROFILE", "AWS_DEFAULT_PROFILE"])?;
        if let Some(name) = option.map(str::to_owned).or(of_variable) {
            profiles.named(&name)?;
            profiles.chosen = name;
        }
        Ok(profiles)
    }

    /// Adds the settings of a file. The error is the number of a line, whose text may be a secret.
    fn add(&mut self, file: &str, is_config: bool) -> Result<(), usize> {
        let mut section = None;
        let mut parent: Option<String> = None;
        let mut parent_depth = 0;
        for (whole, number) in file.lines().zip(1_usize..) {
            let line = typed::trim(whole);
            if line.is_empty() || line.starts_with(['#', ';']) {
                continue;
            }
            if let Some(rest) = line.strip_prefix('[') {
                let title = rest.split_once(']').ok_or(number)?.0.trim();
                let title = match title.split_once(char::is_whitespace) {
                    Some((kind, name)) if is_config => format!("{kind} {}", typed::unquoted(name)),
                    None if is_config && title != "default" => title.to_owned(),
                    _ => format!("profile {title}"),
                };
                section = Some(self.sections.entry(title).or_default());
                parent = None;
                continue;
            }
            let (name, value) = line.split_once(['=', ':']).ok_or(number)?;
            let mut name = name.trim().to_ascii_lowercase();
            let value = typed::trim(text::before_comment(value).unwrap_or(value));
            let depth = whole.len() - whole.trim_start().len();
            if let Some(parent) = &parent
                && depth > parent_depth
            {
                name = format!("{parent}.{name}");
            } else {
                parent = value.is_empty().then(|| name.clone());
                parent_depth = depth;
            }
            if !value.is_empty() {
                section
                    .as_mut()
                    .ok_or(number)?
                    .insert(name, value.to_owned());
            }
        }
        Ok(())
    }

    pub(super) fn named(&self, name: &str) -> Result<&ProfileSettings, Fatal> {
        self.section(&format!("profile {name}"))
    }

    fn section(&self, title: &str) -> Result<&ProfileSettings, Fatal> {
        self.sections
            .get(title)
            .ok_or_else(|| Fatal::new(title, "the files of aws-cli do not have it"))
    }

    /// Returns the first of these variables, or else a setting of the chosen profile.
    pub(super) fn setting(&self, variables: &[&str], name: &str) -> Result<Option<String>, Fatal> {
        let of_profile =
            || Some(typed::unquoted(self.named(&self.chosen).ok()?.get(name)?).to_owned());
        Ok(first_variable(variables)?.or_else(of_profile))
    }

    pub(super) fn endpoint(&self) -> Result<Option<String>, Fatal> {
        let ignores = self.setting(
            &["AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"],
            "ignore_configured_endpoint_urls",
        )?;
        if ignores.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Ok(None);
        }
        if let Some(url) = first_variable(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"])? {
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
