//! Parsers for the values of options.

mod times;

use std::ops::RangeInclusive;
use std::time::Duration;

use cairn_dirs::budget::MEMORY_MIN;
use cairn_gateway::{AddressRange, NotificationTarget};
use cairn_membership::settings::TokenRequest;
use cairn_model::{Coding, DomainLevel, typed};
use cairn_objects::digest::EtagKind;
use cairn_rpc::quic::{Role, Roles, TcpPort};

use super::jobs::Location;
pub(super) use times::{backup, duration, duration_in, expiry, time, time_or_any_number};

/// Parses an erasure code such as `4+2`.
pub(super) fn coding(text: &str) -> Result<Coding, String> {
    Coding::parse(text).map_err(|error| error.to_string())
}

/// Parses the TCP port of a storage node.
pub(super) fn tcp_port(text: &str) -> Result<TcpPort, String> {
    TcpPort::parse(text).ok_or_else(|| "a number from 1 to 65535, `any` or `off`".to_owned())
}

/// Parses the memory of a process.
pub(super) fn memory(text: &str) -> Result<u64, String> {
    let bytes = typed::size(text)?;
    if bytes < MEMORY_MIN {
        let least = MEMORY_MIN >> 20;
        return Err(format!(
            "a process needs at least {least}MiB, and these are {bytes} bytes"
        ));
    }
    Ok(bytes)
}

/// Parses a failure domain.
pub(super) fn level(text: &str) -> Result<DomainLevel, String> {
    DomainLevel::from_name(text).ok_or_else(|| "one of disk, node, zone".to_owned())
}

/// Parses roles such as `storage+metadata`.
pub(super) fn roles(text: &str) -> Result<Roles, String> {
    if text == "server" {
        return Ok(Roles::of(&Role::ALL));
    }
    let role = |name: &str| {
        Role::from_name(name).ok_or("roles are storage, metadata, gateway, or server for all three")
    };
    let roles: Result<Vec<Role>, _> = text.split('+').map(role).collect();
    Ok(Roles::of(&roles?))
}

/// Parses a request for a join token: `ROLES=FILE`.
pub(super) fn issue(text: &str) -> Result<TokenRequest, String> {
    let (roles, file) = text
        .split_once('=')
        .filter(|(_, file)| !file.is_empty())
        .ok_or("a token is asked for as ROLES=FILE")?;
    Ok(TokenRequest {
        roles: self::roles(roles)?,
        file: file.into(),
    })
}

/// Parses a duration in whole units of `unit` seconds. `name` is the plural of the unit, for messages.
pub(super) fn whole(
    text: &str,
    unit: u64,
    name: &str,
    range: RangeInclusive<u64>,
) -> Result<u64, String> {
    let seconds = duration_in(text, unit)?;
    let count = seconds / unit;
    if seconds % unit != 0 || !range.contains(&count) {
        let (first, last) = range.into_inner();
        return Err(format!("whole {name} from {first} to {last}"));
    }
    Ok(count)
}

/// Parses the time that a server takes to leave, in seconds.
pub(super) fn leave(text: &str) -> Result<u64, String> {
    whole(text, 1, "seconds", 0..=15)
}

/// Parses how long a token is valid, in hours.
pub(super) fn token_hours(text: &str) -> Result<u64, String> {
    whole(text, 3_600, "hours", 1..=168)
}

/// Parses the length of the parts of a multipart upload.
pub(super) fn part_size(text: &str) -> Result<u64, String> {
    match typed::size(text)? {
        size if size < cairn_model::limits::PART_LEN_MIN => {
            Err("a part has at least 5MiB".to_owned())
        }
        size => Ok(size),
    }
}

/// Parses a number of days.
pub(super) fn days(text: &str) -> Result<u64, String> {
    whole(text, 86_400, "days", 0..=u64::MAX / 86_400)
}

/// Parses the time within which all data is scrubbed, in days.
pub(super) fn scrub_period(text: &str) -> Result<Duration, String> {
    let days = whole(text, 86_400, "days", 1..=365)?;
    Ok(Duration::from_secs(days * 86_400))
}

/// Parses the part of a file system that stays free, in percent.
pub(super) fn keep_free(text: &str) -> Result<u8, String> {
    whole_percent(text, 0..=50)
}

/// Parses the part of the time in which a job works, in percent.
pub(super) fn share(text: &str) -> Result<u32, String> {
    whole_percent(text, 1..=100).map(u32::from)
}

fn whole_percent(text: &str, range: RangeInclusive<u8>) -> Result<u8, String> {
    let text = typed::trim(text);
    let number = typed::trim(text.strip_suffix('%').unwrap_or(text)).parse();
    let number = number.ok().filter(|number| range.contains(number));
    number.ok_or_else(|| {
        let (first, last) = range.into_inner();
        format!("a whole number from {first} to {last}")
    })
}

/// Parses a bucket or a prefix, such as `s3://photos/2026/`.
pub(super) fn location(text: &str) -> Result<Location, String> {
    let path = text.strip_prefix("s3://").unwrap_or(text);
    let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
    if bucket.is_empty() {
        return Err("a bucket or a prefix such as s3://photos/2026/".to_owned());
    }
    Ok(Location {
        bucket: bucket.to_owned(),
        prefix: prefix.to_owned(),
    })
}

