//! Recognises the variables that container platforms set by themselves.

/// Returns whether Kubernetes or Docker sets this variable for a service whose name begins with `cairn`, for example
/// `CAIRN_SERVICE_HOST`, `CAIRN_SERVICE_PORT_S3` or `CAIRN_PORT_9000_TCP_ADDR`.
pub(crate) fn is_service_link(name: &str) -> bool {
    let of_port = name.split_once("_PORT").is_some_and(|(_, rest)| {
        let digits = rest.trim_start_matches('_');
        rest.is_empty() || digits.starts_with(|c: char| c.is_ascii_digit())
    });
    of_port || name.ends_with("_SERVICE_HOST") || name.contains("_SERVICE_PORT")
}
