//! Divides the memory and the open files of a process among its parts.
//!
//! The numbers of requests and the caches grow with the memory. Write buffers stop at the size that suits a large machine.

use cairn_data::memory::RequestMemory;
use cairn_host::machine_memory;
use cairn_model::capacity::{ConnectionLimits, Preset};
use cairn_model::limits::{self, GIB, KIB, MIB};
use cairn_rpc::quic::TransportLimits;
use cairn_store::LsmSettings;
use rustix::process::{Resource, getrlimit};

/// The least memory with which a process works.
pub const MEMORY_MIN: u64 = 128 * MIB;
/// The memory of commands that work on the directories of a stopped process.
const MEMORY_OFFLINE: u64 = 256 * MIB;
/// The log may grow by its usual length for so much memory.
const MEMORY_PER_LOG_FACTOR: u64 = 256 * MIB;

/// The memory of the program and its threads, and of small tables.
const MEMORY_FIXED: u64 = 64 * MIB;
/// The same for each data directory.
const MEMORY_OF_DIRECTORY: u64 = 2 * MIB;
/// A connection with small buffers, and the cell that it is sending.
const MEMORY_OF_CONNECTION: u64 = 112 * KIB;
/// A connection with large buffers. Most of it is in the kernel.
const MEMORY_OF_LARGE_BUFFERS: u64 = 4 * MIB;
/// The least memory for responses. It has room for four listings with the longest keys.
const MEMORY_OF_RESPONSES_MIN: usize = 12 << 20;
/// With less memory, the unused parts of huge pages would take too much of it.
const HUGE_PAGES_FROM: u64 = 2 * GIB;
/// With less memory, [`SLACK`] is smaller than the 25 MiB of free pages that the allocator keeps under hundreds of clients, and
/// the other shares leave no room for these pages.
const FREE_PAGES_FROM: u64 = 256 * MIB;

// The shares of the remaining memory, in percent.
const UPLOADS: u64 = 25;
/// The shards that the disks collect for long writes.
const SHARDS: u64 = 8;
/// Uploads take more than they reserve, because freed buffers are kept for a while.
const SLACK: u64 = 5;
const CONNECTIONS: u64 = 31;
const LARGE_BUFFERS: u64 = 5;
/// What the disks load ahead of downloads that bypass the page cache.
const DIRECT_READS: u64 = 2;
const READ_AHEAD: u64 = 4;
const FAST_DOWNLOADS: u64 = 1;
const DOCUMENTS: u64 = 3;
const RESPONSES: u64 = 2;
const METADATA: u64 = 10;
const INDEXES: u64 = 4;

const _: () = assert!(
    UPLOADS
        + SHARDS
        + SLACK
        + CONNECTIONS
        + LARGE_BUFFERS
        + DIRECT_READS
        + READ_AHEAD
        + FAST_DOWNLOADS
        + DOCUMENTS
        + RESPONSES
        + METADATA
        + INDEXES
        == 100
);

/// The files of listeners, logs, the journal and snapshots.
const FILES_FIXED: u64 = 64;
/// The locks of a data directory, and the segments and tables that are being written in it.
const FILES_OF_DIRECTORY: u64 = 20;

/// The most TCP connections for shards in each direction. Linux has 28,000 ports for connections to one address.
const SHARD_CONNECTIONS_MAX: usize = 16_384;
/// The most connections and requests, however large the machine is.
const REQUESTS_MAX: usize = 1 << 20;
/// The most tables of a store that stay open. Those of a billion objects are fewer.
const OPEN_TABLES_MAX: usize = 32_768;
/// The most segments of a disk that stay open, which are 32 TiB.
const OPEN_SEGMENTS_MAX: usize = 131_072;
/// One segment may stay open for so much memory of the index. The kernel needs a quarter of that for its files.
const MEMORY_PER_OPEN_SEGMENT: u64 = 8 * KIB;
/// A disk may have one reader thread for so much memory. The thread needs about a hundredth of that.
const MEMORY_PER_READER: u64 = 16 * MIB;
/// A disk remembers the place of one record for so much memory. The place needs about a 64th of that.
const MEMORY_PER_RECENT_RECORD: u64 = 16 * KIB;
/// The most merges of one tree of the metadata at a time. Each needs four processors.
const MERGE_THREADS_MAX: usize = 4;
/// A start reads the whole log, which has 1 GiB with this factor. A longer log would save few writes.
const LOG_FACTOR_MAX: usize = 4;

/// What a process may use.
#[derive(Clone, Copy, Debug)]
pub struct ProcessBudget {
    memory: u64,
    files: u64,
    directories: u64,
    /// Decides how much disk space is reserved in advance.
    pub preset: Preset,
}

