//! The private key of a self-signed certificate. With a supplied master key, it is sealed like the keys of the node.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_dirs::identity::sealed;
use cairn_dirs::layout::certificate_paths;
use cairn_dirs::metadata_keeper::MetadataKeeper;
use cairn_host::{Fatal, files, text};
use cairn_keys::MasterKey;
use cairn_world::Clock;
use tokio::task::spawn_blocking;
use zeroize::Zeroizing;

const CHECK_EVERY: Duration = Duration::from_secs(5);

/// Returns the text of a sealed file. A pipe can be read only once, and is never sealed.
pub(super) fn sealed_text(path: &Path) -> Option<String> {
    let text = path.is_file().then(|| files::read_text(path).ok())??;
    sealed::is_sealed(&text).then_some(text)
}

/// Reads a private key as PEM, whether its file is sealed or not.
pub(super) fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, Fatal> {
    let Some(text) = sealed_text(path) else {
        return text::pem(path).map(Zeroizing::new);
    };
    let data_dir = path.ancestors().nth(2).unwrap_or(path);
    let pem = sealed::open(data_dir, path, &text)?;
    Ok(Zeroizing::new(pem.as_bytes().to_vec()))
}

/// Returns the contents of the file for a new key.
pub(super) fn stored_form(pem: &str) -> Result<String, Fatal> {
    sealed::supplied().map_or_else(|| Ok(pem.to_owned()), |key| sealed::seal(key, pem))
}

/// Seals the key in each directory that has a copy. A directory that fails does not stop the others.
fn seal_all(dirs: &[PathBuf], master: &MasterKey) -> Result<(), Fatal> {
    let seal = |path: &Path| match text::find(path)? {
        Some(_) => sealed::keep(path, master, &String::from_utf8_lossy(&read(path)?)),
        None => Ok(()),
    };
    let mut outcome = Ok(());
    for (_, _, key) in dirs.iter().map(|dir| certificate_paths(dir)) {
        outcome = outcome.and(seal(&key));
    }
    outcome
}

/// Seals an existing key once no earlier release can return, and again after each rotation of the master key.
pub(crate) async fn keep_sealed(
    dirs: &[PathBuf],
    keeper: &MetadataKeeper,
    clock: &dyn Clock,
) -> Infallible {
    let (mut sealed_with, mut has_warned) = (None, false);
    loop {
        let key = keeper.key_for_sealing();
        if let Some(key) = key.filter(|key| sealed_with != Some(key.check_value())) {
            let (dirs, check) = (dirs.to_vec(), key.check_value());
            match spawn_blocking(move || seal_all(&dirs, &key)).await {
                Ok(Ok(())) => sealed_with = Some(check),
                Ok(Err(error)) if !has_warned => {
                    tracing::error!(%error, "the key of the self-signed certificate could not be sealed, and will be tried again");
                    has_warned = true;
                }
                Ok(Err(_)) | Err(_) => {}
            }
        }
        clock.next_round(CHECK_EVERY).await;
    }
}
