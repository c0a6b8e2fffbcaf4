//! Compares a file with an entry that names the kind of its digest.

use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom, Take};
use std::path::Path;

use cairn_cutting::{Chunks, PART_CHUNKS};
use cairn_digest::{Sha256, hmac_sha256};
use cairn_model::digest_kind::{DigestKind, PieceKind};
use cairn_model::limits::CHUNK_LEN_DEFAULT;
use cairn_tlog::Entry;
use cairn_tlog::tree::Hash;

use super::READ_AT_ONCE;

/// Who has cut the chunks whose lengths an entry does not name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cutter {
    Store,
    Rule,
}

/// Returns why a file of the right size does not fit.
pub(super) fn check(path: &Path, entry: &Entry, salt: Option<Hash>) -> Result<(), String> {
    let kind = DigestKind::parse(&entry.digest_kind);
    let kind = kind.ok_or("the kind of the digest needs a later release of cairn")?;
    if kind.is_salted() && salt.is_none() {
        return Err("the object is encrypted, so its digest needs --salt. A reader of the object gets it with `cairn receipt salt`".into());
    }
    let names_all_lengths = match &kind {
        DigestKind::Whole(kind) => *kind != PieceKind::Chunks,
        DigestKind::List(runs) => {
            !runs.is_empty()
                && runs
                    .iter()
                    .all(|run| run.length.is_some() && run.kind != PieceKind::Chunks)
        }
    };
    for cutter in [Cutter::Store, Cutter::Rule] {
        let mut pass = FilePass {
            file: File::open(path).map_err(|error| error.to_string())?,
            size: entry.size.unwrap_or(0),
            offset: 0,
            cutter,
            salt: salt.unwrap_or_default(),
        };
        let digest = pass.digest(&kind).map_err(|error| error.to_string())?;
        if pass.offset == pass.size
            && digest.is_some_and(|digest| hex::encode(digest) == entry.digest)
        {
            return Ok(());
        }
        if names_all_lengths {
            break;
        }
    }
    let mut why = "its content is not that of the entry".to_owned();
    if kind.is_salted() {
        why.push_str(", or the salt is that of another version");
    }
    if !names_all_lengths {
        why.push_str(", or the object has irregular pieces, whose lengths the entry does not name");
    }
    Err(why)
}

/// One attempt to compute a digest. It has no result if the file does not have the pieces of the kind.
struct FilePass {
    file: File,
    size: u64,
    offset: u64,
    cutter: Cutter,
    salt: Hash,
}

impl FilePass {
    fn digest(&mut self, kind: &DigestKind) -> io::Result<Option<Hash>> {
        let runs = match kind {
            DigestKind::Whole(kind) => return self.piece(*kind, Some(self.size)),
            DigestKind::List(runs) => runs,
        };
        let mut all = Sha256::new();
        for run in runs {
            for _ in 0..run.count {
                let Some(digest) = self.piece(run.kind, run.length)? else {
                    return Ok(None);
                };
                all.update(digest);
            }
        }
        Ok(Some(all.finish()))
    }

    /// A piece without a length is a part of the cutting rule.
    fn piece(&mut self, kind: PieceKind, length: Option<u64>) -> io::Result<Option<Hash>> {
        let left = self.size - self.offset;
        let wanted = length.unwrap_or(left).min(left);
        self.file.seek(SeekFrom::Start(self.offset))?;
        let mut content = (&self.file).take(wanted);
        if kind != PieceKind::Chunks {
            self.offset += wanted;
            let hash = sha256(content)?;
            return Ok(Some(if kind == PieceKind::Salted {
                hmac_sha256(&self.salt, &hash)
            } else {
                hash
            }));
        }
        let mut hashes: Vec<Hash> = Vec::new();
        if self.cutter == Cutter::Store {
            self.offset += wanted;
            for _ in 0..wanted.div_ceil(CHUNK_LEN_DEFAULT) {
                hashes.push(sha256(content.by_ref().take(CHUNK_LEN_DEFAULT))?);
            }
        } else {
            for chunk in Chunks::of(content).take(length.map_or(PART_CHUNKS, |_| usize::MAX)) {
                let chunk = chunk?;
                self.offset += chunk.len() as u64;
                hashes.push(Sha256::of(chunk));
            }
        }
        Ok((hashes.len() > 1).then(|| Sha256::of(hashes.concat())))
    }
}

fn sha256(mut content: Take<impl Read>) -> io::Result<Hash> {
    let mut buffer = vec![0; content.limit().min(READ_AT_ONCE as u64) as usize];
    let mut hash = Sha256::new();
    loop {
        match content.read(&mut buffer)? {
            0 => return Ok(hash.finish()),
            length => hash.update(buffer.split_at(length).0),
        }
    }
}