/// Returns the memory of a process without `--memory`. Other programs and the page cache keep half of a machine.
fn default_memory(group: Option<u64>, machine: u64) -> u64 {
    let group = group.filter(|group| *group < machine);
    group.unwrap_or(machine / 2).max(MEMORY_MIN)
}

/// Returns the memory of this process. `chosen` is `--memory`.
fn memory_of_process(chosen: Option<u64>) -> u64 {
    let of_machine = || default_memory(machine_memory::group_limit(), machine_memory::installed());
    chosen.unwrap_or_else(of_machine)
}

/// Returns whether the allocator may keep free pages for reuse. `chosen` is `--memory`.
pub fn has_room_for_free_pages(chosen: Option<u64>) -> bool {
    memory_of_process(chosen) >= FREE_PAGES_FROM
}

/// Switches off transparent huge pages, for a process that should need little memory.
pub fn avoid_huge_pages() {
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::warn!(%error, "huge pages could not be switched off, so the process may need more memory");
    }
}

fn count(number: u64, least: usize, most: usize) -> usize {
    usize::try_from(number).unwrap_or(most).clamp(least, most)
}

impl ProcessBudget {
    /// Finds the limits of this process, logs them, and adapts the pages of its memory. `chosen` is `--memory`.
    pub fn establish(chosen: Option<u64>, directories: usize) -> Self {
        let group = machine_memory::group_limit();
        let memory = memory_of_process(chosen);
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let memory_mib = memory / MIB;
        tracing::debug!(memory_mib, open_files = files, "the limits of this process");
        if let Some(group) = group.filter(|group| *group < memory) {
            tracing::warn!(
                "the container or service has only {} MiB of memory, so the process can be killed under load: give it {memory_mib} MiB",
                group / MIB
            );
        }
        if memory < HUGE_PAGES_FROM {
            avoid_huge_pages();
        }
        let budget = Self {
            memory,
            files,
            directories: directories as u64,
            preset: Preset::Production,
        };
        cairn_world::aligned::keep_spare_buffers(budget.share(SLACK) * 7 / 10);
        budget
    }

    /// A small budget for commands that work on the directories of a stopped process.
    pub fn offline() -> Self {
        Self {
            memory: MEMORY_OFFLINE,
            files: 1_024,
            directories: 1,
            preset: Preset::Production,
        }
    }

    fn share(self, percent: u64) -> u64 {
        let fixed = MEMORY_FIXED + self.directories * MEMORY_OF_DIRECTORY;
        let rest = self.memory.saturating_sub(fixed).max(self.memory / 4);
        rest / 100 * percent
    }

    /// An eighth of the remaining files. Five are for incoming connections, two for the storage, and one for outgoing
    /// connections.
    fn eighth_of_files(self) -> u64 {
        let fixed = FILES_FIXED + self.directories * FILES_OF_DIRECTORY;
        self.files.saturating_sub(fixed) / 8
    }

    /// The tables of one store, or the segments of one disk, that stay open. A segment has two descriptors.
    pub(crate) fn cached_files(self, most: usize) -> usize {
        let caches = 1 + 3 * self.directories;
        count(2 * self.eighth_of_files() / caches, 2, most)
    }

    /// The limits of the connections between members.
    pub(crate) fn transport(self) -> TransportLimits {
        // A shard takes one connection, which can hold two cells.
        let by_memory = self.share(UPLOADS) / (2 * u64::from(limits::CELL_LEN));
        // Members get the files that clients cannot use, and compete with clients for the first thousand.
        let incoming = 5 * self.eighth_of_files();
        let spare = incoming.saturating_sub(self.connections().clients as u64);
        let least = count(incoming, 8, limits::RPC_CONNECTIONS_MAX);
        TransportLimits {
            memory: self.memory,
            tcp_outgoing: count(
                by_memory.min(self.eighth_of_files()),
                8,
                SHARD_CONNECTIONS_MAX,
            ),
            tcp_incoming: count(by_memory.min(spare), least, SHARD_CONNECTIONS_MAX),
        }
    }

    /// The sealed segments of one disk that stay open.
    pub(crate) fn open_segments(self) -> usize {
        let by_memory = self.share(INDEXES) / self.directories.max(1) / MEMORY_PER_OPEN_SEGMENT;
        self.cached_files(count(by_memory, 256, OPEN_SEGMENTS_MAX))
    }

    /// The most reader threads of one disk.
    pub(crate) fn readers_of_disk(self, most: usize) -> usize {
        count(
            self.memory / self.directories.max(1) / MEMORY_PER_READER,
            1,
            most,
        )
    }

