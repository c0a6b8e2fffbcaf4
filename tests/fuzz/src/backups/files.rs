//! Decrypts and encrypts the files of a complete backup, as `docs/internals/formats/backup.md` says.

use std::path::Path;

use cairn_archive::TargetId;
use cairn_digest::hmac_sha256;
use cairn_tls::aes_gcm::{AesGcm, NONCE_LEN, TAG_LEN};

use crate::input::{field, part};

pub(super) const MASTER_KEY: [u8; 32] = [7; 32];
const HEADER_LEN: usize = 50;
const TRAILER: &[u8] = b"trailer";
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// A file of a backup. Second copies are left out.
pub(super) struct File {
    pub(super) name: String,
    /// The plain texts.
    pub(super) parts: Vec<Vec<u8>>,
    key: AesGcm,
    /// `None` for a pack or an index file.
    header: Option<Vec<u8>>,
}

fn key(purpose: &[&[u8]]) -> AesGcm {
    let root = hmac_sha256(&MASTER_KEY, b"cairn backup 1");
    AesGcm::new(&hmac_sha256(&root, &purpose.concat())).expect("a key")
}

fn nonce(offset: usize) -> [u8; NONCE_LEN] {
    field(&(offset as u128).to_be_bytes(), 16 - NONCE_LEN)
}

fn decrypt(key: &AesGcm, offset: usize, bound: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
    let (text, tag) = sealed.split_last_chunk::<TAG_LEN>()?;
    let mut text = text.to_vec();
    key.open(nonce(offset), bound, &mut text, tag).ok()?;
    Some(text)
}

fn encrypt(key: &AesGcm, offset: usize, bound: &[u8], plain: &[u8]) -> Vec<u8> {
    let mut text = vec![0; plain.len()];
    let tag = key.seal(nonce(offset), bound, plain, &mut text);
    text.extend(tag.expect("room for the text"));
    text
}

fn names_below(root: &Path, name: &str, names: &mut Vec<String>) {
    let Ok(entries) = std::fs::read_dir(root.join(name)) else {
        names.push(name.to_owned());
        return;
    };
    for entry in entries.flatten() {
        let below = Path::new(name).join(entry.file_name());
        names_below(root, &below.to_string_lossy(), names);
    }
}

impl File {
    pub(super) fn read_all(root: &Path, target: TargetId) -> Vec<Self> {
        let mut names = Vec::new();
        names_below(root, "", &mut names);
        names.retain(|name| !name.ends_with(".2"));
        names.sort();
        let read = |name: String| {
            let bytes = std::fs::read(root.join(&name)).ok()?;
            if bytes.starts_with(b"CAIRNBAK") {
                Self::of_sealed(name, &bytes)
            } else {
                Self::of_container(name, &bytes, target)
            }
        };
        let files = names.into_iter().map(read).collect::<Option<_>>();
        files.expect("the files have the documented format")
    }

    fn of_sealed(name: String, bytes: &[u8]) -> Option<Self> {
        let (header, sealed) = bytes.split_at_checked(HEADER_LEN)?;
        let key = key(&[b"file", part(header, 26..42), name.as_bytes()]);
        let mut plain = decrypt(&key, 0, header, sealed)?;
        if name.starts_with("rows/") {
            plain = zstd::decode_all(plain.get(4..)?).ok()?;
        }
        Some(Self {
            name,
            parts: vec![plain],
            key,
            header: Some(header.to_vec()),
        })
    }

    fn of_container(name: String, bytes: &[u8], target: TargetId) -> Option<Self> {
        let (folder, _) = name.split_once('/')?;
        let mut fields = name.rsplit_once('/')?.1.split('-');
        let number = fields.next()?.parse::<u32>().ok()?.to_be_bytes();
        let random = u64::from_str_radix(fields.next()?, 16).ok()?.to_be_bytes();
        let sequence = fields.next()?.parse::<u32>().ok()?.to_be_bytes();
        let key = key(&[folder.as_bytes(), &target.0, &number, &random, &sequence]);
        let (body, trailer_len) = bytes.split_last_chunk()?;
        let trailer_at = body.len() - u32::from_be_bytes(*trailer_len) as usize;
        let (mut parts, mut start) = (Vec::new(), 0);
        // Only the right end of a part has a valid tag.
        for end in 0..=trailer_at {
            if let Some(plain) = decrypt(&key, start, &[], part(body, start..end)) {
                parts.push(plain);
                start = end;
            }
        }
        parts.push(decrypt(&key, start, TRAILER, body.get(start..)?)?);
        Some(Self {
            name,
            parts,
            key,
            header: None,
        })
    }

    /// Writes the file with other plain texts, or nothing if there are none.
    pub(super) fn write(&self, root: &Path, parts: &[&[u8]]) {
        let Some((last, others)) = parts.split_last() else {
            return;
        };
        let (name, bytes) = if let Some(header) = &self.header {
            let sealed = encrypt(&self.key, 0, header, &self.stored_form(last));
            (self.name.clone(), [&header[..], &sealed].concat())
        } else {
            let mut bytes = Vec::new();
            for plain in others {
                bytes.extend(encrypt(&self.key, bytes.len(), &[], plain));
            }
            let trailer = encrypt(&self.key, bytes.len(), TRAILER, last);
            bytes.extend([&trailer[..], &(trailer.len() as u32).to_be_bytes()].concat());
            let (stem, _) = self.name.rsplit_once('-').expect("a length in the name");
            (format!("{stem}-{}", bytes.len()), bytes)
        };
        let path = root.join(name);
        std::fs::create_dir_all(path.parent().unwrap_or(root))
            .and_then(|()| std::fs::write(&path, bytes))
            .expect("a temporary file can be written");
    }

    /// Compresses rows, unless the input has done that.
    fn stored_form(&self, plain: &[u8]) -> Vec<u8> {
        if !self.name.starts_with("rows/") || field(plain, 4) == ZSTD_MAGIC {
            return plain.to_vec();
        }
        let compressed = zstd::bulk::compress(plain, 1).expect("any bytes can be compressed");
        [&(plain.len() as u32).to_be_bytes()[..], &compressed].concat()
    }
}
