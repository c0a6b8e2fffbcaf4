//! The credentials of the root user.
//!
//! Cairn takes the first ones that it finds: in the environment, in the first data directory, or in the metadata. If
//! there are none, it generates new ones. The data directory keeps a copy of the current ones, see `copies`.

pub(crate) mod copies;
mod key_source;
mod variables;

use std::path::Path;

use cairn_host::{Fatal, files, text};
use cairn_model::{limits, typed};
use cairn_world::Entropy;

pub use self::key_source::KeySource;
use self::variables::OF_CAIRN;
use crate::{erasure, identity, layout};

/// Name of the file with the credentials in clear text.
pub const FILE: &str = layout::ROOT_CREDENTIALS;
/// The keys that a change of one bit in the file has replaced.
const REPLACED: &str = "root-credentials.replaced";
/// What an operator must know after replacing the root credentials.
pub const REMAINING_ACCESS: &str = "Additional keys and service accounts of root remain valid, and so does everything else that was created with the previous keys. After a leak, review `cairn admin key list --account root`, and follow the runbook \"Rotate a leaked key\"";
const UPPER: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
/// Letters and digits only: a key that begins with a hyphen would be an option on a command line.
const MIXED: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

/// An access key and its secret.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The access key.
    pub access_key: String,
    /// The secret key.
    pub secret_key: String,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Credentials({}, ..)", self.access_key)
    }
}

/// The source of the root credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Environment variables.
    Environment,
    /// The environment variables of MinIO.
    MinioVariables,
    /// The data directory or the metadata, where an earlier start stored them.
    Kept,
    /// The file in the data directory, which has other keys than the metadata had.
    Edited,
    /// This start generated them and shows them to the operator.
    Generated,
}

impl Origin {
    /// Adds to the error of a start where the credentials are that it has generated and not shown.
    pub fn explain(self, error: Fatal, dir: &Path) -> Fatal {
        match self {
            Self::Generated if !dir.join(FILE).exists() => Fatal::from_text(format!(
                "{error}. After a successful start, `cairn profile --dir {}` shows the generated root credentials",
                files::pasteable(dir)
            )),
            Self::Generated => {
                let path = dir.join(FILE);
                let path = path.display();
                Fatal::from_text(format!(
                    "{error}. The generated root credentials are in {path}"
                ))
            }
            Self::Environment | Self::MinioVariables | Self::Kept | Self::Edited => error,
        }
    }
}

impl Credentials {
    /// Generates an access key of 20 characters (100 random bits) and a secret key of 40 characters (238 random bits).
    pub fn generate(entropy: &dyn Entropy) -> Self {
        let draw = |alphabet: &[u8], length: usize| {
            // A byte counts only below a multiple of the alphabet's length, so every character is equally likely.
            let end = 256 - 256 % alphabet.len();
            let mut drawn = String::with_capacity(length);
            while drawn.len() < length {
                let mut byte = [0_u8];
                entropy.fill(&mut byte);
                let at = byte.map(usize::from).into_iter().find(|at| *at < end);
                let letter = at.and_then(|at| alphabet.get(at % alphabet.len()));
                drawn.extend(letter.copied().map(char::from));
            }
            drawn
        };
        Self {
            access_key: draw(UPPER, 20),
            secret_key: draw(MIXED, 40),
        }
    }

    /// Removes white space around both keys. A key that is too short without its white space stays unchanged, because a
    /// store may have been created with it.
    pub fn typed(access_key: &str, secret_key: &str) -> Self {
        Self::cleaned(access_key, secret_key, typed::trim)
    }

    fn cleaned(access_key: &str, secret_key: &str, clean: fn(&str) -> &str) -> Self {
        let key = |given: &str, shortest: usize| {
            let key = clean(given);
            let key = if key.len() < shortest { given } else { key };
            key.to_owned()
        };
        Self {
            access_key: key(access_key, limits::ACCESS_KEY_LEN.0),
            secret_key: key(secret_key, limits::SECRET_KEY_LEN_MIN),
        }
    }

