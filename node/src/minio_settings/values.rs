//! Collects MinIO's settings with MinIO's precedence: its env file, the environment, and the volume's configuration.

use std::collections::BTreeMap;
use std::path::Path;

use cairn_host::text;
use cairn_minio::Volume;
use cairn_model::typed;

use super::table::When;

/// The variable that names a file with further variables. MinIO's image names a file that need not exist.
pub(super) const ENV_FILE: &str = "MINIO_CONFIG_ENV_FILE";
/// MinIO's image also sets this variable and value. Tools that recreate a container with another image keep both.
const DEFAULT_KEY_FILE: (&str, &str) = ("MINIO_KMS_SECRET_KEY_FILE", "kms_master_key");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    Volume,
    Variable,
}

/// The settings that are not empty, by the names of their variables.
#[derive(Default)]
pub(super) struct Values {
    pub(super) known: BTreeMap<String, (String, Place)>,
    /// The files that could not be read, with the reasons.
    pub(super) unknown: Vec<(Place, String)>,
}

impl Values {
    pub(super) fn read(volume: Option<&Volume>) -> Self {
        let mut values = Self::default();
        match volume.map(Volume::configuration).transpose() {
            Ok(stored) => {
                for (name, value) in stored.unwrap_or_default() {
                    values.set(&name, &value, Place::Volume);
                }
            }
            Err(error) => values.unknown.push((Place::Volume, error.to_string())),
        }
        for (name, value) in std::env::vars_os() {
            let (name, value) = (name.to_string_lossy(), value.to_string_lossy());
            values.set(&name, &value, Place::Variable);
        }
        match values.get(ENV_FILE).map(|path| text::find(Path::new(path))) {
            Some(Ok(Some(file))) => values.add_env_file(&file),
            Some(Err(error)) => values.unknown.push((Place::Variable, error.to_string())),
            Some(Ok(None)) | None => {}
        }
        let (name, file) = DEFAULT_KEY_FILE;
        let folders = [Path::new("."), Path::new("/run/secrets")];
        if values.get(name) == Some(file) && !folders.iter().any(|dir| dir.join(file).exists()) {
            values.known.remove(name);
        }
        values
    }

    pub(super) fn add_env_file(&mut self, file: &str) {
        for (name, value) in file.lines().filter_map(|line| line.split_once('=')) {
            let name = name.trim().trim_start_matches("export").trim_start();
            self.set(name, value, Place::Variable);
        }
    }

    pub(super) fn set(&mut self, name: &str, value: &str, place: Place) {
        let value = typed::unquoted(value);
        if name.starts_with("MINIO_") && !value.is_empty() {
            let entry = (value.to_owned(), place);
            self.known.insert(name.to_owned(), entry);
        }
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.known.get(name).map(|(value, _)| value.as_str())
    }

    /// Returns whether a value restricts or protects. `target` is the end of the setting's name.
    pub(super) fn counts(&self, when: When, value: &str, target: &str) -> bool {
        let is_off = |value: &str| typed::switch(value) == Ok(false);
        match when {
            When::Set => !is_off(value),
            When::Other(harmless) => !is_off(value) && value != harmless,
            When::Unless(switch) => {
                !is_off(value) && !self.get(&format!("{switch}{target}")).is_some_and(is_off)
            }
            When::Off => is_off(value),
            When::NotOn => value != "on",
        }
    }
}
