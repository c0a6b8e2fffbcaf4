//! Parses the parameters of a search.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cairn_model::limits::{CATALOG_OFFSET_MAX, CATALOG_PAIRS_MAX, KEY_LEN_MAX, LIST_KEYS_MAX};
use cairn_model::name_pattern::NamePattern;
use cairn_model::typed;
use cairn_objects::{BucketName, Code, S3Error, Timestamp, storage_class};
use cairn_s3::object_headers::DEFAULT_CONTENT_TYPE;
use cairn_s3::{Query, as_of};
use cairn_service::bucket_snapshots;
use cairn_service::past::IfIncomplete;
use cairn_wire::metadata::{CatalogFilter, CatalogOrder, FindObjects};

use crate::token::SearchToken;

/// The parameters that all requests of a search have in common.
const OF_SEARCH: [&str; 23] = [
    "bucket",
    "all_accounts",
    "prefix",
    "versions",
    "as_of",
    "name",
    "ignore_case",
    "min_size",
    "max_size",
    "after",
    "before",
    "class",
    "content_type",
    "tag",
    "meta",
    "etag",
    "sha256",
    "unencrypted",
    "order",
    "descending",
    "offset",
    "count",
    "group",
];
/// The parameters that can change from one request to the next.
const OF_PAGE: [&str; 3] = ["limit", "details", "token"];
/// The parameters that are about entries.
const OF_ENTRIES: [&str; 5] = ["order", "descending", "offset", "limit", "details"];

/// The filters that would select everything if they were empty, as from a variable that is not set.
const NEVER_EMPTY: [&str; 9] = [
    "name",
    "min_size",
    "max_size",
    "after",
    "before",
    "class",
    "content_type",
    "etag",
    "sha256",
];

/// A request of a search.
#[derive(Debug)]
pub struct SearchRequest {
    pub(crate) bucket: Option<BucketName>,
    /// Whether an operator searches the buckets of all accounts.
    pub(crate) all_accounts: bool,
    /// What all queries of the search have in common.
    pub(crate) query: FindObjects,
    /// What a search of the past does if versions may be gone.
    pub if_incomplete: IfIncomplete,
    pub(crate) limit: u32,
    pub(crate) counts: bool,
    pub(crate) groups: bool,
    pub(crate) wants_details: bool,
    pub(crate) token: SearchToken,
    /// The values that tokens are bound to.
    pub(crate) parameters: String,
}

fn invalid(message: impl Into<String>) -> S3Error {
    S3Error::because(Code::InvalidArgument, message.into())
}

