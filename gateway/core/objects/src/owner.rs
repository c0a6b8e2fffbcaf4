//! The owner of buckets and objects.

/// An account, as the owner of a bucket or an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    /// The canonical ID.
    pub id: String,
    /// The display name.
    pub display_name: String,
}
