//! The files of a log (C2SP tlog-tiles): tiles of 256 hashes, and bundles of 256 entries.

use crate::tree::Hash;
use crate::{Invalid, invalid};

/// The number of hashes in a full tile, and of entries in a full bundle.
pub const WIDTH: u64 = 256;
/// The number of levels of the tree that a tile spans.
pub(crate) const HEIGHT: u32 = WIDTH.ilog2();
/// The path of the signed checkpoint.
pub const CHECKPOINT: &str = "checkpoint";
/// The length of the longest bundle that the format allows.
pub const BUNDLE_LEN_MAX: u64 = WIDTH * (2 + u16::MAX as u64);

/// A tile or a bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tile {
    /// The level of a tile. A bundle has none.
    pub level: Option<u32>,
    /// The place within the level.
    pub index: u64,
}

impl Tile {
    /// Names a tile of hashes.
    #[must_use]
    pub fn of_hashes(level: u32, index: u64) -> Self {
        let level = Some(level);
        Self { level, index }
    }

    /// Names a bundle of entries.
    #[must_use]
    pub fn of_entries(index: u64) -> Self {
        Self { level: None, index }
    }

    /// Returns the number of its hashes or entries in a log with `size` entries.
    #[must_use]
    pub fn width(self, size: u64) -> u64 {
        let on_level = size.unbounded_shr(HEIGHT * self.level.unwrap_or(0));
        on_level.saturating_sub(self.index * WIDTH).min(WIDTH)
    }

    /// Returns the path of the full tile. The paths of the partial ones begin with it.
    #[must_use]
    pub fn full_path(self) -> String {
        let mut name = format!("{:03}", self.index % 1_000);
        let mut rest = self.index / 1_000;
        while rest != 0 {
            name = format!("x{:03}/{name}", rest % 1_000);
            rest /= 1_000;
        }
        match self.level {
            Some(level) => format!("tile/{level}/{name}"),
            None => format!("tile/entries/{name}"),
        }
    }

    /// Returns the path in a log with `size` entries.
    #[must_use]
    pub fn path(self, size: u64) -> String {
        match self.width(size) {
            WIDTH => self.full_path(),
            width => format!("{}.p/{width}", self.full_path()),
        }
    }
}

/// Returns the tile and the width that a path names, if a log can have this path.
pub(crate) fn of_path(path: &str) -> Option<(Tile, u64)> {
    let (full, width) = match path.split_once(".p/") {
        Some((full, width)) => (full, width.parse::<u8>().ok()?.into()),
        None => (path, WIDTH),
    };
    let (level, name) = full.strip_prefix("tile/")?.split_once('/')?;
    let tile = Tile {
        level: level.parse::<u8>().ok().map(u32::from),
        index: name.replace(['x', '/'], "").parse().ok()?,
    };
    (width != 0 && tile.index <= u64::MAX / WIDTH && tile.full_path() == full)
        .then_some((tile, width))
}

/// Adds an entry to a bundle. An empty one stands for an entry that was removed.
///
/// # Errors
/// The entry is longer than 65,535 bytes.
pub fn push_entry(bundle: &mut Vec<u8>, entry: &[u8]) -> Result<(), Invalid> {
    let length = u16::try_from(entry.len()).or_else(|_| invalid("an entry is too long"))?;
    bundle.extend_from_slice(&length.to_be_bytes());
    bundle.extend_from_slice(entry);
    Ok(())
}

/// Returns the entries of a bundle, or `None` if it ends within one.
#[must_use]
pub fn entries(mut bundle: &[u8]) -> Option<Vec<&[u8]>> {
    let mut all = Vec::new();
    while !bundle.is_empty() {
        let (length, rest) = bundle.split_first_chunk()?;
        let (entry, rest) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
        all.push(entry);
        bundle = rest;
    }
    Some(all)
}

/// Returns the hashes of a tile, or `None` if it ends within one.
pub(crate) fn hashes(tile: &[u8]) -> Option<Vec<Hash>> {
    let (hashes, rest) = tile.as_chunks();
    rest.is_empty().then(|| hashes.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_have_groups_of_three_digits_and_the_width_of_a_partial_tile() {
        let far = Tile::of_hashes(0, 1_234_067);
        assert_eq!(far.full_path(), "tile/0/x001/x234/067");
        let paths = [(0, 272), (0, 273), (1, 0), (1, 1), (2, 0)];
        assert_eq!(
            paths.map(|(level, index)| Tile::of_hashes(level, index).path(70_000)),
            [
                "tile/0/272",
                "tile/0/273.p/112",
                "tile/1/000",
                "tile/1/001.p/17",
                "tile/2/000.p/1"
            ]
        );
        assert_eq!(
            Tile::of_entries(1_000).path(256_001),
            "tile/entries/x001/000.p/1"
        );
    }

    #[test]
    fn a_bundle_that_ends_within_an_entry_is_refused() {
        assert_eq!(entries(b"\0\x01a\0\0"), Some(vec![&b"a"[..], b""]));
        assert_eq!((entries(b"\0\x02a"), entries(b"\0\x01a\0")), (None, None));
    }
}
