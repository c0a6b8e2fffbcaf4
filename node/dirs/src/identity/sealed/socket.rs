//! Opens the sealed files of a running process for commands on the same machine.
//!
//! The caller sends the text of a sealed file, and receives its contents. So it must be able to read the file, and it must
//! also run as root or as the user of the process. The master key never leaves the process.
//!
//! The socket has an abstract name, made of the device and the inode of the data directory. A copy of the directory therefore
//! leads to no socket. Unlike a socket file, the name also works with long paths and on full disks, keeps no disk from being
//! unmounted, and ends with the process. It is visible only in the network namespace of the process.

use std::io::{self, Read as _, Write as _};
use std::net::Shutdown;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::{self, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cairn_world::Clock;
use rustix::net::sockopt::socket_peercred;
use rustix::process::{Uid, geteuid};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinSet;
use zeroize::Zeroizing;

const TEXT_LEN_MAX: u64 = 64 << 10;
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// The pause after a connection could not be accepted, usually for lack of descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(200);

fn address(dir: &Path) -> io::Result<SocketAddr> {
    let found = dir.metadata()?;
    SocketAddr::from_abstract_name(format!("cairn/{}/{}", found.dev(), found.ino()))
}

fn is_root_or_own(user: Uid) -> bool {
    user.is_root() || user == geteuid()
}

/// Answers for the data directories `dirs` until the result is dropped.
#[must_use]
pub fn serve(dirs: &[PathBuf], clock: &Arc<dyn Clock>) -> JoinSet<()> {
    let listen = |dir: &Path| {
        let listener = net::UnixListener::bind_addr(&address(dir)?)?;
        listener.set_nonblocking(true)?;
        UnixListener::from_std(listener)
    };
    let mut tasks = JoinSet::new();
    for dir in dirs {
        match listen(dir) {
            Ok(listener) => drop(tasks.spawn(accept(listener, Arc::clone(clock)))),
            Err(error) => {
                tracing::warn!(dir = %dir.display(), %error, "the local socket could not be opened, so commands may need CAIRN_MASTER_KEY_FILE for this directory");
            }
        }
    }
    tasks
}

async fn accept(listener: UnixListener, clock: Arc<dyn Clock>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                if socket_peercred(&stream).is_ok_and(|peer| is_root_or_own(peer.uid)) {
                    tokio::spawn(answer(stream));
                }
            }
            Err(_) => clock.sleep(ACCEPT_PAUSE).await,
        }
    }
}

async fn answer(mut stream: UnixStream) -> io::Result<()> {
    let (mut request, mut text) = ((&mut stream).take(TEXT_LEN_MAX), String::new());
    request.read_to_string(&mut text).await?;
    let contents = super::open_with_known_keys(&text).unwrap_or_default();
    stream.write_all(contents.as_bytes()).await
}

/// Asks the process that runs on `dir` for the contents of the sealed file at `path`, which has this `text`.
pub(super) fn ask(dir: &Path, path: &Path, text: &str) -> Option<Zeroizing<String>> {
    let mut stream = net::UnixStream::connect_addr(&address(dir).ok()?).ok()?;
    // Any user can take an abstract name, and could answer with the keys of its own account.
    let peer = socket_peercred(&stream).ok()?.uid;
    if !is_root_or_own(peer) && peer.as_raw() != path.metadata().ok()?.uid() {
        return None;
    }
    stream.set_read_timeout(Some(ANSWER_WITHIN)).ok()?;
    stream.write_all(text.as_bytes()).ok()?;
    stream.shutdown(Shutdown::Write).ok()?;
    let mut contents = Zeroizing::new(String::new());
    stream
        .take(TEXT_LEN_MAX)
        .read_to_string(&mut contents)
        .ok()?;
    (!contents.is_empty()).then_some(contents)
}