    /// Reads `CAIRN_ROOT_ACCESS_KEY` and `CAIRN_ROOT_SECRET_KEY`, or the files that the same names with `_FILE` point
    /// to. Returns `None` if neither is set.
    ///
    /// # Errors
    /// Only one of the two keys is set, a key has a wrong length, or a file cannot be read.
    pub fn from_environment() -> Result<Option<Self>, Fatal> {
        OF_CAIRN.read()
    }

    /// Reads keys of any length from the variables of Cairn or of MinIO.
    pub fn unchecked_from_environment() -> Result<Option<Self>, Fatal> {
        let mut all = [OF_CAIRN].into_iter().chain(variables::of_minio());
        all.find_map(|names| names.read_unchecked().transpose())
            .transpose()
    }

    /// Whether the store in `dir`, which can be new, takes its root credentials from the variables of MinIO.
    pub fn follow_minio(dir: &Path) -> bool {
        variables::of_minio().is_some()
            && matches!(OF_CAIRN.read_unchecked(), Ok(None))
            && KeySource::of_directory(dir) != KeySource::Other
    }

    /// Whether the variables of Cairn or of MinIO give a new store its root credentials.
    pub fn are_in_environment() -> Result<bool, Fatal> {
        for names in [OF_CAIRN].into_iter().chain(variables::of_minio()) {
            if names.read()?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads credentials that are to replace those of root, like [`Credentials::from_environment`].
    ///
    /// # Errors
    /// Also a key that seems to end with a comment.
    pub fn new_from_environment() -> Result<Option<Self>, Fatal> {
        OF_CAIRN.read_for_store(None)
    }

    /// Reads the credentials in a data directory. Returns `None` if there are none.
    ///
    /// # Errors
    /// A file that cannot be read or opened, and keys of a wrong length.
    pub fn read(dir: &Path) -> Result<Option<Self>, Fatal> {
        let in_dir = |dir: &Path| {
            let clear = Self::read_clear(dir).transpose();
            clear.or_else(|| Self::read_sealed(dir).transpose())
        };
        // Commands that name a removed disk keep working while the process has other directories.
        let in_siblings = || {
            let siblings = erasure::is_removed(dir).then(|| identity::siblings(dir))?;
            siblings.iter().find_map(|dir| in_dir(dir))
        };
        in_dir(dir).or_else(in_siblings).transpose()
    }

    fn read_clear(dir: &Path) -> Result<Option<Self>, Fatal> {
        let path = dir.join(FILE);
        let text = text::find(&path)?;
        text.map(|text| Self::parse(&path, &text)).transpose()
    }

    fn parse(path: &Path, text: &str) -> Result<Self, Fatal> {
        let mut lines = text.lines().filter(|line| !typed::trim(line).is_empty());
        match (lines.next(), lines.next()) {
            (Some(access_key), Some(secret_key)) => Self::typed(access_key, secret_key).checked(),
            _ => Err(Fatal::new(
                path.display(),
                "two lines are expected: access key, secret key",
            )),
        }
    }

    /// Reads the credentials in `dir`, or those of the environment if no directory is given. Commands also accept the
    /// variables of S3 clients, which the first start of a server prints for copying.
    ///
    /// # Errors
    /// See [`Credentials::read`] and [`Credentials::from_environment`].
    pub fn kept(dir: Option<&Path>) -> Result<Option<Self>, Fatal> {
        if let Some(dir) = dir {
            return Self::read(dir);
        }
        if let Some(found) = OF_CAIRN.read_unchecked()? {
            return Ok(Some(found));
        }
        let keys =
            text::variable("AWS_ACCESS_KEY_ID")?.zip(text::variable("AWS_SECRET_ACCESS_KEY")?);
        // The server decides which keys are long enough.
        Ok(keys.map(|(access, secret)| Self::cleaned(&access, &secret, typed::unquoted)))
    }

    /// Writes the credentials to a data directory in clear text. Only the owner may read the file.
    ///
    /// # Errors
    /// A file that cannot be written.
    pub fn write(&self, dir: &Path) -> Result<(), Fatal> {
        let path = dir.join(FILE);
        let written = files::replace(&path, self.text().as_bytes(), files::SECRET);
        written.map_err(|error| Fatal::new(path.display(), error))
    }

    fn text(&self) -> String {
        format!("{}\n{}\n", self.access_key, self.secret_key)
    }

    /// Whether the file in a data directory is a damaged copy of these credentials. A file that was cut short can still
    /// look valid, with a shorter secret key.
    fn is_damaged_in(&self, dir: &Path) -> bool {
        let is_cut = || {
            let kept = std::fs::read(dir.join(FILE));
            kept.is_ok_and(|kept| self.text().as_bytes().starts_with(&kept))
        };
        Self::read_clear(dir).map_or(true, |kept| {
            kept.is_some_and(|kept| kept != *self && is_cut())
        })
    }

    /// Whether two pairs of keys differ in exactly one bit.
    fn is_one_bit_from(&self, other: &Self) -> bool {
        let (own, other) = (self.text(), other.text());
        let pairs = own.bytes().zip(other.bytes());
        own.len() == other.len()
            && pairs
                .map(|(own, other)| (own ^ other).count_ones())
                .sum::<u32>()
                == 1
    }

    /// Saves these keys before those in the file replace them. No start can tell an edit of one bit from damage, and the
    /// metadata has no other copy of the old keys.
    fn keep_replaced(&self, dir: &Path) {
        let (file, replaced) = (dir.join(FILE), dir.join(REPLACED));
        let [to, from] = [&file, &replaced].map(|path| files::pasteable(path));
        match files::replace(&replaced, self.text().as_bytes(), files::SECRET) {
            Ok(()) => tracing::warn!(
                "{to} has other keys than root had, so clients with the old keys are rejected from now on. If nobody has edited the file, it is damaged: run `cp {from} {to}` and restart"
            ),
            Err(error) => tracing::error!(
                %error,
                "{to} has other keys than root had, and the old keys could not be saved. If nobody has edited the file, it is damaged: write the old keys into it and restart"
            ),
        }
    }

    /// Finds the root credentials, or generates and writes new ones. `of_store` are those in the metadata, and
    /// `source` is what has set them. Keys for which `is_revoked` holds are ignored, wherever they are found.
    ///
    /// If only the directory has credentials, an interrupted first start wrote them before it could show them to the
    /// operator, so they count as generated now.
    pub fn find(
        dir: &Path,
        of_store: Option<Self>,
        source: KeySource,
        is_revoked: &dyn Fn(&Self) -> bool,
        entropy: &dyn Entropy,
    ) -> Result<(Self, Origin), Fatal> {
        if let Some(found) = OF_CAIRN.read_for_store(of_store.as_ref())? {
            if !is_revoked(&found) {
                return Ok((found, Origin::Environment));
            }
            warn_of_revoked(OF_CAIRN);
        } else if let Some(names) = variables::of_minio() {
            let follows = of_store.as_ref().is_none_or(|known| match source {
                KeySource::Minio => true,
                KeySource::Generated | KeySource::Supplied | KeySource::Other => false,
                // Variables that name the store's own root user have most likely set its keys.
                KeySource::Unknown => matches!(
                    names.read_unchecked(),
                    Ok(Some(given)) if given.access_key == known.access_key
                ),
            });
            if !follows {
                names.warn_of_leftover();
            } else if let Some(found) = names.read_for_store(of_store.as_ref())? {
                if !is_revoked(&found) {
                    return Ok((found, Origin::MinioVariables));
                }
                warn_of_revoked(names);
            }
        }
        Self::find_stored(dir, of_store, is_revoked, entropy)
    }

    /// Like [`Credentials::find`], but ignores the environment.
    pub fn find_stored(
        dir: &Path,
        of_store: Option<Self>,
        is_revoked: &dyn Fn(&Self) -> bool,
        entropy: &dyn Entropy,
    ) -> Result<(Self, Origin), Fatal> {
        let is_damaged = of_store
            .as_ref()
            .is_some_and(|known| known.is_damaged_in(dir));
        let clear = if is_damaged {
            None
        } else {
            Self::read_clear(dir)?
        };
        let is_clear = clear.is_some();
        // A sealed copy that cannot be opened is written again.
        let kept = clear.or_else(|| Self::read_sealed(dir).ok()?);
        match (kept, of_store) {
            (Some(found), None) => return Ok((found, Origin::Generated)),
            (Some(found), Some(known)) if found != known => {
                let may_be_damage = is_clear && found.is_one_bit_from(&known);
                // A flipped bit revokes nothing, so the operator can put the saved keys back.
                let is_repair = may_be_damage
                    && std::fs::read(dir.join(REPLACED))
                        .is_ok_and(|saved| saved == found.text().as_bytes());
                if is_revoked(&found) && !is_repair {
                    if is_clear {
                        warn_of_revoked(dir.join(FILE).display());
                    }
                    return Ok((known, Origin::Kept));
                }
                if may_be_damage {
                    known.keep_replaced(dir);
                }
                return Ok((found, Origin::Edited));
            }
            (Some(found), Some(_)) | (None, Some(found)) => return Ok((found, Origin::Kept)),
            (None, None) => {}
        }
        let fresh = Self::generate(entropy);
        fresh.write_generated(dir)?;
        Ok((fresh, Origin::Generated))
    }

    fn checked(self) -> Result<Self, Fatal> {
        let (shortest, longest) = limits::ACCESS_KEY_LEN;
        if !(shortest..=longest).contains(&self.access_key.len()) {
            let why = format!("the access key must have {shortest} to {longest} characters");
            return Err(Fatal::new("root credentials", why));
        }
        if self.secret_key.len() < limits::SECRET_KEY_LEN_MIN {
            let why = format!(
                "the secret key must have {} characters or more",
                limits::SECRET_KEY_LEN_MIN
            );
            return Err(Fatal::new("root credentials", why));
        }
        Ok(self)
    }
}

fn warn_of_revoked(source: impl std::fmt::Display) {
    tracing::warn!(
        "the root keys in {source} were replaced earlier, and stay revoked. Root keeps its current keys. To change them, choose a new secret key"
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_world::real::OsEntropy;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn generated_ones_are_kept_for_their_owner_alone() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(Credentials::read(dir.path()).unwrap(), None);
        let fresh = Credentials::generate(&OsEntropy);
        assert_ne!(fresh, Credentials::generate(&OsEntropy));
        assert_eq!((fresh.access_key.len(), fresh.secret_key.len()), (20, 40));
        let has_plain_secret = |_| {
            let secret = Credentials::generate(&OsEntropy).secret_key;
            secret.bytes().all(|byte| byte.is_ascii_alphanumeric())
        };
        assert!(
            (0..100).all(has_plain_secret),
            "clients take others for options"
        );
        fresh.write(dir.path()).unwrap();
        let mode = dir
            .path()
            .join(FILE)
            .metadata()
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(Credentials::read(dir.path()).unwrap(), Some(fresh.clone()));
        let other = Credentials::generate(&OsEntropy);
        other.write(dir.path()).unwrap();
        assert_eq!(Credentials::read(dir.path()).unwrap(), Some(other));
        assert!(!format!("{fresh:?}").contains(&fresh.secret_key));
    }

    #[test]
    fn short_ones_and_halves_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        for text in ["", "abc\n", "ab\n12345678\n", "abc\n1234567\n"] {
            std::fs::write(dir.path().join(FILE), text).unwrap();
            assert!(Credentials::read(dir.path()).is_err(), "{text:?}");
        }
        std::fs::write(dir.path().join(FILE), "abc\n12345678\n").unwrap();
        assert!(Credentials::read(dir.path()).unwrap().is_some());
    }

    #[test]
    fn a_damaged_file_does_not_replace_the_keys_in_the_metadata() {
        let known = Credentials::generate(&OsEntropy);
        let text = known.text();
        let cut = (0..text.len() - 1).map(|len| text.as_bytes()[..len].to_vec());
        for damaged in cut.chain([vec![0; text.len()]]) {
            let dir = tempfile::tempdir().unwrap();
            std::fs::write(dir.path().join(FILE), &damaged).unwrap();
            let found = Credentials::find(
                dir.path(),
                Some(known.clone()),
                KeySource::Other,
                &|_| false,
                &OsEntropy,
            )
            .unwrap();
            assert_eq!(found, (known.clone(), Origin::Kept), "{}", damaged.len());
            known.keep(dir.path(), KeySource::Other, None);
            assert_eq!(Credentials::read(dir.path()).unwrap(), Some(known.clone()));
            let kept = std::fs::read(dir.path().join("root-credentials.damaged"));
            assert_eq!(kept.unwrap(), damaged);
        }
    }

    #[test]
    fn keys_that_a_changed_file_replaces_can_be_put_back() {
        let dir = tempfile::tempdir().unwrap();
        let known = Credentials::typed("root", "password2");
        let flipped = Credentials::typed("root", "password3");
        flipped.write(dir.path()).unwrap();
        let find = |of_store: &Credentials| {
            Credentials::find(
                dir.path(),
                Some(of_store.clone()),
                KeySource::Other,
                &|keys| *keys == known,
                &OsEntropy,
            )
            .unwrap()
        };
        assert_eq!(find(&known), (flipped.clone(), Origin::Edited));
        assert_eq!(find(&flipped).1, Origin::Kept);
        let replaced = dir.path().join(REPLACED);
        assert_eq!(
            replaced.metadata().unwrap().permissions().mode() & 0o777,
            0o600
        );
        std::fs::copy(replaced, dir.path().join(FILE)).unwrap();
        assert_eq!(find(&flipped), (known.clone(), Origin::Edited));
    }

    #[test]
    fn only_generated_keys_stay_in_clear_text() {
        let dir = tempfile::tempdir().unwrap();
        let master = cairn_keys::MasterKey::generate(&OsEntropy);
        let root = Credentials::generate(&OsEntropy);
        std::fs::write(dir.path().join(REPLACED), root.text()).unwrap();
        for (source, name) in [
            (KeySource::Supplied, layout::SEALED_ROOT_KEYS),
            (KeySource::Other, layout::SEALED_ROOT_KEYS),
            (KeySource::Generated, FILE),
            (KeySource::Other, FILE),
            (KeySource::Minio, layout::SEALED_ROOT_KEYS),
        ] {
            root.keep(dir.path(), source, Some(&master));
            let files = std::fs::read_dir(dir.path()).unwrap();
            let names: Vec<_> = files.map(|file| file.unwrap().file_name()).collect();
            assert_eq!(names, [name], "{source:?}");
            assert_eq!(Credentials::read(dir.path()).unwrap(), Some(root.clone()));
        }
    }

    #[test]
    fn an_old_file_does_not_bring_replaced_keys_back() {
        let dir = tempfile::tempdir().unwrap();
        let leaked = Credentials::typed("root", "password3");
        let current = Credentials::typed("root", "password2");
        leaked.write(dir.path()).unwrap();
        let is_revoked = |keys: &Credentials| *keys == leaked;
        let found =
            Credentials::find_stored(dir.path(), Some(current.clone()), &is_revoked, &OsEntropy);
        assert_eq!(found.unwrap(), (current, Origin::Kept));
    }

    #[test]
    fn whitespace_around_a_stored_key_is_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let plain = Credentials::typed("abc", "1234 5678");
        for text in [
            "\u{feff}abc\r\n1234 5678\r\n",
            "abc \n\n 1234 5678\t\n",
            "abc\n1234 5678",
        ] {
            std::fs::write(dir.path().join(FILE), text).unwrap();
            let read = Credentials::read(dir.path()).unwrap();
            assert_eq!(read, Some(plain.clone()), "{text:?}");
        }
        let short = Credentials::typed("abc", "1234567\n");
        assert!(short.checked().is_ok(), "a store was created with it");
    }

    #[test]
    fn quotes_of_env_files_are_no_part_of_a_key() {
        let plain = Credentials::typed("abc", "12345678");
        for (access_key, secret_key) in [("\"abc\"", "\"12345678\"\r"), ("abc", " '12345678'")] {
            let read = Credentials::cleaned(access_key, secret_key, typed::unquoted);
            assert_eq!(read, plain);
        }
        let short = Credentials::cleaned("abc", "\"123456\"", typed::unquoted);
        assert_eq!(
            short.secret_key, "\"123456\"",
            "it would be too short without them"
        );
    }
}
