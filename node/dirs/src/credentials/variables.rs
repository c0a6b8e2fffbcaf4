//! The environment variables with the keys of root.

use std::path::{Path, PathBuf};

use cairn_host::{Fatal, text};
use cairn_model::typed;

use super::Credentials;

/// The names of two variables. With `_FILE`, each of them names a file with its value.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyVariables {
    access_key: &'static str,
    secret_key: &'static str,
}

/// The variables that count for every store.
pub(super) const OF_CAIRN: KeyVariables = KeyVariables {
    access_key: "CAIRN_ROOT_ACCESS_KEY",
    secret_key: "CAIRN_ROOT_SECRET_KEY",
};
/// The present and the former names in MinIO. Libraries for test containers use both.
const OF_MINIO: [KeyVariables; 2] = [
    KeyVariables {
        access_key: "MINIO_ROOT_USER",
        secret_key: "MINIO_ROOT_PASSWORD",
    },
    KeyVariables {
        access_key: "MINIO_ACCESS_KEY",
        secret_key: "MINIO_SECRET_KEY",
    },
];
/// Where Docker mounts secrets. MinIO's variables can name them without the path.
const SECRETS: &str = "/run/secrets";

/// Returns the variables of MinIO that are in use.
pub(super) fn of_minio() -> Option<KeyVariables> {
    let is_set = |name: &str| {
        std::env::var_os(name).is_some() || std::env::var_os(format!("{name}_FILE")).is_some()
    };
    OF_MINIO
        .into_iter()
        .find(|names| is_set(names.access_key) || is_set(names.secret_key))
}

impl KeyVariables {
    /// Reads the keys. Returns `None` if neither is set.
    pub(super) fn read(self) -> Result<Option<Credentials>, Fatal> {
        let checked = self.read_unchecked()?.map(Credentials::checked).transpose();
        checked.map_err(|error| Fatal::new(self, error))
    }

    /// Reads keys of any length.
    pub(super) fn read_unchecked(self) -> Result<Option<Credentials>, Fatal> {
        match (value(self.access_key)?, value(self.secret_key)?) {
            (None, None) => Ok(None),
            (Some(access_key), Some(secret_key)) => {
                let typed = Credentials::cleaned(&access_key, &secret_key, typed::unquoted);
                if (&typed.access_key, &typed.secret_key) != (&access_key, &secret_key) {
                    tracing::warn!(
                        "{} or {} has white space, a line end or quotes around the key. This is ignored, because clients sign without it",
                        self.access_key,
                        self.secret_key
                    );
                }
                Ok(Some(typed))
            }
            _ => Err(Fatal::new(
                "root credentials",
                format!("{self} are set together or not at all"),
            )),
        }
    }

    /// Reads keys that a store is to get. A key can contain ` #`, so one that seems to end with a comment is neither cut
    /// nor taken, unless the store has it already.
    pub(super) fn read_for_store(
        self,
        present: Option<&Credentials>,
    ) -> Result<Option<Credentials>, Fatal> {
        let found = self.read()?;
        if found.as_ref() == present {
            return Ok(found);
        }
        let has_lines = |key: &str| key.contains(['\r', '\n']);
        if let Some(keys) = &found
            && (has_lines(&keys.access_key) || has_lines(&keys.secret_key))
        {
            let why = "a key has several lines. Its variable or file must have nothing else, also no comment";
            return Err(Fatal::new(self, why));
        }
        for name in [self.access_key, self.secret_key] {
            if text::variable(name)?.is_some_and(|value| text::before_comment(&value).is_some()) {
                let why = format!(
                    "the key seems to end with a comment, which env files pass on. Put the comment on a line of its own. If the # belongs to the key, put the key in a file and name that in {name}_FILE"
                );
                return Err(Fatal::new(name, why));
            }
        }
        Ok(found)
    }

    /// Says that these variables do not count for this store.
    pub(super) fn warn_of_leftover(self) {
        tracing::warn!(
            "{self} have no effect, because the keys of this store do not come from them. {OF_CAIRN} replace the keys"
        );
    }
}

impl std::fmt::Display for KeyVariables {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} and {}", self.access_key, self.secret_key)
    }
}

/// Reads an environment variable, or the file that the variable with `_FILE` names, without the line end of the file.
fn value(name: &str) -> Result<Option<String>, Fatal> {
    let file_name = format!("{name}_FILE");
    match (text::variable(name)?, text::setting(&file_name)?) {
        (Some(_), Some(_)) => Err(Fatal::new(name, format!("set it or {file_name}, not both"))),
        (None, Some(path)) => {
            let mut path = PathBuf::from(path);
            if name.starts_with("MINIO_") && !path.exists() {
                path = Path::new(SECRETS).join(path);
            }
            let text = text::read(&path).map_err(|error| Fatal::new(file_name, error))?;
            Ok(Some(text.trim_end_matches(['\r', '\n']).to_owned()))
        }
        (value, None) => Ok(value),
    }
}
