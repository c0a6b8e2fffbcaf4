//! Runs a witness without a store (C2SP tlog-witness).
//!
//! ```text
//!   DIR/key           the private key
//!   DIR/ORIGIN-HASH   the last checkpoint that it has signed for a log
//!   DIR/lock          held while the process runs
//! ```

use std::fs::File;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use cairn_boxed::boxed;
use cairn_dirs::world::World;
use cairn_gateway::witness_port::{self, Answer};
use cairn_host::{Fatal, files, text};
use cairn_keys::MasterKey;
use cairn_rpc::sockets;
use cairn_tlog::tile::CHECKPOINT;
use cairn_tlog::witness::{Refusal, SUBMIT, Submission, TEXT, is_origin_hash, origin_hash};
use cairn_tlog::{Checkpoint, Policy, Purpose, Signer, Verifier};
use cairn_world::{Clock, lock};

use crate::signals::Signals;

/// The settings of a witness.
#[derive(Clone, Debug)]
pub struct WitnessSettings {
    /// The directory with its key and its checkpoints.
    pub dir: PathBuf,
    /// The name in its signatures.
    pub name: String,
    /// The address of its HTTP port.
    pub listen: SocketAddr,
    /// The policy file whose logs it knows. It is read again for each submission.
    pub logs: PathBuf,
}

struct Witness {
    settings: WitnessSettings,
    signer: Signer,
    clock: Arc<dyn Clock>,
    /// The locked file. The mutex is held from reading a checkpoint until the next one is durable.
    lock: Mutex<File>,
}

/// Runs a witness until it receives SIGTERM or SIGINT. `ready` gets its address and its public key.
///
/// # Errors
/// A start that fails.
#[boxed]
pub async fn run(settings: WitnessSettings, ready: fn(SocketAddr, &Verifier)) -> Result<(), Fatal> {
    let witness = Arc::new(Witness::open(settings, &World::real())?);
    let listen = witness.settings.listen;
    let failed = |error| Fatal::new(listen, error);
    let listener = sockets::listen(listen).map_err(failed)?;
    let mut signals = Signals::listen()?;
    ready(
        listener.local_addr().map_err(failed)?,
        witness.signer.verifier(),
    );
    let clock = Arc::clone(&witness.clock);
    let answer = move |method: &str, path: &str, body: &[u8]| {
        witness.answer(method, path, body).unwrap_or_else(|error| {
            tracing::error!(%error, "the witness cannot answer");
            (500, TEXT, "the witness has failed\n".to_owned())
        })
    };
    tokio::select! {
        () = signals.until_stop(None) => Ok(()),
        never = witness_port::serve(listener, clock, Arc::new(answer)) => match never {},
    }
}

impl Witness {
    fn answer(&self, method: &str, path: &str, body: &[u8]) -> Result<Answer, Fatal> {
        let path: Vec<&str> = path.split('/').skip(1).collect();
        let last = match (method, path.as_slice()) {
            ("POST", [SUBMIT]) => return self.cosign(body),
            ("GET", [hash, CHECKPOINT]) if is_origin_hash(hash) => self.last(hash)?,
            _ => None,
        };
        Ok(match last {
            Some(last) => (200, TEXT, last.to_string()),
            None => (404, TEXT, "there is no such resource\n".to_owned()),
        })
    }

    fn open(settings: WitnessSettings, world: &World) -> Result<Self, Fatal> {
        logs(&settings)?;
        let dir = &settings.dir;
        files::create_dir(dir)?;
        let lock =
            File::create(dir.join("lock")).map_err(|error| Fatal::new(dir.display(), error))?;
        lock.try_lock()
            .map_err(|_| Fatal::new(dir.display(), "another process uses it"))?;
        let path = dir.join("key");
        let failed = |error: &dyn std::fmt::Display| Fatal::new(path.display(), error);
        let key = match text::find(&path)? {
            Some(text) => {
                MasterKey::parse(&text).map_err(|_| failed(&"it is not the key of a witness"))?
            }
            None => {
                let key = MasterKey::generate(world.entropy.as_ref());
                files::replace(&path, key.to_text().as_bytes(), files::SECRET)
                    .map_err(|error| failed(&error))?;
                key
            }
        };
        let signer = Signer::new(
            &settings.name,
            Purpose::Witness,
            &key.of_witness(&settings.name),
        );
        Ok(Self {
            signer: signer.map_err(|why| Fatal::new("--name", why))?,
            clock: Arc::clone(&world.clock),
            lock: Mutex::new(lock),
            settings,
        })
    }

    fn last(&self, hash: &str) -> Result<Option<Checkpoint>, Fatal> {
        let path = self.settings.dir.join(hash);
        let read = text::find(&path)?.map(|note| Checkpoint::parse(&note));
        read.transpose()
            .map_err(|why| Fatal::new(path.display(), why))
    }

    fn cosign(&self, request: &[u8]) -> Result<Answer, Fatal> {
        let submission = match Submission::parse(request) {
            Ok(submission) => submission,
            Err(why) => return Ok(Refusal::from(why).response()),
        };
        let (checkpoint, logs) = (&submission.checkpoint, logs(&self.settings)?);
        let known = logs
            .iter()
            .filter(|log| log.name() == checkpoint.head().origin);
        let Some(log) = known.max_by_key(|log| checkpoint.is_signed_by(log)) else {
            return Ok(Refusal::UnknownLog.response());
        };
        let _alone = lock(&self.lock);
        let hash = origin_hash(log.name());
        let cosigned = match submission.cosign(
            &self.signer,
            log,
            self.last(&hash)?.as_ref(),
            self.clock.wall() / 1_000,
        ) {
            Ok(cosigned) => cosigned,
            Err(refusal) => return Ok(refusal.response()),
        };
        if let Some(checkpoint) = cosigned.store {
            let path = self.settings.dir.join(hash);
            let stored = files::replace(&path, checkpoint.to_string().as_bytes(), files::OPEN);
            stored.map_err(|error| Fatal::new(path.display(), error))?;
        }
        Ok((200, TEXT, cosigned.answer))
    }
}

fn logs(settings: &WitnessSettings) -> Result<Vec<Verifier>, Fatal> {
    let logs = Policy::parse_logs(&text::read(&settings.logs)?);
    logs.map_err(|why| Fatal::new(settings.logs.display(), why))
}
