//! Keeps the copies of the root credentials in the directories of a cluster member up to date, for `--dir`.

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use cairn_declarations::users::{self, StoredRoot};
use cairn_dirs::credentials::{self, Credentials, KeySource};
use cairn_host::background_files;
use cairn_membership::{REFRESH_EVERY, startup_calls};
use cairn_rpc::MetadataService;
use cairn_world::Clock;
use tokio::sync::mpsc;

const WRITTEN_WITHIN: Duration = Duration::from_secs(3);

/// Waits for the credentials of root, and writes them to the directories.
pub(crate) async fn write(
    dirs: &[PathBuf],
    metadata: &dyn MetadataService,
    clock: &dyn Clock,
) -> Credentials {
    loop {
        if let Ok(Some(stored)) = StoredRoot::read(metadata).await
            && let Ok(master) = startup_calls::master_key(metadata).await
        {
            let root = stored.credentials;
            // Earlier releases have not recorded that the keys were supplied.
            let source = match Credentials::unchecked_from_environment() {
                Ok(Some(given)) if given == root => KeySource::Supplied,
                _ => stored.source,
            };
            let (writing, mut written) = mpsc::channel::<()>(1);
            for dir in dirs {
                let dir = dir.clone();
                let (copy, master, writing) = (root.clone(), master.clone(), writing.clone());
                background_files::keep(dir.join(credentials::FILE), move || {
                    let _until_done = &writing;
                    copy.keep(&dir, source, Some(&master));
                    Ok(())
                });
            }
            drop(writing);
            // A disk that hangs must not keep later credentials from the other directories.
            tokio::select! {
                _ = written.recv() => {}
                () = clock.sleep(WRITTEN_WITHIN) => {}
            }
            return root;
        }
        clock.sleep(REFRESH_EVERY).await;
    }
}

/// Writes the credentials again whenever they change. `root` are those that were written last.
pub(crate) async fn follow(
    mut root: Credentials,
    dirs: &[PathBuf],
    metadata: &dyn MetadataService,
    clock: &dyn Clock,
) -> Infallible {
    let mut copied: Option<Bytes> = None;
    loop {
        clock.next_round(REFRESH_EVERY).await;
        if let Ok(stored) = users::sealed_secret(metadata, &root.access_key).await
            && (stored.is_none() || stored != copied)
        {
            root = write(dirs, metadata, clock).await;
            copied = stored;
        }
    }
}
