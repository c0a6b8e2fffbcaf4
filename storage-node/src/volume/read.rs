//! Reads cells. Only bytes that passed their checksum are returned.
//!
//! The checksum of a cell depends on the segment, the incarnation, the shard and the cell number,
//! so one aligned read of the cell alone proves that it is the right one. A read that starts at the
//! first cell also checks the record's header, and a read that asks for the cell table checks the
//! trailer. Small records, and short ones of which everything is needed, are read in one piece.
//!
//! The first long download of a record is read directly into [windows](super::windows). All other reads of
//! clients use the page cache, which serves popular objects from memory.
//!
//! A download asks for a few cells at a time, and concurrent downloads would make a hard disk seek
//! for each step. So either way, a read that needs the disk also loads the cells that its
//! [hint](cairn_rpc::ReadHint) announces, in large requests.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_rpc::{ReadHint, ShardCells, ShardError, ShardRead};
use cairn_world::DiskFile;

use super::index::Entry;
use super::recent::{Known, Lookup};
use super::span::{self, Source};
use super::verify::{self, StoredCell, stored_cell};
use super::windows::{self, WindowBuffer, Windows};
use super::{Unreadable, Volume};
use crate::format::record::{decode_header, decode_trailer};
use crate::format::{HEADER_LEN, Salt, cell};
use crate::tuning::{READ_AHEAD_LEN, READ_CACHED_LEN, READ_LEN, READ_NOW_LEN, SMALL_UNITS};

/// How often a read is repeated if the record moves at the same time.
const TRIES: usize = 4;

impl Volume {
    /// Like [`Volume::read_now`], for the cells that an earlier step of the download has read directly.
    pub(crate) fn read_from_window(
        &self,
        read: &ShardRead,
    ) -> Option<(ShardCells, Option<ShardRead>)> {
        if read.with_table || self.closed.load(Ordering::Relaxed) {
            return None;
        }
        let (entry, cells) = self.windows.take(read)?;
        let live = self.recent.get(read.incarnation, read.shard)?.entry;
        let rest = rest_of(&entry, read, cells.len());
        (entry == live && entry.chunk == read.chunk).then(|| (given(cells, None), rest))
    }

    /// Reads cells without waiting for the disk, as far as they are in the page cache. Returns what
    /// is left for [`Volume::read`], which also finds out why a cell cannot be read. `None` means that
    /// all of it is left.
    pub(crate) fn read_now(&self, read: &ShardRead) -> Option<(ShardCells, Option<ShardRead>)> {
        let known = self.recent.get(read.incarnation, read.shard)?;
        if needs_thread(&known, read) {
            return None;
        }
        self.look_up(&known, read)
    }

    /// Reads from the page cache, and remembers whether the record is cold.
    fn look_up(&self, known: &Known, read: &ShardRead) -> Option<(ShardCells, Option<ShardRead>)> {
        // A lookup that misses would make the kernel read the same cells too.
        if self.is_direct(known, read) {
            return None;
        }
        let found = self.read_from_memory(known, read);
        if !is_download(read) {
            match found {
                None => self.recent.note(&known.entry, Lookup::Miss),
                Some(_) if known.is_cold() => self.recent.note(&known.entry, Lookup::Hit),
                Some(_) => {}
            }
        }
        found
    }

    fn read_from_memory(
        &self,
        known: &Known,
        read: &ShardRead,
    ) -> Option<(ShardCells, Option<ShardRead>)> {
        if known.entry.chunk != read.chunk || self.closed.load(Ordering::Relaxed) {
            return None;
        }
        let reader = self.reader(&known.entry, Source::Memory).ok()?;
        if reader.takes_one_piece(read) {
            return Some((reader.whole(read).ok()?, None));
        }
        let table = reader.table(read).ok()?;
        let mut cells = Vec::new();
        let complete = reader.cells(reader.range(read), &mut cells).is_ok();
        let rest = rest_of(&known.entry, read, cells.len());
        (complete || !cells.is_empty()).then(|| (given(cells, table), rest))
    }

    /// Reads cells of a live shard.
    pub(crate) fn read(&self, read: &ShardRead, source: Source) -> Result<ShardCells, ShardError> {
        self.reading.fetch_add(1, Ordering::Relaxed);
        let outcome = self.follow(read, source);
        self.reading.fetch_sub(1, Ordering::Relaxed);
        outcome
    }

