//! Text that is put together for one decision without allocating.

/// Text of up to `N` bytes on the stack. Longer text is allocated.
pub(crate) struct Joined<const N: usize> {
    short: [u8; N],
    length: usize,
    long: Vec<u8>,
}

impl<const N: usize> Joined<N> {
    pub(crate) fn new(parts: &[&str]) -> Self {
        let mut joined = Self {
            short: [0; N],
            length: 0,
            long: Vec::new(),
        };
        for part in parts {
            let end = joined.length + part.len();
            match joined.short.get_mut(joined.length..end) {
                Some(free) => free.copy_from_slice(part.as_bytes()),
                None => {
                    joined.long = parts.concat().into_bytes();
                    return joined;
                }
            }
            joined.length = end;
        }
        joined
    }

    /// The text with its ASCII letters in lower case.
    pub(crate) fn lower(text: &str) -> Self {
        let mut joined = Self::new(&[text]);
        joined.short.make_ascii_lowercase();
        joined.long.make_ascii_lowercase();
        joined
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        if self.long.is_empty() {
            self.short.get(..self.length).unwrap_or_default()
        } else {
            &self.long
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_long_text_are_joined() {
        assert_eq!(Joined::<8>::new(&["ab", "", "c"]).as_bytes(), b"abc");
        assert_eq!(Joined::<4>::new(&["ab", "cd"]).as_bytes(), b"abcd");
        assert_eq!(Joined::<4>::new(&["ab", "cde"]).as_bytes(), b"abcde");
        assert_eq!(Joined::<4>::new(&[]).as_bytes(), b"");
        assert_eq!(
            Joined::<4>::lower("S3:GetObject").as_bytes(),
            b"s3:getobject"
        );
        assert_eq!(Joined::<16>::lower("S3:Get").as_bytes(), b"s3:get");
    }
}
