//! Reed-Solomon coding of slices of equal length. It computes m parity shards from k data shards,
//! and any shard from k others.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use cairn_model::{Coding, limits};

use crate::gf256::{Kernel, LinearMap};
use crate::matrix::{Rows, coding_rows, invert, product};
use crate::shard_set::ShardSet;

/// Decode matrices that a codec keeps. All losses of one or two shards of 8+4 fit.
const DECODE_MATRICES_MAX: usize = 128;

const SHARDS: usize = limits::SHARDS_MAX as usize;

const BAD_SHAPE: CodecError =
    CodecError::Refused("a code needs data shards and has a limited number of shards");

/// The reasons for an error, by what the caller can do about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// There are too few shards. The caller can fetch more.
    #[error("{need} shards are needed, but only {have} are present")]
    NotEnough {
        /// Number of distinct shards given.
        have: usize,
        /// Number of shards needed (k).
        need: usize,
    },
    /// The arguments contradict each other, which is a bug of the caller.
    #[error("invalid call of the codec: {0}")]
    Refused(&'static str),
}

/// A code of k data and m parity shards on one kernel. Cloning is cheap, and clones share the
/// decode matrices.
#[derive(Clone, Debug)]
pub struct Codec(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    data: usize,
    parity: usize,
    kernel: Kernel,
    rows: Rows,
    encode: LinearMap,
    decode: Mutex<DecodeCache>,
}

/// The maps by (shards read, shards wanted). The oldest is dropped first.
#[derive(Debug, Default)]
struct DecodeCache {
    maps: BTreeMap<(ShardSet, ShardSet), Arc<LinearMap>>,
    order: VecDeque<(ShardSet, ShardSet)>,
}

impl Codec {
    /// The code of k data and m parity shards on the fastest kernel of this machine. The codec is
    /// made once per process and shape. Later calls return a clone.
    ///
    /// # Errors
    /// `Refused` if k is 0 or k + m is above [`limits::SHARDS_MAX`].
    pub fn new(data: usize, parity: usize) -> Result<Self, CodecError> {
        static CODECS: [[OnceLock<Codec>; SHARDS + 1]; SHARDS + 1] =
            [const { [const { OnceLock::new() }; SHARDS + 1] }; SHARDS + 1];
        let place = CODECS
            .get(data)
            .and_then(|row| row.get(parity))
            .ok_or(BAD_SHAPE)?;
        if let Some(codec) = place.get() {
            return Ok(codec.clone());
        }
        let codec = Self::with_kernel(data, parity, Kernel::best())?;
        Ok(place.get_or_init(|| codec).clone())
    }

    /// The code of a coding, like [`Codec::new`].
    ///
    /// # Errors
    /// None for a valid `Coding`.
    pub fn of(coding: Coding) -> Result<Self, CodecError> {
        Self::new(coding.data(), coding.parity())
    }

    /// The code on a given kernel, with decode matrices of its own.
    ///
    /// # Errors
    /// As [`Codec::new`].
    pub fn with_kernel(data: usize, parity: usize, kernel: Kernel) -> Result<Self, CodecError> {
        if data == 0 || data + parity > SHARDS {
            return Err(BAD_SHAPE);
        }
        let rows = coding_rows(data, parity).ok_or(BAD_SHAPE)?;
        let encode = LinearMap::new(data, rows.get(data..).unwrap_or_default());
        Ok(Self(Arc::new(Inner {
            data,
            parity,
            kernel,
            rows,
            encode,
            decode: Mutex::default(),
        })))
    }

    /// Number of data shards (k).
    #[must_use]
    pub fn data(&self) -> usize {
        self.0.data
    }

    /// Number of parity shards (m).
    #[must_use]
    pub fn parity(&self) -> usize {
        self.0.parity
    }

    /// The kernel that the codec uses.
    #[must_use]
    pub fn kernel(&self) -> Kernel {
        self.0.kernel
    }

    /// Overwrites the m parity shards with the parity of the k data shards.
    ///
    /// # Errors
    /// `Refused` if the numbers are not k and m, or if the lengths differ.
    pub fn encode(&self, data: &[&[u8]], parity: &mut [&mut [u8]]) -> Result<(), CodecError> {
        if data.len() != self.0.data || parity.len() != self.0.parity {
            return Err(CodecError::Refused("the numbers of shards are not k and m"));
        }
        let first = data.first().copied().unwrap_or_default();
        let same = |len: usize| len == first.len();
        if !data.iter().all(|shard| same(shard.len()))
            || !parity.iter().all(|shard| same(shard.len()))
        {
            return Err(CodecError::Refused("the shards differ in length"));
        }
        if self.0.data == 1 {
            parity
                .iter_mut()
                .for_each(|copy| copy.copy_from_slice(first));
        } else {
            self.0.encode.apply(self.0.kernel, data, parity);
        }
        Ok(())
    }

