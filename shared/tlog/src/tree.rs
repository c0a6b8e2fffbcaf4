//! The Merkle tree of RFC 6962. A node is named by the range of the entries below it.

use std::ops::Range;

use cairn_digest::Sha256;

/// The hash of a leaf or a node.
pub type Hash = [u8; 32];
/// The entries below a node.
pub type Node = Range<u64>;

/// Returns the hash of an entry.
#[must_use]
pub fn leaf_hash(entry: &[u8]) -> Hash {
    let mut hash = Sha256::new();
    hash.update([0]);
    hash.update(entry);
    hash.finish()
}

pub(crate) fn node_hash(left: &Hash, right: &Hash) -> Hash {
    let mut hash = Sha256::new();
    hash.update([1]);
    hash.update(left);
    hash.update(right);
    hash.finish()
}

/// Returns the number of entries in the left child of a node with at least two.
fn left_length(length: u64) -> u64 {
    1 << (length - 1).ilog2()
}

/// Returns the root of the tree above these hashes.
#[must_use]
pub fn root(hashes: &[Hash]) -> Hash {
    match hashes {
        [] => Sha256::of(b""),
        [only] => *only,
        _ => {
            let (left, right) = hashes.split_at(1 << (hashes.len() - 1).ilog2());
            node_hash(&root(left), &root(right))
        }
    }
}

/// Returns the complete subtrees that a node consists of, from left to right.
pub(crate) fn complete_subtrees(node: Node) -> impl Iterator<Item = Node> {
    let mut start = node.start;
    std::iter::from_fn(move || {
        let length = 1 << node.end.checked_sub(start)?.checked_ilog2()?;
        start += length;
        Some(start - length..start)
    })
}

/// Returns the hash of a node from those of its complete subtrees.
pub(crate) fn join(subtrees: Vec<Hash>) -> Hash {
    let from_right = subtrees.into_iter().rev();
    let joined = from_right.reduce(|right, left| node_hash(&left, &right));
    joined.unwrap_or_else(|| root(&[]))
}

/// Descends from the root towards an entry until `arrived` holds. Returns the siblings from the bottom up, and the last node.
fn descend(index: u64, size: u64, arrived: impl Fn(&Node) -> bool) -> (Vec<Node>, Node) {
    let (mut siblings, mut node) = (Vec::new(), 0..size);
    while node.end - node.start > 1 && !arrived(&node) {
        let middle = node.start + left_length(node.end - node.start);
        let (left, right) = (node.start..middle, middle..node.end);
        let (next, sibling) = if index < middle {
            (left, right)
        } else {
            (right, left)
        };
        siblings.push(sibling);
        node = next;
    }
    siblings.reverse();
    (siblings, node)
}

/// Returns the nodes whose hashes prove that an entry is in a tree.
#[must_use]
pub fn inclusion_nodes(index: u64, size: u64) -> Vec<Node> {
    descend(index, size, |_| false).0
}

/// Returns the nodes whose hashes prove that a tree extends the one with `old` entries.
#[must_use]
pub fn consistency_nodes(old: u64, size: u64) -> Vec<Node> {
    let Some(last) = old.checked_sub(1).filter(|_| old < size) else {
        return Vec::new();
    };
    let (mut nodes, border) = descend(last, size, |node| node.end == old);
    // The verifier has the old root already.
    if border.start != 0 {
        nodes.insert(0, border);
    }
    nodes
}

/// Returns whether a proof shows that the second tree extends the first one. Each is given by its size and its root.
#[must_use]
pub fn is_consistent(old: (u64, Hash), new: (u64, Hash), proof: &[Hash]) -> bool {
    let nodes = consistency_nodes(old.0, new.0);
    if old.0 > new.0 || nodes.len() != proof.len() {
        return false;
    }
    if old.0 == 0 {
        return old.1 == root(&[]) && (new.0 != 0 || new.1 == old.1);
    }
    let mut steps = nodes.iter().zip(proof);
    let border = if old.0.is_power_of_two() {
        old.1
    } else {
        steps.next().map_or(old.1, |(_, hash)| *hash)
    };
    let (mut old_root, mut new_root) = (border, border);
    for (node, hash) in steps {
        if node.start < old.0 {
            old_root = node_hash(hash, &old_root);
            new_root = node_hash(hash, &new_root);
        } else {
            new_root = node_hash(&new_root, hash);
        }
    }
    old_root == old.1 && new_root == new.1
}