fn read<T>(
    query: &Query,
    name: &str,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Result<Option<T>, S3Error> {
    let value = query.non_empty(name).map(parse).transpose();
    value.map_err(|why| invalid(format!("{name}: {why}")))
}

/// Reads a switch. Its name alone turns it on.
fn switch(query: &Query, name: &str) -> Result<bool, S3Error> {
    Ok(read(query, name, typed::switch)?.unwrap_or(query.has(name)))
}

fn number(query: &Query, name: &str, most: u32) -> Result<Option<u32>, S3Error> {
    read(query, name, |text| {
        let number = typed::trim(text)
            .parse()
            .ok()
            .filter(|number| *number <= most);
        number.ok_or_else(|| format!("a number from 0 to {most}"))
    })
}

fn text(query: &Query, name: &str) -> String {
    query.get(name).unwrap_or_default().to_owned()
}

fn key_part(text: &str) -> Result<String, String> {
    let fitting = (text.len() <= KEY_LEN_MAX).then(|| text.to_owned());
    fitting.ok_or_else(|| format!("at most {KEY_LEN_MAX} bytes"))
}

fn time_ms(text: &str) -> Result<u64, String> {
    let text = typed::trim(text);
    let time = Timestamp::from_any_zone(text)
        .or_else(|| Timestamp::from_rfc3339(&format!("{text}T00:00:00Z")));
    Ok(time
        .ok_or("a time such as 2026-03-01T12:00:00Z, or a day such as 2026-03-01")?
        .millis())
}

fn sha256(text: &str) -> Result<Bytes, String> {
    let text = typed::trim(text);
    let bytes = hex::decode(text)
        .ok()
        .or_else(|| STANDARD.decode(text).ok());
    Ok(bytes
        .filter(|bytes| bytes.len() == 32)
        .ok_or("a SHA-256 in hexadecimal or base64")?
        .into())
}

fn order(text: &str) -> Result<CatalogOrder, String> {
    match text {
        "key" | "name" => Ok(CatalogOrder::Key),
        "time" => Ok(CatalogOrder::Time),
        "size" => Ok(CatalogOrder::Size),
        _ => Err("key, time or size".to_owned()),
    }
}

fn pairs(query: &Query, name: &str, stored: fn(&str) -> String) -> Result<Vec<String>, S3Error> {
    let all: Vec<String> = query.all(name).map(stored).collect();
    if all.len() > CATALOG_PAIRS_MAX || all.iter().any(String::is_empty) {
        return Err(invalid(format!(
            "{name}: NAME or NAME=VALUE, at most {CATALOG_PAIRS_MAX} times"
        )));
    }
    Ok(all)
}

/// Writes the name of an entry of the user metadata as rows have it.
fn stored_metadata(pair: &str) -> String {
    let (name, rest) = pair.split_at(pair.find('=').unwrap_or(pair.len()));
    let name = name.to_ascii_lowercase();
    format!(
        "{}{rest}",
        name.strip_prefix("x-amz-meta-").unwrap_or(&name)
    )
}

fn filter(query: &Query) -> Result<CatalogFilter, S3Error> {
    let pattern = |name| read(query, name, |text| NamePattern::parse(text, true));
    pattern("name")?;
    Ok(CatalogFilter {
        name: text(query, "name"),
        ignore_case: switch(query, "ignore_case")?,
        min_size: read(query, "min_size", typed::size)?,
        max_size: read(query, "max_size", typed::size)?,
        after_ms: read(query, "after", time_ms)?,
        before_ms: read(query, "before", time_ms)?,
        storage_class: query
            .non_empty("class")
            .map(storage_class::parse)
            .transpose()?
            .unwrap_or_default(),
        etag: typed::trim(&text(query, "etag"))
            .trim_matches('"')
            .to_ascii_lowercase(),
        content_type: text(query, "content_type"),
        untyped: pattern("content_type")?
            .is_some_and(|pattern| pattern.matches(DEFAULT_CONTENT_TYPE)),
        tags: pairs(query, "tag", str::to_owned)?,
        metadata: pairs(query, "meta", stored_metadata)?,
        sha256: read(query, "sha256", sha256)?.unwrap_or_default(),
        unencrypted: switch(query, "unencrypted")?,
    })
}

/// Reads `all_accounts`. The operator action allows no reads, so a filter that needs one would silently miss objects.
fn all_accounts(query: &Query) -> Result<bool, S3Error> {
    let is_asked = switch(query, "all_accounts")?;
    let mut excluded = ["bucket", "tag", "meta", "content_type", "sha256"].into_iter();
    match excluded.find(|name| query.non_empty(name).is_some()) {
        Some(name) if is_asked => Err(invalid(format!(
            "all_accounts cannot be combined with {name}"
        ))),
        Some(_) | None => Ok(is_asked),
    }
}

/// Refuses parameters that would have no effect. A misspelt filter would select too much.
fn check_names(query: &Query) -> Result<(), S3Error> {
    for (name, value) in query.pairs() {
        if NEVER_EMPTY.contains(&name) && value.is_empty() {
            return Err(invalid(format!(
                "{name} is empty: give it a value, or leave it out"
            )));
        }
        let is_general = name.to_ascii_lowercase().starts_with("x-amz-")
            || [as_of::AS_OF, as_of::ALLOW_INCOMPLETE].contains(&name);
        if !(is_general || OF_SEARCH.contains(&name) || OF_PAGE.contains(&name)) {
            return Err(invalid(format!(
                "{name} is none of the parameters {}, {}",
                OF_SEARCH.join(", "),
                OF_PAGE.join(", ")
            )));
        }
        if OF_ENTRIES.contains(&name) && query.non_empty("group").is_some() {
            return Err(invalid(format!(
                "{name} is about entries, and group returns only sums"
            )));
        }
    }
    Ok(())
}

impl SearchRequest {
    /// Parses a query. `past` is the time that the request names in the way of S3.
    ///
    /// # Errors
    /// `InvalidArgument` with the name of the parameter, `InvalidBucketName` and `InvalidStorageClass`.
    pub fn parse(query: &Query, past: Option<Timestamp>, now: Timestamp) -> Result<Self, S3Error> {
        check_names(query)?;
        let bucket = query
            .non_empty("bucket")
            .map(BucketName::parse_readable)
            .transpose()?;
        let versions = switch(query, "versions")?;
        let named = read(query, "as_of", |text| {
            as_of::parse_past(text, now).map_err(|error| error.message().to_owned())
        })?;
        if named.is_some() && past.is_some() {
            return Err(invalid("as_of and x-cairn-as-of cannot be combined"));
        }
        let as_of_ms = named.or(past).map(Timestamp::millis);
        if as_of_ms.is_some() && (versions || bucket.is_none()) {
            return Err(invalid(
                "as_of needs a bucket, and cannot be combined with versions",
            ));
        }
        if as_of_ms.is_some()
            && bucket
                .as_ref()
                .is_some_and(|name| name.snapshot().is_some())
        {
            return Err(bucket_snapshots::has_no_past());
        }
        let delimiter = read(query, "group", key_part)?;
        let groups = delimiter.is_some();
        let limit = number(query, "limit", LIST_KEYS_MAX)?.unwrap_or(if groups {
            0
        } else {
            LIST_KEYS_MAX
        });
        let counts = switch(query, "count")? || limit == 0;
        let mut shared: Vec<_> = query
            .pairs()
            .filter(|(name, _)| OF_SEARCH.contains(name))
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        shared.sort_unstable();
        let parameters = shared.join("\0");
        let first = SearchToken {
            offset: number(query, "offset", CATALOG_OFFSET_MAX)?.unwrap_or(0),
            is_counting: counts,
            ..SearchToken::default()
        };
        let token = read(query, "token", |text| {
            Ok(SearchToken::parse(text, &parameters)
                .ok_or("it is incomplete, or belongs to other parameters")?)
        })?;
        Ok(Self {
            query: FindObjects {
                prefix: read(query, "prefix", key_part)?.unwrap_or_default(),
                versions,
                as_of_ms,
                filter: Some(Box::new(filter(query)?)),
                order: read(query, "order", order)?.unwrap_or_default().into(),
                descending: switch(query, "descending")?,
                // Without a bucket, the buckets are the folders.
                delimiter: delimiter.filter(|_| bucket.is_some()).unwrap_or_default(),
                ..FindObjects::default()
            },
            bucket,
            all_accounts: all_accounts(query)?,
            if_incomplete: IfIncomplete::Fail,
            limit,
            counts,
            groups,
            wants_details: switch(query, "details")?,
            token: token.unwrap_or(first),
            parameters,
        })
    }

    /// Returns whether the entries can be older versions.
    pub(crate) fn shows_versions(&self) -> bool {
        self.query.versions || self.query.as_of_ms.is_some()
    }

    /// Returns whether the scan meets the entries in their order.
    pub(crate) fn is_in_scan_order(&self) -> bool {
        self.query.order() == CatalogOrder::Key && !self.query.descending
    }

    /// Returns the folder whose sum a key belongs to.
    pub(crate) fn folder_of<'a>(&'a self, key: &'a str) -> Option<&'a str> {
        match self.bucket {
            Some(_) => self.query.folder_of(key),
            None => self.groups.then_some(self.query.prefix.as_str()),
        }
    }
}