    fn follow(&self, read: &ShardRead, source: Source) -> Result<ShardCells, ShardError> {
        // `read_now` has not tried this read. Announcing cells that are cached would cost a tenth of their copy.
        if source == Source::Cache
            && let Some(known) = self.recent.get(read.incarnation, read.shard)
            && needs_thread(&known, read)
            && let Some((cells, None)) = self.look_up(&known, read)
        {
            return Ok(cells);
        }
        let mut problem = String::new();
        for _ in 0..TRIES {
            let entry = self
                .locate(read.incarnation, read.shard)?
                .ok_or(ShardError::Missing)?;
            if entry.chunk != read.chunk {
                return Err(ShardError::Corrupt(
                    "the record belongs to another chunk".to_owned(),
                ));
            }
            if source == Source::Cache
                && let Some(cells) = self.read_direct(&entry, read)
            {
                return Ok(cells);
            }
            match self.read_or_reread(&entry, read, source) {
                Ok(cells) if source == Source::Disk => return Ok(cells),
                Ok(cells) => {
                    self.remember(&entry, read)?;
                    return Ok(cells);
                }
                Err(Unreadable::Damaged(found)) => problem = found,
                Err(Unreadable::Inaccessible(why)) => {
                    return Err(ShardError::Unavailable(why.to_string()));
                }
            }
            // Compaction, a delete or a repair may have moved the record since it was located.
            if self.is_live(&entry)? {
                self.report(&entry, problem.clone())?;
                return Err(ShardError::Corrupt(problem));
            }
        }
        // Nothing was found out about the record itself, so the caller must not count it as damaged.
        let why = format!("the record has moved during each of {TRIES} reads: {problem}");
        Err(ShardError::Unavailable(why))
    }

    /// Lets the next reads of a record find it without the index.
    fn remember(&self, entry: &Entry, read: &ShardRead) -> Result<(), ShardError> {
        let known = self.recent.get(read.incarnation, read.shard);
        if known.is_some_and(|known| known.entry == *entry) {
            return Ok(());
        }
        self.recent.add(entry);
        if !self.is_live(entry)? {
            self.recent.remove(entry);
        }
        Ok(())
    }

    /// Whether the read belongs to the first long download of its cells, on a file system with direct I/O.
    fn is_direct(&self, known: &Known, read: &ShardRead) -> bool {
        windows::plan(&known.entry, read).is_some()
            && windows::cells_left(&known.entry, read) <= known.direct_cells
            && self.disk.capabilities().direct
    }

    /// Loads the next window of a download. `None` leaves the read to the page cache. That includes all errors, because
    /// they may concern only cells that were not requested.
    fn read_direct(&self, entry: &Entry, read: &ShardRead) -> Option<ShardCells> {
        let window = windows::plan(entry, read)?;
        self.remember(entry, read).ok()?;
        let known = self.recent.get(read.incarnation, read.shard)?;
        self.recent.spend_direct(entry, window.end - window.start);
        if self.is_direct(&known, read)
            && let Ok(reader) = self.reader(entry, Source::Cache)
            && let Some(cells) = reader.load_window(window, read, &self.windows)
        {
            return Some(cells);
        }
        // The kernel now reads ahead, and the next steps must not read the same cells again.
        self.recent.spend_direct(entry, u64::MAX);
        None
    }

    /// Reads cells. If those from the page cache fail their check, a page in memory may be damaged
    /// while the disk is intact, so the disk decides.
    fn read_or_reread(
        &self,
        entry: &Entry,
        read: &ShardRead,
        source: Source,
    ) -> Result<ShardCells, Unreadable> {
        match self.read_entry(entry, read, source) {
            Err(Unreadable::Damaged(_)) if source != Source::Disk => {
                self.read_entry(entry, read, Source::Disk)
            }
            outcome => outcome,
        }
    }

    /// Reads cells of a record, live or not. Returns the reason if the record is not as `entry`
    /// says.
    pub(crate) fn read_entry(
        &self,
        entry: &Entry,
        read: &ShardRead,
        source: Source,
    ) -> Result<ShardCells, Unreadable> {
        self.reader(entry, source)?.read(read)
    }

    fn reader<'a>(&self, entry: &'a Entry, source: Source) -> Result<Reader<'a>, Unreadable> {
        let segment = entry.place.segment;
        let salt = self.salt(segment).ok_or("the segment does not exist")?;
        let file = match source {
            // Opening a file can wait for the disk.
            Source::Memory => self.files.opened(segment).ok_or("the segment is closed")?,
            Source::Cache | Source::Disk => {
                (self.files.get(segment)).map_err(|error| Unreadable::new("segment", &error))?
            }
        };
        Ok(Reader {
            file,
            source,
            salt,
            entry,
        })
    }
}

