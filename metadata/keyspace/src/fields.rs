//! Reads the fields of an encoded protobuf message in place. A listing looks at thousands of rows
//! and needs only a few fields of each.
//!
//! The encoding is described in <https://protobuf.dev/programming-guides/encoding/>.

/// A field's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Value<'a> {
    /// A varint.
    Number(u64),
    /// A string, bytes or a message.
    Bytes(&'a [u8]),
    /// A number of 4 or 8 bytes, which no caller needs.
    Fixed,
}

/// Iterates over the fields of a message. If the message is malformed, the last item is `None`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    pub(super) fn of(message: &'a [u8]) -> Self {
        Self(message)
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    fn varint(&mut self) -> Option<u64> {
        // Most numbers have one byte.
        if let [byte @ 0..0x80, rest @ ..] = self.0 {
            self.0 = rest;
            return Some(u64::from(*byte));
        }
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let (byte, rest) = self.0.split_first()?;
            self.0 = rest;
            number |= u64::from(byte & 0x7f) << shift;
            if *byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    fn field(&mut self) -> Option<(u64, Value<'a>)> {
        let key = self.varint()?;
        let value = match key & 7 {
            0 => Value::Number(self.varint()?),
            1 => self.take(8).map(|_| Value::Fixed)?,
            2 => {
                let length = self.varint()?;
                Value::Bytes(self.take(usize::try_from(length).ok()?)?)
            }
            5 => self.take(4).map(|_| Value::Fixed)?,
            _ => return None,
        };
        Some((key >> 3, value))
    }
}

impl<'a> Iterator for Fields<'a> {
    /// Tag and value.
    type Item = Option<(u64, Value<'a>)>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let field = self.field();
        if field.is_none() {
            self.0 = &[];
        }
        Some(field)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::Message as _;

    use super::*;

    #[derive(Clone, PartialEq, prost::Message)]
    struct Sample {
        #[prost(uint64, tag = "1")]
        number: u64,
        #[prost(bytes = "vec", tag = "2")]
        bytes: Vec<u8>,
        #[prost(fixed64, tag = "3")]
        fixed64: u64,
        #[prost(fixed32, tag = "16")]
        fixed32: u32,
        #[prost(string, repeated, tag = "1000")]
        texts: Vec<String>,
    }

    proptest! {
        #[test]
        fn fields_are_those_that_were_written(
            number in 1_u64.., bytes in proptest::collection::vec(any::<u8>(), 1..200),
            texts in proptest::collection::vec(".{0,9}", 0..3),
        ) {
            let sample = Sample { number, bytes, fixed64: 1, fixed32: 1, texts };
            let encoded = sample.encode_to_vec();
            let fields: Option<Vec<_>> = Fields::of(&encoded).collect();
            let mut expected = vec![
                (1, Value::Number(sample.number)),
                (2, Value::Bytes(&sample.bytes)),
                (3, Value::Fixed),
                (16, Value::Fixed),
            ];
            expected.extend(sample.texts.iter().map(|text| (1_000, Value::Bytes(text.as_bytes()))));
            prop_assert_eq!(fields, Some(expected));
            let cut = &encoded[..encoded.len() - 1];
            prop_assert!(Fields::of(cut).any(|field| field.is_none()));
        }

        #[test]
        fn any_bytes_come_to_an_end(bytes: Vec<u8>) {
            prop_assert!(Fields::of(&bytes).count() <= bytes.len());
        }
    }

    #[test]
    fn a_number_without_end_is_none() {
        let fields: Vec<_> = Fields::of(&[0x08; 1])
            .chain(Fields::of(&[0xff; 20]))
            .collect();
        assert_eq!(fields, [None, None]);
    }
}
