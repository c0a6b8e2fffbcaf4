//! Reads the file of a backup of the metadata, or the same bytes while they are received.

use std::io::{self, Read};

use cairn_wire::backup::{Decoder, HEAD_LEN, Head, MAGIC, Malformed, Piece};

/// Why a backup cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file has another format.
    #[error("this is not a backup that `cairn admin backup` has written")]
    Foreign,
    /// The file ends before the backup does.
    #[error("the backup is incomplete: take a new one")]
    Incomplete,
    /// The file was damaged.
    #[error("the backup is damaged: {0}")]
    Damaged(#[from] Malformed),
    /// The server could not complete the backup.
    #[error("the server has ended the backup: {0}")]
    Failed(String),
    /// The file, or the connection, cannot be read.
    #[error("{0}")]
    Io(#[source] io::Error),
}

impl From<io::Error> for BackupError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::Incomplete,
            _ => Self::Io(error),
        }
    }
}

/// A backup that is being read.
#[derive(Debug)]
pub struct BackupFile<R> {
    from: R,
    decoder: Decoder,
}

impl<R: Read> BackupFile<R> {
    /// Begins to read.
    ///
    /// # Errors
    /// [`BackupError::Foreign`], or an error of `from`.
    pub fn open(mut from: R) -> Result<Self, BackupError> {
        let mut magic = [0; MAGIC.len()];
        from.read_exact(&mut magic)?;
        if magic != MAGIC {
            return Err(BackupError::Foreign);
        }
        Ok(Self {
            from,
            decoder: Decoder::default(),
        })
    }

    /// Reads the next part of the snapshot in the backup. Returns `None` at its end. Without that, it is incomplete.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn next_part(&mut self) -> Result<Option<Vec<u8>>, BackupError> {
        let mut head = [0; HEAD_LEN];
        self.from.read_exact(&mut head)?;
        let head = Head::decode(head)?;
        let mut body = vec![0; head.body_len];
        self.from.read_exact(&mut body)?;
        match self.decoder.piece(head, &body)? {
            Piece::Part(part) => Ok(Some(part)),
            Piece::End => Ok(None),
            Piece::Failure(why) => Err(BackupError::Failed(why)),
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::backup::Encoder;

    use super::*;

    fn read(file: &[u8]) -> Result<Vec<u8>, String> {
        let read = || {
            let (mut file, mut all) = (BackupFile::open(file)?, Vec::new());
            while let Some(part) = file.next_part()? {
                all.extend(part);
            }
            Ok(all)
        };
        read().map_err(|error: BackupError| error.to_string())
    }

    #[test]
    fn only_a_complete_backup_is_accepted() {
        let mut encoder = Encoder::default();
        let parts = [
            encoder.part(b"one "),
            encoder.part(b""),
            encoder.part(b"two"),
        ];
        let file = [&parts.concat()[..], &encoder.end()].concat();
        assert_eq!(read(&file), Ok(b"one two".to_vec()));
        for length in MAGIC.len()..file.len() {
            let refused = read(&file[..length]).unwrap_err();
            assert!(refused.contains("incomplete"), "{length}: {refused}");
        }
        assert!(read(b"another file").unwrap_err().contains("not a backup"));
        let failed = Encoder::default().failure("no room");
        assert!(read(&failed).unwrap_err().contains("no room"));
    }
}