/// Whether only a reader thread may look for the cells in the page cache. A lookup that misses makes the kernel read the
/// disk, so lookups of cold records would bypass the bound, the order and the deadline of the disk's queue.
fn needs_thread(known: &Known, read: &ShardRead) -> bool {
    is_long(&known.entry, read) || (known.is_cold() && !is_download(read))
}

/// Whether the read is a step of a download, whose cells an earlier step has usually loaded.
fn is_download(read: &ShardRead) -> bool {
    read.hint != ReadHint::default()
}

/// Whether the read would keep its caller's thread for too long.
fn is_long(entry: &Entry, read: &ShardRead) -> bool {
    let cells = u64::from(read.cells).min(entry.shape.cells());
    cells * u64::from(entry.shape.coding.cell()) > READ_NOW_LEN
}

/// Returns the read of the cells after the first `found`, if the shard has any of them.
fn rest_of(entry: &Entry, read: &ShardRead, found: usize) -> Option<ShardRead> {
    let rest = ShardRead {
        first_cell: read.first_cell + found as u64,
        cells: read.cells - u32::try_from(found).ok()?,
        with_table: false,
        ..*read
    };
    (rest.cells > 0 && rest.first_cell < entry.shape.cells()).then_some(rest)
}

/// Only cells with a correct checksum are returned.
fn passes_check(stored: &StoredCell) -> bool {
    stored.fits || planted(Bug::CellsUnchecked)
}

fn given(cells: Vec<(Bytes, u32)>, cell_table: Option<Arc<[u32]>>) -> ShardCells {
    let (cells, checksums) = cells.into_iter().unzip();
    ShardCells {
        cells,
        checksums: Some(checksums),
        cell_table,
    }
}

/// A record that is being read.
pub(super) struct Reader<'a> {
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) source: Source,
    pub(super) salt: Salt,
    pub(super) entry: &'a Entry,
}

