//! The addresses of a site: UDP ports, URLs of S3 ports, or none.

use std::net::SocketAddr;

use cairn_model::{limits, typed};

use crate::SiteError;

fn is_host_and_port(address: &str) -> bool {
    if let Ok(address) = address.parse::<SocketAddr>() {
        return !address.ip().is_unspecified() && address.port() != 0;
    }
    let Some((host, port)) = address.rsplit_once(':') else {
        return false;
    };
    let is_allowed = |one: char| one.is_ascii_alphanumeric() || "-._".contains(one);
    !host.is_empty() && host.chars().all(is_allowed) && matches!(port.parse::<u16>(), Ok(1..))
}

fn is_valid(address: &str) -> bool {
    let has_form = match address.split_once("://") {
        Some(("http" | "https", rest)) => {
            is_host_and_port(rest) || is_host_and_port(&format!("{rest}:443"))
        }
        Some(_) => false,
        None => is_host_and_port(address),
    };
    has_form && address.len() <= limits::ADDRESS_LEN_MAX
}

/// Reads the addresses that an operator has typed. The word `none` stands for an empty list.
pub(crate) fn checked_addresses(addresses: &[String]) -> Result<Vec<String>, SiteError> {
    let all: Vec<String> = addresses
        .iter()
        .map(|address| {
            typed::unquoted(address)
                .trim_end_matches('/')
                .to_ascii_lowercase()
        })
        .filter(|address| !address.is_empty())
        .collect();
    if addresses.is_empty() || all == ["none"] {
        return Ok(Vec::new());
    }
    if let Some(wrong) = all.iter().find(|address| !is_valid(address)) {
        return Err(SiteError::Invalid(format!(
            "{:?} is no HOST:PORT or https://HOST[:PORT] at which other sites can reach a gateway",
            format!("{wrong:.80}")
        )));
    }
    // An empty text is more likely a variable that was not set than the wish for no address.
    if !(1..=limits::SITE_ADDRESSES_MAX).contains(&all.len()) {
        let most = limits::SITE_ADDRESSES_MAX;
        return Err(SiteError::Invalid(format!(
            "a site has 1 to {most} addresses, or `none`"
        )));
    }
    Ok(all)
}
