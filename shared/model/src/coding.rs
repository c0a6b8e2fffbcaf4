//! How a chunk is split into stripes of cells, and how the cells form shards.
//!
//! ```text
//!            shard 0   shard 1   ..  shard k-1 | shard k .. k+m-1
//!  stripe 0  cell      cell          cell      | parity cells        k * cell data bytes
//!  stripe 1  cell      cell          cell      | parity cells
//!  last      short     short         short     | short               ceil(rest / k), to 64 B
//! ```

use crate::limits;

/// An erasure coding: k data shards, m parity shards, the length of a cell, and the version of the
/// layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Coding {
    data: u8,
    parity: u8,
    cell: u32,
    layout: u8,
}

/// This version cannot read or write a coding with these parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CodingError(pub &'static str);

impl std::fmt::Display for CodingError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "coding refused: {}", self.0)
    }
}

impl std::error::Error for CodingError {}

impl std::fmt::Display for Coding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}+{}", self.data, self.parity)
    }
}

impl Coding {
    /// The only layout that this version supports.
    pub const LAYOUT: u8 = 1;
    /// The short cells of a last stripe are padded to a multiple of this many bytes.
    pub const CELL_ALIGN: u64 = 64;

    /// A coding with k data shards, m parity shards and the default cell length.
    ///
    /// # Errors
    /// If k is 0, or if k + m exceeds [`limits::SHARDS_MAX`].
    pub fn new(data: u8, parity: u8) -> Result<Self, CodingError> {
        Self::from_parts(data, parity, limits::CELL_LEN, Self::LAYOUT)
    }

    /// A coding with all four parameters, as they are stored or received.
    ///
    /// # Errors
    /// If this version does not support them.
    pub fn from_parts(data: u8, parity: u8, cell: u32, layout: u8) -> Result<Self, CodingError> {
        if data == 0 {
            return Err(CodingError("no data shards"));
        }
        if u32::from(data) + u32::from(parity) > limits::SHARDS_MAX {
            return Err(CodingError("too many shards"));
        }
        if cell == 0 || !u64::from(cell).is_multiple_of(4096) || cell > limits::CELL_LEN_MAX {
            return Err(CodingError(
                "cell length is not a multiple of 4 KiB within bounds",
            ));
        }
        if layout != Self::LAYOUT {
            return Err(CodingError("unknown layout"));
        }
        Ok(Self {
            data,
            parity,
            cell,
            layout,
        })
    }

    /// Parses a coding such as `4+2`.
    ///
    /// # Errors
    /// If the text is no coding, and as [`Coding::new`].
    pub fn parse(text: &str) -> Result<Self, CodingError> {
        let number = |digits: &str| {
            let number = digits.parse();
            number.map_err(|_| CodingError("k and m are small numbers"))
        };
        let (data, parity) = text
            .split_once('+')
            .ok_or(CodingError("a coding is written k+m, as in 4+2"))?;
        Self::new(number(data)?, number(parity)?)
    }

    /// The coding for small chunks: m + 1 copies, which is the same as k = 1.
    #[must_use]
    pub fn copies(self) -> Self {
        Self { data: 1, ..self }
    }

    /// The coding of a chunk of `length` bytes: a small one consists of copies.
    #[must_use]
    pub fn for_length(self, length: u64) -> Self {
        if length < limits::SMALL_CHUNK_LEN {
            self.copies()
        } else {
            self
        }
    }

    /// The number of data shards (k).
    #[must_use]
    pub fn data(self) -> usize {
        usize::from(self.data)
    }

    /// The number of parity shards (m).
    #[must_use]
    pub fn parity(self) -> usize {
        usize::from(self.parity)
    }

    /// The number of all shards (k + m).
    #[must_use]
    pub fn shards(self) -> usize {
        self.data() + self.parity()
    }

    /// The length of a full cell in bytes.
    #[must_use]
    pub fn cell(self) -> u32 {
        self.cell
    }

    /// The version of the layout.
    #[must_use]
    pub fn layout(self) -> u8 {
        self.layout
    }

    /// The parameters as they are stored: (k, m, cell, layout).
    #[must_use]
    pub fn parts(self) -> (u8, u8, u32, u8) {
        (self.data, self.parity, self.cell, self.layout)
    }

    /// The number of data bytes in a full stripe.
    #[must_use]
    pub fn stripe_len(self) -> u64 {
        u64::from(self.data) * u64::from(self.cell)
    }

    /// The number of stripes of a chunk with `len` bytes, including a short last one.
    #[must_use]
    pub fn stripes(self, len: u64) -> u64 {
        len.div_ceil(self.stripe_len())
    }

    /// The length of each cell in a stripe of a chunk with `len` bytes. It is 0 after the last
    /// stripe.
    #[must_use]
    pub fn cell_len(self, len: u64, stripe: u64) -> u64 {
        let Some(start) = stripe.checked_mul(self.stripe_len()) else {
            return 0;
        };
        let rest = len.saturating_sub(start);
        if rest >= self.stripe_len() {
            return u64::from(self.cell);
        }
        rest.div_ceil(u64::from(self.data))
            .next_multiple_of(Self::CELL_ALIGN)
    }

    /// The length of one shard of a chunk with `len` bytes, which is the sum of its cells.
    #[must_use]
    pub fn shard_len(self, len: u64) -> u64 {
        let full = len / self.stripe_len();
        full * u64::from(self.cell) + self.cell_len(len, full)
    }

    /// The acknowledgement rule: the number of shards that must be durable in separate failure
    /// domains before a write is acknowledged. It is k + max(1, ceil(m / 2)), or all shards if m is
    /// 0.
    #[must_use]
    pub fn ack_shards(self) -> usize {
        if self.parity == 0 {
            self.shards()
        } else {
            self.data() + self.parity().div_ceil(2).max(1)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn shard_len_is_the_sum_of_its_cells(k in 1_u8..=16, m in 0_u8..=4, len in 0_u64..40_000_000) {
            let coding = Coding::new(k, m).unwrap();
            let cells: u64 = (0..coding.stripes(len)).map(|s| coding.cell_len(len, s)).sum();
            prop_assert_eq!(coding.shard_len(len), cells);
            prop_assert!(coding.shard_len(len) * u64::from(k) >= len);
            prop_assert_eq!(coding.cell_len(len, coding.stripes(len)), 0);
            prop_assert!(coding.cell_len(len, 0) <= u64::from(coding.cell()));
        }
    }

    #[test]
    fn the_ack_rule_of_the_design() {
        let ack = |k, m| Coding::new(k, m).unwrap().ack_shards();
        assert_eq!(
            [
                ack(1, 0),
                ack(1, 1),
                ack(2, 1),
                ack(2, 2),
                ack(4, 2),
                ack(8, 4)
            ],
            [1, 2, 3, 3, 5, 10]
        );
    }

    #[test]
    fn a_text_names_both_numbers() {
        let coding = Coding::parse("4+2").unwrap();
        assert_eq!(coding, Coding::new(4, 2).unwrap());
        assert_eq!(coding.to_string(), "4+2");
        for text in ["", "4", "4+", "+2", "4+2+1", "4 + 2", "0+1", "400+2"] {
            assert!(Coding::parse(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn invalid_codings_are_refused() {
        assert!(Coding::new(0, 1).is_err());
        assert!(Coding::new(200, 100).is_err());
        assert!(Coding::from_parts(4, 2, 100, 1).is_err());
        assert!(Coding::from_parts(4, 2, 65_536, 2).is_err());
    }
}