    /// Overwrites each wanted shard, data or parity, with what follows from any k present shards.
    /// If more than k are present, the lowest are read. The wanted shards must be in ascending
    /// order.
    ///
    /// Swapped or damaged shards give wrong bytes and no error.
    /// [`StripeDecoder`](crate::StripeDecoder) checks the result.
    ///
    /// # Errors
    /// `NotEnough` if there are fewer than k shards. `Refused` if an index is outside the code or
    /// given twice, or if lengths differ.
    pub fn reconstruct(
        &self,
        present: &[(u8, &[u8])],
        wanted: &mut [(u8, &mut [u8])],
    ) -> Result<(), CodecError> {
        let chosen = self.choose(present)?;
        let len = chosen.first().map_or(0, |(_, shard)| shard.len());
        let targets = self.targets(wanted, len)?;
        if present.iter().any(|(_, shard)| shard.len() != len) {
            return Err(CodecError::Refused("the shards differ in length"));
        }
        if self.0.data == 1 {
            let first = chosen.first().map_or(&[][..], |(_, shard)| shard);
            wanted
                .iter_mut()
                .for_each(|(_, copy)| copy.copy_from_slice(first));
            return Ok(());
        }
        let read = chosen.iter().map(|(shard, _)| *shard).collect();
        let map = self.decode_map(read, targets)?;
        let inputs: Vec<&[u8]> = chosen.iter().map(|(_, bytes)| *bytes).collect();
        let mut outputs: Vec<&mut [u8]> = wanted.iter_mut().map(|(_, out)| &mut **out).collect();
        map.apply(self.0.kernel, &inputs, &mut outputs);
        Ok(())
    }

    /// The k lowest present shards, in ascending order.
    fn choose<'a>(&self, present: &[(u8, &'a [u8])]) -> Result<Vec<(u8, &'a [u8])>, CodecError> {
        let mut seen = ShardSet::EMPTY;
        for (shard, _) in present {
            if usize::from(*shard) >= self.0.rows.len() || !seen.insert(*shard) {
                return Err(CodecError::Refused(
                    "a shard does not exist or is given twice",
                ));
            }
        }
        let (have, need) = (seen.len(), self.0.data);
        if have < need {
            return Err(CodecError::NotEnough { have, need });
        }
        let mut chosen = present.to_vec();
        chosen.sort_unstable_by_key(|(shard, _)| *shard);
        chosen.truncate(need);
        Ok(chosen)
    }

    fn targets(&self, wanted: &[(u8, &mut [u8])], len: usize) -> Result<ShardSet, CodecError> {
        if !wanted.is_sorted_by_key(|(shard, _)| *shard) {
            return Err(CodecError::Refused(
                "the wanted shards are not in ascending order",
            ));
        }
        let mut targets = ShardSet::EMPTY;
        for (shard, out) in wanted {
            if usize::from(*shard) >= self.0.rows.len() || !targets.insert(*shard) {
                return Err(CodecError::Refused(
                    "a shard does not exist or is given twice",
                ));
            }
            if out.len() != len {
                return Err(CodecError::Refused("the shards differ in length"));
            }
        }
        Ok(targets)
    }

    fn decode_map(&self, read: ShardSet, targets: ShardSet) -> Result<Arc<LinearMap>, CodecError> {
        let key = (read, targets);
        let lock = || self.0.decode.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(map) = lock().maps.get(&key) {
            return Ok(Arc::clone(map));
        }
        let rows_of = |set: ShardSet| -> Rows {
            set.iter()
                .filter_map(|shard| self.0.rows.get(usize::from(shard)).cloned())
                .collect()
        };
        let inverse = invert(rows_of(read)).ok_or(CodecError::Refused("singular matrix"))?;
        let rows = product(&rows_of(targets), &inverse);
        let map = Arc::new(LinearMap::new(self.0.data, &rows));
        lock().keep(key, &map);
        Ok(map)
    }
}

impl DecodeCache {
    fn keep(&mut self, key: (ShardSet, ShardSet), map: &Arc<LinearMap>) {
        if self.maps.insert(key, Arc::clone(map)).is_some() {
            return;
        }
        self.order.push_back(key);
        if self.order.len() > DECODE_MATRICES_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.maps.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests;