/// Parses `KEY=VALUE`.
pub(super) fn pair(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("a tag is written KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

/// Parses what ETags are made of.
pub(super) fn etag(text: &str) -> Result<EtagKind, String> {
    EtagKind::from_name(text).ok_or_else(|| "md5 or crc64nvme".to_owned())
}

/// Parses an address or a range of addresses.
pub(super) fn range(text: &str) -> Result<AddressRange, String> {
    let range = AddressRange::parse(typed::trim(text));
    range.ok_or_else(|| "an address such as 10.0.0.5 or a range such as 10.0.0.0/24".to_owned())
}

/// Targets of notifications.
#[derive(Clone, Debug)]
pub(crate) struct Targets(pub(super) Vec<NotificationTarget>);

/// Parses targets of notifications, which white space separates.
pub(super) fn targets(text: &str) -> Result<Targets, String> {
    NotificationTarget::parse_all(text).map(Targets)
}

/// Parses the name of a profile, which stands in brackets in `~/.aws/config`.
pub(super) fn profile(text: &str) -> Result<String, String> {
    let known = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if text.is_empty() || !text.bytes().all(known) {
        return Err("a name has letters, digits, '-', '_' and '.'".to_owned());
    }
    Ok(text.to_owned())
}

/// Parses a host name. It is compared with the `Host` header of requests and appears in a self-signed certificate.
pub(super) fn domain(text: &str) -> Result<String, String> {
    let name = text.trim_end_matches('.').to_ascii_lowercase();
    let is_label = |label: &str| {
        let known = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        (1..=63).contains(&label.len())
            && label.bytes().all(known)
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    if name.len() > 253 || !name.split('.').all(is_label) {
        return Err("a domain is a host name, without scheme, port or wildcard".to_owned());
    }
    if name.parse::<std::net::Ipv4Addr>().is_ok() {
        return Err("buckets have no names below an address".to_owned());
    }
    Ok(name)
}

/// Parses the bucket for a policy, in which a wildcard or a slash would change the meaning.
pub(super) fn granted_bucket(text: &str) -> Result<String, String> {
    let name = text
        .strip_prefix("s3://")
        .unwrap_or(text)
        .trim_end_matches('/');
    cairn_objects::BucketName::parse(name)
        .map(|_| name.to_owned())
        .map_err(|_| "the name of one bucket, without a prefix or a wildcard".to_owned())
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    #[test]
    fn codings_are_read_and_refused() {
        assert_eq!(coding("4+2"), Ok(Coding::new(4, 2).unwrap()));
        for bad in ["4", "4+", "+2", "0+1", "300+1", "4+2+1", "200+100", "-1+2"] {
            assert!(coding(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn durations_are_whole_units_of_the_option() {
        assert_eq!((token_hours("2"), token_hours("7d")), (Ok(2), Ok(168)));
        assert_eq!((days("1w"), leave("15s")), (Ok(7), Ok(15)));
        for bad in ["0", "90m", "8d", "soon"] {
            assert!(token_hours(bad).is_err(), "{bad}");
        }
        assert_eq!(leave("1m").unwrap_err(), "whole seconds from 0 to 15");
    }

    #[test]
    fn the_scrub_period_is_from_a_day_to_a_year() {
        assert_eq!(scrub_period("2w"), Ok(Duration::from_secs(14 * 86_400)));
        for bad in ["0", "36h", "366"] {
            assert_eq!(scrub_period(bad).unwrap_err(), "whole days from 1 to 365");
        }
    }

    #[test]
    fn percentages_of_options_have_a_range() {
        assert_eq!((keep_free("20%"), share(" 100 %")), (Ok(20), Ok(100)));
        for bad in ["", "%", "51", "0.5", "-1"] {
            assert!(keep_free(bad).is_err(), "{bad}");
        }
        assert!(share("0").is_err());
    }

    #[test]
    fn domains_are_host_names() {
        assert_eq!(domain("S3.Example."), Ok("s3.example".to_owned()));
        assert_eq!(domain("localhost"), Ok("localhost".to_owned()));
        let long = ["a"; 128].join(".");
        for bad in [
            "", ".", "a..b", "-a", "a-", "*.a", "a:9000", "http://a", "1.2.3.4", "::1", "a_b",
            &long,
        ] {
            assert!(domain(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn roles_and_tokens_are_read_and_refused() {
        let both = Roles::of(&[Role::StorageNode, Role::MetadataVoter]);
        assert_eq!(roles("storage+metadata"), Ok(both));
        let request = issue("gateway=/tokens/g1").unwrap();
        assert_eq!(request.roles, Roles::of(&[Role::Gateway]));
        assert_eq!(request.file, PathBuf::from("/tokens/g1"));
        for bad in ["", "storage", "=file", "storage=", "king=file"] {
            assert!(issue(bad).is_err(), "{bad}");
        }
        assert!(level("rack").is_err());
    }
}
