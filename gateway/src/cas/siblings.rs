//! `GET /cas/objects/{bucket}/{key}?sibling={bytes}`: finds a base for an upload, such as the previous checkpoint.
//!
//! The search is one listing and three reads with the caller's permissions, so it shows nothing that S3 would hide.

use cairn_model::limits::LIST_KEYS_MAX;
use cairn_s3::{ObjectKey, S3Error};
use cairn_service::Service;
use cairn_service::access::{BucketRequest, ListParameters};
use cairn_service::listings::ListObjects;
use cairn_service::objects::Version;

const CANDIDATES_MAX: usize = 3;

/// Returns the key of the nearest object with the same name in a sibling folder whose chunks the caller can reuse.
pub(super) async fn find(
    service: &Service,
    request: &BucketRequest<'_>,
    key: &ObjectKey,
    size_min: u64,
) -> Result<Option<ObjectKey>, S3Error> {
    let Some((folder, file)) = key.as_str().rsplit_once('/') else {
        return Ok(None);
    };
    let (parent, own) = folder.split_at(folder.rfind('/').map_or(0, |slash| slash + 1));
    let list = ListObjects {
        prefix: parent,
        delimiter: Some("/"),
        after: "",
        limit: LIST_KEYS_MAX,
        as_of: None,
        sent: ListParameters::Sent {
            has_prefix: true,
            has_delimiter: true,
            max_keys: None,
        },
    };
    let access = service.open_bucket(request).await?;
    let page = service.list_objects(&access, list).await?;
    let mut names: Vec<_> = page
        .common_prefixes
        .iter()
        .filter_map(|name| name.strip_prefix(parent)?.strip_suffix('/'))
        .collect();
    let unlisted = page.next.and_then(|_| predecessor(own, &names));
    names.extend(unlisted.as_deref());
    let mut nearest = nearest_first(own, names);
    nearest.truncate(CANDIDATES_MAX);
    for name in nearest {
        let key = ObjectKey::parse(format!("{parent}{name}/{file}"))?;
        let listing = service.list_chunks(request, &key, Version::Newest, 0, 1);
        match listing.await.and_then(|listing| listing.page) {
            Ok(found) if !found.encrypted && found.size >= size_min => return Ok(Some(key)),
            Err(error) if error.status() >= 500 => return Err(error),
            _ => {}
        }
    }
    Ok(None)
}

/// Pads the numbers in a name, so that `step-9` sorts before `step-10`.
fn sort_key(name: &str) -> Vec<u8> {
    let mut key = Vec::new();
    let both_digits = |a: &u8, b: &u8| a.is_ascii_digit() && b.is_ascii_digit();
    for run in name.as_bytes().chunk_by(both_digits) {
        if run.iter().all(u8::is_ascii_digit) {
            key.resize(key.len() + 20_usize.saturating_sub(run.len()), b'0');
        }
        key.extend(run);
    }
    key
}

/// Returns the earlier folders, and then the later folders. A folder without a number, such as `final`, is the latest.
fn nearest_first<'n>(own: &str, mut names: Vec<&'n str>) -> Vec<&'n str> {
    names.retain(|name| *name != own);
    names.sort_by_cached_key(|name| sort_key(name));
    names.dedup();
    let has_number = own.contains(|letter: char| letter.is_ascii_digit());
    let earlier = names.partition_point(|name| !has_number || sort_key(name) < sort_key(own));
    names.split_at_mut(earlier).0.reverse();
    names
}

/// Guesses the folder before `own` from the first page of a long listing, by continuing the series of the last number.
fn predecessor(own: &str, listed: &[&str]) -> Option<String> {
    let is_digit = |letter: char| letter.is_ascii_digit();
    let (numbered, suffix) = own.split_at(own.rfind(is_digit)? + 1);
    let (stem, digits) = numbered.split_at(numbered.trim_end_matches(is_digit).len());
    let limit = digits.parse::<u64>().ok()?.checked_sub(1)?;
    let number_of = |name: &&str| name.strip_prefix(stem)?.strip_suffix(suffix)?.parse().ok();
    let mut numbers: Vec<u64> = listed.iter().filter_map(number_of).collect();
    numbers.retain(|number| *number <= limit);
    numbers.sort_unstable();
    let guess = match numbers.as_slice() {
        [.., before, last] if before < last => limit - (limit - last) % (last - before),
        _ => limit,
    };
    let width = digits.len() * usize::from(digits.starts_with('0'));
    Some(format!("{stem}{guess:0width$}{suffix}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_folders_come_first_in_the_order_of_their_numbers() {
        let names = ["s-10", "s-100", "s-11", "s-12", "s-8", "s-9", "s-9"];
        let order = |own| nearest_first(own, names.to_vec());
        assert_eq!(order("s-11"), ["s-10", "s-9", "s-8", "s-12", "s-100"]);
        assert_eq!(order("final")[..2], ["s-100", "s-12"]);
    }

    #[test]
    fn a_series_is_continued_beyond_the_first_page() {
        let guess = |own, listed: &[&str]| predecessor(own, listed);
        assert_eq!(guess("s-999.d", &["s-99.d", "s-199.d"]).unwrap(), "s-899.d");
        assert_eq!(guess("s-0100", &["other-7"]).unwrap(), "s-0099");
        assert_eq!(guess("s-5", &["s-1", "s-01", "s-7"]).unwrap(), "s-4");
        assert_eq!(guess("s-0", &[]), None);
        assert_eq!(guess("final", &["s-1", "s-2"]), None);
    }
}
