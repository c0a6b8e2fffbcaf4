//! The detail with which a `Commit` is refused because of one operation.

/// The operation that was refused, and the detail of its own refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RefusedOperation<'a> {
    /// The index of the operation.
    pub index: usize,
    /// For a failed condition, this is the name of its header.
    pub detail: &'a str,
}

impl<'a> RefusedOperation<'a> {
    /// Returns the detail of the reply.
    #[must_use]
    pub fn to_detail(self) -> String {
        format!("operation {}: {}", self.index, self.detail)
    }

    /// Reads the detail of a reply. Returns `None` if the commit was refused as a whole.
    #[must_use]
    pub fn parse(detail: &'a str) -> Option<Self> {
        let (index, detail) = detail.strip_prefix("operation ")?.split_once(": ")?;
        let index = index.parse().ok()?;
        Some(Self { index, detail })
    }
}
