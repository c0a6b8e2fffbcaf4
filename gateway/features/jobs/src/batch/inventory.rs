//! Reads the objects of a job from an inventory: its manifest names CSV files, which are compressed.

use std::io::{self, Read as _};

use cairn_identity::Origin;
use cairn_model::limits;
use cairn_objects::S3Error;
use cairn_service::Service;
use flate2::read::MultiGzDecoder;

use super::manifest::{self, Keys, Place};
use super::objects::{Cursor, EMPTY, Item, ListObject, Page, Rank, invalid};
use crate::Work;
use crate::inventory::manifest::Manifest;

/// The length of the text of a page. The file is read again for each page.
const PART: usize = 8 << 20;
/// The length of the text that is decompressed at once. Requests on the same thread wait for it.
const PIECE: u64 = 256 << 10;

/// Reads the manifest of an inventory of `bucket`.
///
/// # Errors
/// `InvalidArgument` if jobs cannot use the inventory, and those of reading the object.
pub(super) async fn open(
    object: &ListObject,
    service: &Service,
    origin: &Origin,
    bucket: &str,
) -> Result<Manifest, S3Error> {
    let longest = limits::INVENTORY_MANIFEST_LEN_MAX;
    let json = object.read_all(service, origin, longest).await?;
    let manifest = Manifest::read(&json)?;
    let source = &manifest.source_bucket;
    if source != bucket {
        let message =
            format!("the inventory is about the bucket {source:?}, and the job about {bucket:?}");
        return Err(invalid(message));
    }
    if manifest.files.is_empty() {
        Err(invalid(EMPTY))
    } else {
        Ok(manifest)
    }
}

/// Returns the objects after a place in the text of a file.
///
/// # Errors
/// As [`open`], and `InvalidArgument` for a file that differs from what the manifest says.
pub(super) async fn page(
    object: &ListObject,
    work: &Work<'_>,
    bucket: &str,
    (file, at): (usize, Place),
    keys: Keys,
) -> Result<Page, S3Error> {
    let (service, origin) = (work.service, work.origin);
    let manifest = open(object, service, origin, bucket).await?;
    let Some(named) = manifest.files.get(file) else {
        return Ok(Page::default());
    };
    let data = ListObject::new(manifest.bucket(), &named.key);
    let longest = limits::INVENTORY_FILE_LEN_MAX;
    let data = data.read_all(service, origin, longest).await?;
    if !hex::encode(cairn_digest::Md5::of(&data)).eq_ignore_ascii_case(&named.md5) {
        let message = format!("{} is not the file that the manifest names", named.key);
        return Err(invalid(message));
    }
    let (columns, _) = manifest::columns(manifest.header().as_bytes(), bucket)?;
    let (text, is_last) = part(&data, at.offset).await?;
    let (rows, end) = manifest::rows(&text, columns, bucket, at, is_last)?;
    let item = |row: &manifest::Row| {
        Ok(Item {
            rank: Rank::Other,
            length: None,
            key: row.key(keys)?,
            version: row.version,
            next: Cursor::Inventory { file, at: row.end },
        })
    };
    let items = rows.iter().map(item).collect::<Result<_, S3Error>>()?;
    let has_more = !is_last || file + 1 < manifest.files.len();
    let (file, at) = if is_last {
        (file + 1, Place::default())
    } else {
        (file, end)
    };
    Ok(Page {
        items,
        next: has_more.then_some(Cursor::Inventory { file, at }),
        expected: None,
    })
}

/// Drops the objects of a page that was read only to check it. After the last one, the work begins at the first file.
pub(super) fn checked(page: &Page) -> Page {
    let next = match page.next {
        Some(Cursor::Inventory { file, at }) => Cursor::CheckInventory { file, at },
        _ => Cursor::Inventory {
            file: 0,
            at: Place::default(),
        },
    };
    Page {
        next: Some(next),
        ..Page::default()
    }
}

/// Decompresses the part of a file that begins at an offset of its text. Also returns whether the text ends with it.
async fn part(file: &[u8], offset: u64) -> Result<(Vec<u8>, bool), S3Error> {
    let longest = limits::INVENTORY_TEXT_LEN_MAX;
    if offset > longest {
        let message = format!("a file of the inventory has more than {longest} bytes of text");
        return Err(invalid(message));
    }
    let damaged =
        |error: io::Error| invalid(format!("a file of the inventory is damaged: {error}"));
    let mut reader = MultiGzDecoder::new(file);
    let (mut skipped, mut text) = (0, Vec::new());
    while skipped < offset {
        let mut piece = reader.by_ref().take(PIECE.min(offset - skipped));
        match io::copy(&mut piece, &mut io::sink()).map_err(damaged)? {
            0 => return Ok((text, true)),
            read => skipped += read,
        }
        tokio::task::yield_now().await;
    }
    while text.len() < PART {
        let mut piece = reader.by_ref().take(PIECE);
        if piece.read_to_end(&mut text).map_err(damaged)? == 0 {
            return Ok((text, true));
        }
        tokio::task::yield_now().await;
    }
    Ok((text, false))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    #[tokio::test]
    #[ignore = "full check: slow"]
    async fn a_long_file_is_read_in_parts() {
        let line = "\"photos\",\"a%20b\",\"\"\n";
        let text = line.repeat(PART / line.len() + 10);
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(text.as_bytes()).unwrap();
        let file = encoder.finish().unwrap();
        let (columns, _) = manifest::columns(b"Bucket, Key, VersionId\n", "photos").unwrap();
        let (mut at, mut found, mut parts) = (Place::default(), 0, 0);
        loop {
            let (text, is_last) = part(&file, at.offset).await.unwrap();
            let (rows, end) = manifest::rows(&text, columns, "photos", at, is_last).unwrap();
            assert_eq!(rows[0].key(Keys::Encoded).unwrap().as_str(), "a b");
            (at, found, parts) = (end, found + rows.len(), parts + 1);
            if is_last {
                break;
            }
        }
        assert_eq!((found, parts), (text.len() / line.len(), 2));
        let damaged = part(&file[..file.len() / 2], u64::MAX >> 40).await;
        assert!(damaged.unwrap_err().message().contains("damaged"));
    }
}
