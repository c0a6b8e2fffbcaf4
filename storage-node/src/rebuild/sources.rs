//! The disks from which a rebuild reads, their order and their state.

use std::ops::Range;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_erasure::{CellTable, StripeDecoder};
use cairn_model::DiskId;
use cairn_rpc::{ReadHint, Rebuild, ShardCells, ShardError, ShardRead, ShardService};
use cairn_world::{Clock, lock};
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use super::Rebuilder;
use super::attempt::Attempt;
use super::read_times::ReadTimes;
use crate::tuning::SOURCE_TIMEOUT;

/// What earlier reads have shown about a source.
#[derive(Clone, Debug, PartialEq, Eq)]
enum SourceState {
    Fine,
    /// The source returned wrong cells or has lost some. It is read last, because its other cells
    /// may be correct.
    Doubtful,
    /// The source certainly does not have the shard.
    Lost,
    /// The source cannot be read now but may have the shard.
    Away,
}

/// A shard on a disk from which the rebuild can read.
#[derive(Debug)]
struct Source {
    shard: u8,
    disk: DiskId,
    service: Option<Arc<dyn ShardService>>,
    state: SourceState,
    /// Whether the disk was known to answer when the rebuild began.
    is_reachable: bool,
}

/// The number of a source and the result of reading from it.
type Answer = (usize, Result<ShardCells, ShardError>);

/// All sources of a rebuild order.
#[derive(Debug)]
pub(super) struct Sources {
    order: Rebuild,
    clock: Arc<dyn Clock>,
    read_times: Arc<Mutex<ReadTimes>>,
    known: Vec<Source>,
    decoder: Option<StripeDecoder>,
    /// The epoch of a source that knows a newer row of the partition than the order.
    stale: Option<u64>,
}

impl Sources {
    /// Collects the sources of `order`. If the target disk has a damaged record, it is the last
    /// source. Disks of this node are read directly.
    pub(super) fn new(order: Rebuild, is_replaced: bool, rebuilder: &Rebuilder) -> Self {
        let Rebuilder { node, routes, .. } = rebuilder;
        let source = |(shard, disk): &(u8, DiskId)| {
            let is_own = (*shard, *disk) == (order.shard, order.disk);
            let service = if node.has(*disk) {
                Some(Arc::clone(node) as Arc<dyn ShardService>)
            } else {
                routes.shards(*disk)
            };
            Source {
                shard: *shard,
                disk: *disk,
                state: match (&service, is_own) {
                    (_, true) if is_replaced => SourceState::Doubtful,
                    (_, true) => SourceState::Lost,
                    (None, _) => SourceState::Away,
                    (Some(_), _) => SourceState::Fine,
                },
                service,
                is_reachable: node.has(*disk) || routes.is_reachable(*disk),
            }
        };
        let known = order.sources.iter().map(source).collect();
        Self {
            order,
            clock: Arc::clone(&rebuilder.clock),
            read_times: Arc::clone(&rebuilder.read_times),
            known,
            decoder: None,
            stale: None,
        }
    }

    pub(super) fn order(&self) -> &Rebuild {
        &self.order
    }

    /// The chunk's cell table, once a source has returned it.
    pub(super) fn table(&self) -> Option<&CellTable> {
        self.decoder.as_ref().map(StripeDecoder::table)
    }

    /// Reconstructs the wanted shard's cells of `stripes` from verified cells.
    ///
    /// # Errors
    /// `Missing` if too few sources have good cells. `StaleEpoch` or `Unavailable` if sources that
    /// cannot be read now might have them.
    pub(super) async fn cells(&mut self, stripes: Range<u64>) -> Result<Vec<Bytes>, ShardError> {
        let short = match self.attempt(stripes.clone()).await {
            Ok(cells) => return Ok(cells),
            Err(short) => short,
        };
        if stripes.end - stripes.start <= 1 {
            return Err(short);
        }
        // A source that lost one cell fails the whole read. Read stripe by stripe, its other cells
        // are still useful.
        let mut cells = Vec::new();
        for stripe in stripes {
            cells.extend(self.attempt(stripe..stripe + 1).await?);
        }
        Ok(cells)
    }

    async fn attempt(&mut self, stripes: Range<u64>) -> Result<Vec<Bytes>, ShardError> {
        let mut ranked = self.ranked();
        if let Some(slowest) = self.slowest(&ranked) {
            ranked.swap(slowest, self.order.coding.data());
        }
        let mut attempt = Attempt::new(&self.order, stripes.clone(), ranked);
        let mut reads: FuturesUnordered<BoxFuture<'static, Answer>> = FuturesUnordered::new();
        loop {
            while let Some(number) = attempt.next() {
                match self.read(number, &stripes) {
                    Some(read) => reads.push(read),
                    None => attempt.failed(number),
                }
            }
            let Some((number, outcome)) = reads.next().await else {
                return Err(self.short(&attempt));
            };
            match outcome.and_then(|cells| self.accept(cells, &stripes)) {
                Ok(cells) => attempt.given(number, cells),
                Err(error) => {
                    self.note(number, &error);
                    attempt.failed(number);
                }
            }
            if let Some(decoder) = &self.decoder {
                for number in attempt.decode(decoder) {
                    self.note(
                        number,
                        &ShardError::Corrupt("the source returned wrong cells".to_owned()),
                    );
                }
            }
            if let Some(cells) = attempt.take() {
                return Ok(cells);
            }
        }
    }

