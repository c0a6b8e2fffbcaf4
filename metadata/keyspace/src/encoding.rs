//! The encodings of the fields of keys, and the macro that derives a [`KeyKind`](crate::KeyKind)
//! from a list of them.

use bytes::Bytes;
use cairn_model::{ChunkId, DiskId, Incarnation, RowVersion};

use super::{read_escaped_into, write_escaped};

/// Implements `KeyKind` from the prefix, the [`Encoding`] of each field, and the type of the rows.
/// The fields are stored in the order of this list, whatever their order in the struct.
///
/// ```text
/// key_kind!(0x01: ClusterKey => ClusterRow);
/// key_kind!(0x21: BucketKey(Fixed) => Bucket);
/// key_kind!(0x30: ObjectKey { bucket: Fixed, key: Escaped } => ObjectRow);
/// ```
macro_rules! key_kind {
    ($prefix:literal: $kind:ident => $row:ty) => {
        impl $crate::KeyKind for $kind {
            const PREFIX: u8 = $prefix;
            type Row = $row;

            fn write(&self, _out: &mut Vec<u8>) {}

            fn read(fields: &[u8]) -> Option<Self> {
                fields.is_empty().then_some(Self)
            }
        }
    };
    ($prefix:literal: $kind:ident($encoding:ident) => $row:ty) => {
        key_kind!($prefix: $kind { 0: $encoding } => $row);
    };
    ($prefix:literal: $kind:ident { $($field:tt: $encoding:ident),+ $(,)? } => $row:ty) => {
        // The block keeps the imports out of the calling module.
        const _: () = {
            use $crate::encoding::{self, Encoding, Nested};

            impl Encoding<$kind> for Nested {
                #[inline]
                fn write(key: &$kind, out: &mut Vec<u8>) {
                    $(encoding::$encoding::write(&key.$field, out);)+
                }

                #[inline]
                fn read(rest: &mut &[u8]) -> Option<$kind> {
                    Some($kind { $($field: encoding::$encoding::read(rest)?),+ })
                }
            }

            impl $crate::KeyKind for $kind {
                const PREFIX: u8 = $prefix;
                type Row = $row;

                fn write(&self, out: &mut Vec<u8>) {
                    Nested::write(self, out);
                }

                fn read(mut fields: &[u8]) -> Option<Self> {
                    let key = Nested::read(&mut fields)?;
                    fields.is_empty().then_some(key)
                }
            }
        };
    };
}
pub(crate) use key_kind;

/// A way to store a field of type `T` in a key.
pub(crate) trait Encoding<T> {
    fn write(field: &T, out: &mut Vec<u8>);

    /// Takes the field from the start of `rest`, or returns `None` if it is malformed.
    fn read(rest: &mut &[u8]) -> Option<T>;
}

/// As many bytes as the type has. Numbers are big-endian.
pub(crate) struct Fixed;

/// A row version with every bit flipped, so that the newest sorts first.
pub(crate) struct Inverted;

/// Any number of bytes, as [`write_escaped`] writes them.
pub(crate) struct Escaped;

/// All bytes up to the end of the key. No field can follow.
pub(crate) struct Rest;

/// The fields of another key, without its prefix.
pub(crate) struct Nested;

#[inline]
fn take<'a, const N: usize>(rest: &mut &'a [u8]) -> Option<&'a [u8; N]> {
    let (field, after) = rest.split_first_chunk()?;
    *rest = after;
    Some(field)
}

macro_rules! fixed_numbers {
    ($($type:ty),+) => {$(
        impl Encoding<$type> for Fixed {
            #[inline]
            fn write(field: &$type, out: &mut Vec<u8>) {
                out.extend_from_slice(&field.to_be_bytes());
            }

            #[inline]
            fn read(rest: &mut &[u8]) -> Option<$type> {
                take(rest).map(|bytes| <$type>::from_be_bytes(*bytes))
            }
        }
    )+};
}
fixed_numbers!(u8, u32, u64);

macro_rules! fixed_identifiers {
    ($($type:ty),+) => {$(
        impl Encoding<$type> for Fixed {
            #[inline]
            fn write(field: &$type, out: &mut Vec<u8>) {
                out.extend_from_slice(&field.to_bytes());
            }

            #[inline]
            fn read(rest: &mut &[u8]) -> Option<$type> {
                <$type>::from_bytes(take::<{ <$type>::LEN }>(rest)?)
            }
        }
    )+};
}
fixed_identifiers!(ChunkId, Incarnation, RowVersion);

impl<const N: usize> Encoding<[u8; N]> for Fixed {
    #[inline]
    fn write(field: &[u8; N], out: &mut Vec<u8>) {
        out.extend_from_slice(field);
    }

    #[inline]
    fn read(rest: &mut &[u8]) -> Option<[u8; N]> {
        take(rest).copied()
    }
}

impl Encoding<DiskId> for Fixed {
    #[inline]
    fn write(field: &DiskId, out: &mut Vec<u8>) {
        out.extend_from_slice(&field.0);
    }

    #[inline]
    fn read(rest: &mut &[u8]) -> Option<DiskId> {
        take(rest).copied().map(DiskId)
    }
}

impl Encoding<bool> for Fixed {
    #[inline]
    fn write(field: &bool, out: &mut Vec<u8>) {
        out.push(u8::from(*field));
    }

    #[inline]
    fn read(rest: &mut &[u8]) -> Option<bool> {
        match take(rest)? {
            [0] => Some(false),
            [1] => Some(true),
            _ => None,
        }
    }
}

#[inline]
fn flipped(version: RowVersion) -> RowVersion {
    RowVersion {
        generation: !version.generation,
        sequence: !version.sequence,
        ordinal: !version.ordinal,
    }
}

impl Encoding<RowVersion> for Inverted {
    #[inline]
    fn write(field: &RowVersion, out: &mut Vec<u8>) {
        Fixed::write(&flipped(*field), out);
    }

    #[inline]
    fn read(rest: &mut &[u8]) -> Option<RowVersion> {
        Fixed::read(rest).map(flipped)
    }
}

impl Encoding<Vec<u8>> for Escaped {
    #[inline]
    fn write(field: &Vec<u8>, out: &mut Vec<u8>) {
        write_escaped(field, out);
    }

    #[inline]
    fn read(rest: &mut &[u8]) -> Option<Vec<u8>> {
        let mut bytes = Vec::with_capacity(rest.len());
        *rest = read_escaped_into(rest, &mut bytes)?;
        Some(bytes)
    }
}

impl Encoding<String> for Escaped {
    #[inline]
    fn write(field: &String, out: &mut Vec<u8>) {
        write_escaped(field.as_bytes(), out);
    }

    #[inline]
    fn read(rest: &mut &[u8]) -> Option<String> {
        String::from_utf8(Self::read(rest)?).ok()
    }
}

impl Encoding<Bytes> for Rest {
    #[inline]
    fn write(field: &Bytes, out: &mut Vec<u8>) {
        out.extend_from_slice(field);
    }

    #[inline]
    fn read(rest: &mut &[u8]) -> Option<Bytes> {
        Some(Bytes::copy_from_slice(std::mem::take(rest)))
    }
}

impl Encoding<String> for Rest {
    #[inline]
    fn write(field: &String, out: &mut Vec<u8>) {
        out.extend_from_slice(field.as_bytes());
    }

    #[inline]
    fn read(rest: &mut &[u8]) -> Option<String> {
        String::from_utf8(std::mem::take(rest).to_vec()).ok()
    }
}