    /// The recently read records of one disk whose places stay in memory.
    pub(crate) fn recent_records(self, most: usize) -> usize {
        let of_disk = self.memory / self.directories.max(1);
        count(of_disk / MEMORY_PER_RECENT_RECORD, 256, most)
    }

    fn connections(self) -> ConnectionLimits {
        let by_files = 5 * self.eighth_of_files();
        let by_memory = self.share(CONNECTIONS) / MEMORY_OF_CONNECTION;
        let all = by_files.min(by_memory);
        let console = count(all / 24, 6, limits::CONSOLE_CONNECTIONS_MAX);
        let clients = all.saturating_sub(console as u64);
        let large = self.share(LARGE_BUFFERS) / MEMORY_OF_LARGE_BUFFERS;
        // Beyond the usual limit, clients leave half of the files to other members.
        let most = count(by_files / 2, limits::CONNECTIONS_MAX, REQUESTS_MAX);
        ConnectionLimits {
            clients: count(clients, 8, most),
            console,
            streams: count(by_memory, 8, REQUESTS_MAX),
            large_buffers: count(large, 2, REQUESTS_MAX),
        }
    }

    /// The limits of a gateway.
    pub fn of_gateway(self) -> (ConnectionLimits, RequestMemory) {
        // One account must be able to send the longest document.
        let least = limits::JOB_SUBMISSION_LEN_MAX as usize * 4 / 3;
        let connections = self.connections();
        let memory = RequestMemory {
            uploads: self.share(UPLOADS),
            read_ahead: self.share(READ_AHEAD),
            fast_downloads: self.share(FAST_DOWNLOADS),
            documents: count(self.share(DOCUMENTS), least, usize::MAX),
            responses: count(self.share(RESPONSES), MEMORY_OF_RESPONSES_MIN, usize::MAX),
            open_uploads: connections.streams.max(limits::UPLOADS_MAX),
        };
        let clients = connections.clients;
        let with_any_files = Self {
            files: u64::MAX,
            ..self
        };
        if clients < (with_any_files.connections().clients).min(limits::CONNECTIONS_MAX) {
            tracing::warn!(
                "the limit of {} open files allows only {clients} connections, and further ones are refused: raise it with LimitNOFILE=65536 or ulimit -Hn",
                self.files
            );
        }
        (connections, memory)
    }

    /// The memory that holds the shards for one disk.
    pub(crate) fn uploads_of_disk(self) -> u64 {
        self.share(SHARDS) / self.directories.max(1)
    }

    /// The memory for the direct reads of one disk.
    pub(crate) fn downloads_of_disk(self) -> usize {
        let of_disk = self.share(DIRECT_READS) / self.directories.max(1);
        count(of_disk, 0, usize::MAX)
    }

    /// The uploads that can be open on one disk. That is more than a gateway with the same memory accepts.
    pub(crate) fn open_uploads_of_disk(self) -> usize {
        let by_memory = self.share(UPLOADS) / u64::from(limits::CELL_LEN);
        count(by_memory, limits::UPLOADS_MAX, REQUESTS_MAX)
    }

    /// The ordered store of the metadata. The larger its write buffers are, the less its merges write.
    pub(crate) fn metadata_store(self) -> LsmSettings {
        let write_buffer_bytes = (self.share(METADATA) / 7).min(32 * MIB);
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        LsmSettings {
            cache_bytes: self.share(METADATA) * 3 / 4
                - LsmSettings::WRITE_BUFFERS * write_buffer_bytes,
            write_buffer_bytes,
            open_tables: self.cached_files(OPEN_TABLES_MAX),
            merge_threads: (processors / 4).clamp(1, MERGE_THREADS_MAX),
            ..LsmSettings::default()
        }
    }

    /// The bytes for the last rows that were read, and as many for the last entries of the journal.
    pub(crate) fn metadata_cache(self) -> usize {
        count(self.share(METADATA) / 8, 0, usize::MAX)
    }

    /// How many times as long as usual the log of a large store may become. Its index needs 24 bytes for each entry.
    pub(crate) fn log_factor_max(self) -> usize {
        count(self.memory / MEMORY_PER_LOG_FACTOR, 1, LOG_FACTOR_MAX)
    }

