//! The token with which a search goes on.
//!
//! It has only names and sums that the caller may know, and every request is authorized anew. So it is neither secret nor
//! signed. Its checksum refuses one that is incomplete or belongs to other parameters.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cairn_digest::Sha256;
use cairn_model::{RowVersion, limits};
use cairn_wire::metadata::{CatalogPlace, CatalogSum};
use prost::Message as _;

const FORMAT: u8 = 1;
const CHECKSUM_LEN: usize = 8;

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SearchToken {
    /// The place after which the scan goes on.
    #[prost(message, required, tag = "1")]
    pub(crate) from: CatalogPlace,
    /// The last entry of the previous page, unless the order is that of the scan.
    #[prost(message, optional, tag = "2")]
    pub(crate) after: Option<CatalogPlace>,
    /// The matches that are still to be skipped.
    #[prost(uint32, tag = "3")]
    pub(crate) offset: u32,
    #[prost(message, required, tag = "4")]
    pub(crate) total: CatalogSum,
    /// Whether the total is wanted, and lacks the rows after `from`.
    #[prost(bool, tag = "5")]
    pub(crate) is_counting: bool,
    /// The sum so far of the folder that `from` is in.
    #[prost(message, optional, tag = "6")]
    pub(crate) open_folder: Option<CatalogSum>,
    /// Names the search at the gateways that have paused it.
    #[prost(fixed64, optional, tag = "7")]
    pub(crate) paused: Option<u64>,
    #[prost(uint32, tag = "8")]
    pub(crate) restarts: u32,
}

fn checksum(parameters: &str, content: &[u8]) -> Vec<u8> {
    let hash: [u8; 32] = Sha256::of([parameters.as_bytes(), content].concat());
    hash.into_iter().take(CHECKSUM_LEN).collect()
}

impl SearchToken {
    pub(crate) fn to_text(&self, parameters: &str) -> String {
        let content = self.encode_to_vec();
        URL_SAFE_NO_PAD.encode([vec![FORMAT], checksum(parameters, &content), content].concat())
    }

    pub(crate) fn parse(text: &str, parameters: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (sum, content) = bytes
            .strip_prefix(&[FORMAT])?
            .split_at_checked(CHECKSUM_LEN)?;
        let token = Self::decode(content).ok()?;
        let is_valid = sum == checksum(parameters, content)
            && token.offset <= limits::CATALOG_OFFSET_MAX
            && [0, RowVersion::LEN].contains(&token.from.version.len());
        is_valid.then_some(token)
    }
}