    /// The usable sources as (source, shard). The good ones come first, in the order in which the
    /// rebuild order lists them, then the doubtful ones. If a data shard is wanted, sources of that
    /// shard are preferred, because its cells only have to be copied. Parity is always computed
    /// from data.
    fn ranked(&self) -> Vec<(usize, u8)> {
        let whole = usize::from(self.order.shard) < self.order.coding.data();
        let mut ranked: Vec<_> = self
            .known
            .iter()
            .enumerate()
            .filter(|(_, source)| matches!(source.state, SourceState::Fine | SourceState::Doubtful))
            .map(|(number, source)| {
                let is_same = whole && source.shard == self.order.shard;
                let rank = (source.state == SourceState::Doubtful, !is_same, number);
                (rank, (number, source.shard))
            })
            .collect();
        ranked.sort_unstable();
        ranked.into_iter().map(|(_, source)| source).collect()
    }

    /// The position of a slow source among those that would be read, if the next one in `ranked` can take its place.
    /// A source of the wanted shard keeps its place, because one read from it may be enough.
    fn slowest(&self, ranked: &[(usize, u8)]) -> Option<usize> {
        let candidates = ranked.get(..=self.order.coding.data())?.iter();
        let disks = candidates.map(|(number, shard)| {
            let source = self.known.get(*number)?;
            let is_good = source.state == SourceState::Fine && source.is_reachable;
            (is_good && *shard != self.order.shard).then_some(source.disk)
        });
        let disks: Vec<DiskId> = disks.collect::<Option<_>>()?;
        let (spare, chosen) = disks.split_last()?;
        lock(&self.read_times).slowest(chosen, *spare, self.clock.monotonic())
    }

    fn read(&self, number: usize, stripes: &Range<u64>) -> Option<BoxFuture<'static, Answer>> {
        let source = self.known.get(number)?;
        let service = Arc::clone(source.service.as_ref()?);
        let read = ShardRead {
            disk: source.disk,
            epoch: self.order.epoch,
            chunk: self.order.chunk,
            incarnation: self.order.incarnation,
            shard: source.shard,
            first_cell: stripes.start,
            cells: u32::try_from(stripes.end - stripes.start).unwrap_or(u32::MAX),
            with_table: self.decoder.is_none(),
            hint: ReadHint::default(),
        };
        let timeout = self.clock.sleep(SOURCE_TIMEOUT);
        let clock = Arc::clone(&self.clock);
        let read_times = Arc::clone(&self.read_times);
        Some(Box::pin(async move {
            let began = clock.monotonic();
            let outcome = tokio::select! {
                biased;
                outcome = service.read_for_repair(read) => outcome,
                () = timeout => Err(ShardError::Unavailable("the source did not respond in time".to_owned())),
            };
            let now = clock.monotonic();
            lock(&read_times).note(read.disk, now.saturating_sub(began), now);
            (number, outcome)
        }))
    }

    /// Checks that all cells arrived and that the cell table, if there is one, belongs to the
    /// chunk.
    fn accept(&mut self, read: ShardCells, stripes: &Range<u64>) -> Result<Vec<Bytes>, ShardError> {
        let corrupt = |what: &str| ShardError::Corrupt(what.to_owned());
        if u64::try_from(read.cells.len()) != Ok(stripes.end - stripes.start) {
            return Err(corrupt(
                "the source returned another number of cells than requested",
            ));
        }
        let Rebuild {
            coding, chunk_len, ..
        } = self.order;
        match (read.cell_table, &self.decoder) {
            (Some(entries), _) => {
                let digest = &self.order.table_digest;
                let table = CellTable::checked(coding, chunk_len, entries, digest)
                    .map_err(|wrong| corrupt(&wrong.to_string()))?;
                if self.decoder.is_none() {
                    let decoder = StripeDecoder::new(coding, chunk_len, table);
                    self.decoder = Some(
                        decoder.map_err(|_| corrupt("the cell table does not fit the coding"))?,
                    );
                }
            }
            (None, None) => return Err(corrupt("the source returned no cell table")),
            (None, Some(_)) => {}
        }
        Ok(read.cells)
    }

    /// Updates the state of a source after an error.
    fn note(&mut self, number: usize, error: &ShardError) {
        let Some(source) = self.known.get_mut(number) else {
            return;
        };
        source.state = match error {
            ShardError::Corrupt(_) => SourceState::Doubtful,
            ShardError::Missing => SourceState::Lost,
            _ => SourceState::Away,
        };
        if let ShardError::StaleEpoch { current } = error {
            self.stale = self.stale.max(Some(*current));
        }
        let Rebuild {
            incarnation, shard, ..
        } = self.order;
        tracing::debug!(%incarnation, wanted = shard, shard = source.shard, disk = %source.disk,
            %error, "a source of a rebuild could not be read");
    }

    /// The error of a failed attempt. `Missing` proves that data is lost, so it is returned only if
    /// the sources that cannot be read now would not have been sufficient.
    fn short(&self, attempt: &Attempt) -> ShardError {
        if let Some(current) = self.stale {
            return ShardError::StaleEpoch { current };
        }
        let away = self
            .known
            .iter()
            .filter(|source| source.state == SourceState::Away);
        let away: Vec<u8> = away.map(|source| source.shard).collect();
        if attempt.would_suffice_with(&away) {
            return ShardError::Unavailable("too many sources are unavailable".to_owned());
        }
        ShardError::Missing
    }
}