    /// The index of one disk.
    pub(crate) fn index_store(self) -> LsmSettings {
        let usual = LsmSettings::default();
        let memory = self.share(INDEXES) / self.directories.max(1);
        let write_buffer_bytes = (memory / 6).min(usual.write_buffer_bytes);
        LsmSettings {
            cache_bytes: memory - LsmSettings::WRITE_BUFFERS * write_buffer_bytes,
            write_buffer_bytes,
            open_tables: self.cached_files(OPEN_TABLES_MAX),
            ..usual
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn budget(memory: u64, files: u64, directories: u64) -> ProcessBudget {
        ProcessBudget {
            preset: Preset::Production,
            memory,
            files,
            directories,
        }
    }

    #[test]
    fn the_default_is_the_limit_of_the_container_or_half_of_the_machine() {
        assert_eq!(default_memory(Some(6 * GIB), 8 * GIB), 6 * GIB);
        assert_eq!(default_memory(Some(9 * GIB), 8 * GIB), 4 * GIB);
        assert_eq!(default_memory(None, 8 * GIB), 4 * GIB);
        assert_eq!(default_memory(Some(MIB), 8 * GIB), MEMORY_MIN);
    }

    #[test]
    fn a_large_machine_gets_the_usual_sizes() {
        for large in [budget(16 * GIB, 65_536, 4), budget(u64::MAX, u64::MAX, 4)] {
            assert_eq!(large.index_store().write_buffer_bytes, 16 * MIB);
            assert_eq!(large.metadata_store().write_buffer_bytes, 32 * MIB);
            assert!(large.connections().clients > 2 * limits::CONNECTIONS_MAX);
        }
    }

    #[test]
    fn the_number_of_uploads_follows_the_memory() {
        for (memory, least) in [(MEMORY_MIN, 512), (GIB, 2_000), (64 * GIB, 100_000)] {
            let budget = budget(memory, 65_536, 6);
            let uploads = budget.connections().streams.max(limits::UPLOADS_MAX);
            assert!(uploads >= least && budget.open_uploads_of_disk() >= uploads);
        }
    }

    #[test]
    fn caches_and_open_tables_follow_the_limits() {
        for (memory, cache_mib) in [
            (MEMORY_MIN, 1),
            (256 * MIB, 6),
            (4 * GIB, 206),
            (64 * GIB, 4_814),
        ] {
            assert_eq!(
                budget(memory, 65_536, 1).metadata_store().cache_bytes / MIB,
                cache_mib
            );
        }
        assert_eq!(budget(GIB, 65_536, 1).metadata_store().open_tables, 4_090);
    }

    #[test]
    fn open_segments_and_readers_follow_the_limits() {
        assert_eq!(budget(64 * GIB, 524_288, 12).open_segments(), 3_540);
        assert_eq!(budget(64 * GIB, 1_024, 12).open_segments(), 4);
        assert_eq!(budget(MEMORY_MIN, 524_288, 12).open_segments(), 256);
        assert_eq!(budget(4 * GIB, 1_024, 6).readers_of_disk(32), 32);
        assert_eq!(budget(256 * MIB, 1_024, 4).readers_of_disk(32), 4);
    }

    #[test]
    fn further_disks_share_the_memory_for_recent_records() {
        for (memory, disks, records) in [
            (256 * MIB, 1, 16_384),
            (256 * MIB, 16, 1_024),
            (4 * GIB, 16, 16_384),
        ] {
            assert_eq!(budget(memory, 1_024, disks).recent_records(16_384), records);
        }
    }

    #[test]
    fn half_a_gibibyte_has_connections_for_a_thousand_downloads_and_the_uploads() {
        for directories in 0..=16 {
            let connections = budget(512 * MIB, 4_096, directories).connections();
            assert!(connections.clients > 1_100, "{directories}");
        }
    }

    #[test]
    fn connections_for_shards_follow_memory_and_files() {
        let limits = |memory, files| {
            let transport = budget(memory, files, 4).transport();
            (transport.tcp_outgoing, transport.tcp_incoming)
        };
        assert_eq!(limits(64 * GIB, 1_024), (110, 550));
        assert_eq!(limits(64 * GIB, 65_536), (8_174, SHARD_CONNECTIONS_MAX));
        let (outgoing, incoming) = limits(MEMORY_MIN, 65_536);
        assert!((64..1_024).contains(&outgoing), "{outgoing}");
        assert_eq!(incoming, 1_024);
    }

    #[test]
    fn connections_leave_the_storage_its_files() {
        for files in [256, 1_024, 4_096, 16_384] {
            for directories in [1, 3, 6] {
                let budget = budget(64 * GIB, files, directories);
                let connections = budget.connections();
                let cached = budget.cached_files(OPEN_TABLES_MAX) as u64 * (1 + 3 * directories);
                let storage = cached + directories * FILES_OF_DIRECTORY + FILES_FIXED / 2;
                let left = (files - storage) as usize;
                assert!(connections.clients + connections.console < left);
                assert!(budget.transport().tcp_incoming < left);
            }
        }
    }
}
