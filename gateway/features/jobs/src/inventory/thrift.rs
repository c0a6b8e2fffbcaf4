//! The compact protocol of Apache Thrift, in which Parquet files have their metadata. All numbers here are positive.

/// The types of fields and of the items of a list.
pub(super) const INT: u8 = 5;
const LONG: u8 = 6;
pub(super) const TEXT: u8 = 8;
const LIST: u8 = 9;
pub(super) const STRUCT: u8 = 12;

/// A structure. Its fields are added in the order of their numbers.
#[derive(Default)]
pub(super) struct Struct {
    bytes: Vec<u8>,
    last: u8,
}

impl Struct {
    fn field(&mut self, number: u8, kind: u8) {
        self.bytes.push(((number - self.last) << 4) | kind);
        self.last = number;
    }

    /// Adds a number of 32 bits.
    pub(super) fn int(mut self, number: u8, value: u32) -> Self {
        self.field(number, INT);
        self.bytes.extend(signed(value.into()));
        self
    }

    /// Adds a number of 64 bits.
    pub(super) fn long(mut self, number: u8, value: u64) -> Self {
        self.field(number, LONG);
        self.bytes.extend(signed(value));
        self
    }

    /// Adds a text.
    pub(super) fn text(mut self, number: u8, value: &str) -> Self {
        self.field(number, TEXT);
        self.bytes.extend(text(value));
        self
    }

    /// Adds a structure.
    pub(super) fn nested(mut self, number: u8, value: Self) -> Self {
        self.field(number, STRUCT);
        self.bytes.extend(value.finish());
        self
    }

    /// Adds a list of items of a type.
    pub(super) fn list(mut self, number: u8, kind: u8, items: &[Vec<u8>]) -> Self {
        self.field(number, LIST);
        match u8::try_from(items.len()) {
            Ok(count @ ..15) => self.bytes.push((count << 4) | kind),
            _ => {
                self.bytes.push(0xf0 | kind);
                self.bytes.extend(varint(length(items.len())));
            }
        }
        self.bytes.extend(items.concat());
        self
    }

    /// Returns the encoded structure.
    pub(super) fn finish(mut self) -> Vec<u8> {
        self.bytes.push(0);
        self.bytes
    }
}

/// Encodes a number, seven bits in each byte.
pub(super) fn varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(2);
    loop {
        let [low, ..] = number.to_le_bytes();
        number >>= 7;
        if number == 0 {
            bytes.push(low & 0x7f);
            return bytes;
        }
        bytes.push(low | 0x80);
    }
}

/// Encodes an item of a list of numbers.
pub(super) fn signed(number: u64) -> Vec<u8> {
    varint(number << 1)
}

/// Encodes an item of a list of texts.
pub(super) fn text(text: &str) -> Vec<u8> {
    let mut bytes = varint(length(text.len()));
    bytes.extend_from_slice(text.as_bytes());
    bytes
}

/// Converts a length.
pub(super) fn length(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn structures_have_the_compact_form() {
        let inner = Struct::default().text(4, "ab");
        let outer = Struct::default().int(1, 300).nested(5, inner);
        let expected = [0x15, 0xd8, 0x04, 0x4c, 0x48, 2, b'a', b'b', 0, 0];
        assert_eq!(outer.finish(), expected);
        let items: Vec<_> = (0..15).map(signed).collect();
        let list = Struct::default().list(2, INT, &items).finish();
        assert_eq!(list[..4], [0x29, 0xf5, 15, 0]);
        let short = Struct::default().list(2, INT, &items[..2]).finish();
        assert_eq!(short, [0x29, 0x25, 0, 2, 0]);
    }
}
