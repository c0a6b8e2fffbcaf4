//! Finds a sequence of bytes and single characters in a text.
//!
//! One bit for each part of the sequence says whether the text that was just read ends with the
//! parts up to this one. A step shifts all bits at once, so the time does not depend on how often
//! the sequence almost matches.

/// A part of the sequence.
#[derive(Clone, Copy, Debug)]
pub(super) enum Part {
    Byte(u8),
    /// Any character, of one or several bytes.
    One,
}

/// Returns the text after the first place where the parts fit. Up to 64 parts need no allocation.
pub(super) fn after<P>(parts: P, text: &[u8]) -> Option<&[u8]>
where
    P: Iterator<Item = Part> + Clone,
{
    let length = parts.clone().count();
    if length == 0 || length > text.len() {
        return (length == 0).then_some(text);
    }
    let words = length.div_ceil(64);
    match words {
        1 => scan(parts, length, &mut [0; 256], &mut [0], &mut [0], text),
        _ => {
            let bits = || vec![0; words];
            scan(
                parts,
                length,
                &mut vec![0; 256 * words],
                &mut bits(),
                &mut bits(),
                text,
            )
        }
    }
}

/// `bytes` has the bits of the parts that are equal to each byte, and `ones` those of [`Part::One`].
fn scan<'t>(
    parts: impl Iterator<Item = Part>,
    length: usize,
    bytes: &mut [u64],
    ones: &mut [u64],
    ends: &mut [u64],
    text: &'t [u8],
) -> Option<&'t [u8]> {
    let words = ones.len();
    for (index, part) in parts.enumerate() {
        let word = match part {
            Part::Byte(byte) => bytes.get_mut(usize::from(byte) * words + index / 64),
            Part::One => ones.get_mut(index / 64),
        };
        if let Some(word) = word {
            *word |= 1 << (index % 64);
        }
    }
    let last = 1 << ((length - 1) % 64);
    for (index, byte) in text.iter().enumerate() {
        let first = usize::from(*byte) * words;
        let equal = bytes.get(first..first + words)?;
        // The later bytes of a character belong to the same `?`.
        let is_continuation = super::is_continuation(*byte);
        let mut carry = 1;
        for ((end, equal), one) in ends.iter_mut().zip(equal).zip(ones.iter()) {
            let shifted = (*end << 1) | carry;
            carry = *end >> 63;
            *end = if is_continuation {
                (shifted & equal) | (*end & one)
            } else {
                shifted & (equal | one)
            };
        }
        if ends.last()? & last != 0 {
            let rest = text.get(index + 1..)?;
            let more = rest
                .iter()
                .take_while(|byte| super::is_continuation(**byte));
            return rest.get(more.count()..);
        }
    }
    None
}
