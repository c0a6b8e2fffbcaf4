//! Finds the targets that the path of a request to the JSON API names.

use cairn_api::routes;
use cairn_requests::trail::Target;
use percent_encoding::percent_decode_str;

/// Returns the targets in a path, such as the disk of `/v1/disks/7/leave`.
pub(super) fn targets(path: &str) -> Vec<Target> {
    if !path.starts_with("/v1/") {
        return Vec::new();
    }
    let matches = routes::all().filter_map(|route| of_route(route.path, path));
    // As in the router, a literal segment wins against a parameter.
    matches.min_by_key(Vec::len).unwrap_or_default()
}

/// Returns the targets, or `None` if the path does not belong to the route.
fn of_route(route: &str, path: &str) -> Option<Vec<Target>> {
    let length = route.split('/').count();
    let mut segments = path.splitn(length, '/');
    let (mut targets, mut previous) = (Vec::new(), "");
    for pattern in route.split('/') {
        let segment = segments.next()?;
        match pattern
            .strip_prefix('{')
            .and_then(|name| name.strip_suffix('}'))
        {
            None if pattern != segment => return None,
            None => previous = pattern,
            Some(name) if segment.contains('/') && !name.starts_with('*') => return None,
            Some(name) => {
                let value = percent_decode_str(segment).decode_utf8_lossy();
                targets.extend(kind(previous, name).map(|kind| Target::new(&kind, &value)));
            }
        }
    }
    Some(targets)
}

/// Returns what a parameter names, from its own name or from the segment before it.
fn kind(previous: &str, parameter: &str) -> Option<String> {
    let kind = match (previous, parameter) {
        (_, "operation" | "change") => return None,
        ("keys", "*id") => "kms-key",
        ("storage-classes" | "codings", _) => "storage-class",
        ("targets", _) => "replication-target",
        (_, "id" | "name") => previous.strip_suffix('s').unwrap_or(previous),
        _ => parameter.trim_start_matches('*'),
    };
    Some(kind.replace('_', "-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_parameter_of_a_route_is_a_target() {
        for (path, expected) in [
            ("/v1/disks/7/leave", "disk 7"),
            ("/v1/users/AK%2B1", "access-key AK+1"),
            ("/v1/keys/vault/a", "kms-key vault/a"),
            ("/v1/buckets/b/snapshots/s/fork", "bucket b, snapshot s"),
            ("/v1/accounts/ann/quota", "account ann"),
            ("/v1/accounts/ann/CreateUser", "account ann"),
            ("/v1/jobs/old/cancel", "job old"),
            ("/v1/repair", ""),
            ("/v1/disks/7/8/9", ""),
            ("/bucket/disks/7", ""),
        ] {
            let named = |target: Target| format!("{} {}", target.kind, target.name);
            let found: Vec<_> = targets(path).into_iter().map(named).collect();
            assert_eq!(found.join(", "), expected, "{path}");
        }
    }
}