impl Reader<'_> {
    /// Reads and checks the requested cells.
    pub(super) fn read(&self, read: &ShardRead) -> Result<ShardCells, Unreadable> {
        if self.takes_one_piece(read) {
            return self.whole(read);
        }
        if self.source == Source::Cache {
            self.read_ahead(read);
        }
        let table = self.table(read);
        let mut cells = Vec::new();
        self.cells(self.range(read), &mut cells)?;
        Ok(given(cells, table?))
    }

    /// Reads and checks a window in one direct read, and returns the requested cells.
    fn load_window(
        &self,
        window: Range<u64>,
        read: &ShardRead,
        windows: &Windows,
    ) -> Option<ShardCells> {
        let Range { start, end } = self.bytes_of(window.clone());
        let span = Bytes::from_owner(WindowBuffer {
            _memory: windows.reserve(end - start)?,
            bytes: span::read(self.file.as_ref(), start, end - start, Source::Disk).ok()?,
        });
        let (shape, from) = (&self.entry.shape, start - self.entry.place.offset());
        if from == 0 {
            self.check_header(&span).ok()?;
        }
        let at = usize::try_from(shape.trailer_offset() - from).ok()?;
        let table = match span.get(at..at + shape.trailer_len()) {
            Some(trailer) if read.with_table => {
                let trailer = verify::check_trailer(trailer, self.salt, self.entry);
                Some(trailer.ok()?.table)
            }
            _ => self.table(read).ok()?,
        };
        let cells = window.map(|number| self.cell(&span, from, number).ok());
        let cells: Vec<_> = cells.collect::<Option<_>>()?;
        let wanted: Vec<_> = cells.iter().take(read.cells as usize).cloned().collect();
        if wanted.len() < cells.len() {
            windows.keep(self.entry, read, cells);
        }
        Some(given(wanted, table))
    }

    /// Has the kernel load the requested and the announced cells, unless one read gets them all. The windows are fixed
    /// parts of the shard: a window that moved with each step would be filled in requests as short as the steps.
    fn read_ahead(&self, read: &ShardRead) {
        let shape = &self.entry.shape;
        let wanted = self.range(read);
        let window = (READ_AHEAD_LEN / u64::from(shape.coding.cell())).max(1);
        let announced = (wanted.end + u64::from(read.hint.ahead)).min(shape.cells());
        let bytes = self.bytes_of(wanted.start..announced.min(wanted.end.next_multiple_of(window)));
        if bytes.end.saturating_sub(bytes.start) > READ_CACHED_LEN {
            self.file.read_ahead(bytes);
        }
    }

    /// The place of cells in the segment. The first cell includes the header, and the last cell the rest of the record.
    fn bytes_of(&self, cells: Range<u64>) -> Range<u64> {
        let shape = &self.entry.shape;
        let offset = |cell: u64| match cell {
            0 => 0,
            _ if cell >= shape.cells() => shape.padded_len() as u64,
            _ => shape.cell_offset(cell),
        };
        let at = self.entry.place.offset();
        at + offset(cells.start)..at + offset(cells.end)
    }

    /// Whether the record is read completely, in one piece.
    fn takes_one_piece(&self, read: &ShardRead) -> bool {
        let shape = &self.entry.shape;
        let wants_all = read.with_table && self.range(read) == (0..shape.cells());
        self.entry.place.units <= SMALL_UNITS || (wants_all && shape.len() <= READ_CACHED_LEN)
    }

    /// The requested cells that exist.
    fn range(&self, read: &ShardRead) -> Range<u64> {
        let cells = self.entry.shape.cells();
        let end = read.first_cell.saturating_add(u64::from(read.cells));
        read.first_cell.min(cells)..end.min(cells)
    }

    /// Reads the cell table, if it is requested.
    fn table(&self, read: &ShardRead) -> Result<Option<Arc<[u32]>>, Unreadable> {
        if !read.with_table {
            return Ok(None);
        }
        let (file, salt, entry) = (self.file.as_ref(), self.salt, self.entry);
        let trailer = match self.source {
            Source::Disk => verify::read_ends(file, salt, entry, self.source),
            Source::Cache | Source::Memory => verify::read_trailer(file, salt, entry, self.source),
        };
        Ok(Some(trailer?.table))
    }

    fn span(&self, from: u64, len: u64) -> std::io::Result<Bytes> {
        let at = self.entry.place.offset() + from;
        span::read(self.file.as_ref(), at, len, self.source)
    }

    /// Reads the whole record at once and checks all of it.
    fn whole(&self, read: &ShardRead) -> Result<ShardCells, Unreadable> {
        let shape = &self.entry.shape;
        let record = self
            .span(0, shape.len())
            .map_err(|error| Unreadable::new("record", &error))?;
        self.check_header(&record)?;
        let header: &[u8; HEADER_LEN] = record.first_chunk().ok_or("the header is incomplete")?;
        let trailer = usize::try_from(shape.trailer_offset())
            .ok()
            .and_then(|at| record.get(at..))
            .and_then(|bytes| decode_trailer(bytes, shape, self.salt, header))
            .ok_or("the trailer is invalid")?;
        if trailer.chunk != self.entry.chunk {
            return Err("the trailer belongs to another record".into());
        }
        let cells = self
            .range(read)
            .map(|number| self.cell(&record, 0, number))
            .collect::<Result<_, _>>()?;
        let table = read.with_table.then(|| Arc::clone(&trailer.table));
        Ok(given(cells, table))
    }

    /// Reads only the cells, in as few reads as their length allows. Those before the first one that
    /// cannot be read are in `cells` even then.
    fn cells(
        &self,
        Range { mut start, end }: Range<u64>,
        cells: &mut Vec<(Bytes, u32)>,
    ) -> Result<(), Unreadable> {
        let shape = &self.entry.shape;
        let stride = u64::from(shape.coding.cell()) + cell::CHECK_LEN as u64;
        let most = match self.source {
            Source::Disk => READ_LEN,
            Source::Cache | Source::Memory => READ_CACHED_LEN,
        };
        while start < end {
            let last = (start + (most / stride).max(1)).min(end);
            // The first cell is read together with the header.
            let from = if start == 0 {
                0
            } else {
                shape.cell_offset(start)
            };
            let to =
                shape.cell_offset(last - 1) + shape.cell_len(last - 1) + cell::CHECK_LEN as u64;
            let span = self
                .span(from, to - from)
                .map_err(|error| Unreadable::new(&format!("cells from {start}"), &error))?;
            if from == 0 {
                self.check_header(&span)?;
            }
            for number in start..last {
                cells.push(self.cell(&span, from, number)?);
            }
            start = last;
        }
        Ok(())
    }

    /// Returns a cell and its checksum.
    fn cell(&self, span: &Bytes, from: u64, number: u64) -> Result<(Bytes, u32), Unreadable> {
        let stored = stored_cell(span, from, &self.entry.shape, self.salt, number)
            .ok_or_else(|| format!("cell {number} is incomplete"))?;
        if !passes_check(&stored) {
            return Err(format!("cell {number} has a wrong checksum").into());
        }
        Ok((stored.bytes, stored.made))
    }

    fn check_header(&self, bytes: &[u8]) -> Result<(), Unreadable> {
        let found = decode_header(bytes, self.salt, self.entry.place.unit);
        if found.as_ref() == Some(&self.entry.shape) {
            Ok(())
        } else {
            Err("the header is invalid".into())
        }
    }
}
