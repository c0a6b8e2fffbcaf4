//! Bounds on the memory that reading a volume takes.

/// Maximum length of a file that is read at once. An `xl.meta` has all small versions of its key.
pub(crate) const FILE_LEN_MAX: u64 = 256 << 20;
/// Maximum length of a block in a part file. MinIO writes blocks of 1 MiB.
pub(crate) const BLOCK_LEN_MAX: u64 = 16 << 20;
/// Maximum recursion of the MessagePack decoder.
pub(crate) const DEPTH_MAX: usize = 32;
/// The capacity of each cache in bytes.
pub(crate) const CACHE_LEN: u64 = 32 << 20;
/// A longer entry counts as this long, so that a cache can keep one entry of any length.
pub(crate) const WEIGHT_MAX: usize = 24 << 20;
/// Folder listings and `xl.meta` files below this length are cheap to read again, and are not cached.
pub(crate) const CACHED_LEN_MIN: usize = 32 << 10;
/// The number of objects whose verification is remembered.
pub(crate) const VERIFIED_MAX: u64 = 10_000;
/// A survey stops after this many unreadable files.
pub(crate) const PROBLEMS_MAX: usize = 20;
/// A survey logs its progress after this many keys.
pub(crate) const PROGRESS_EVERY: u64 = 100_000;
