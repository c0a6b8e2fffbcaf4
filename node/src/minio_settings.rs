//! Honours, refuses or reports each setting of MinIO that restricts access or protects data.
//!
//! ```text
//!   values ─> table ─┬─> the settings of the server
//!                    ├─> the refusal of a first start
//!                    └─> the list of omissions, which every start brings up to date
//! ```

pub(crate) mod cors;
mod table;
mod values;

use cairn_api::imports::{Omission, OmissionKind};
use cairn_dirs::world::IGNORED_VARIABLES;
use cairn_gateway::Gateway;
use cairn_host::Fatal;
use cairn_minio::Volume;
use cairn_world::{Fault, FaultKind, FaultSource as _};

use self::table::{TABLE, Treatment, When};
use self::values::{ENV_FILE, Place, Values};
use crate::settings::{ServeSettings, ServerSettings};
use crate::takeover::record_omissions;

/// The scopes of the omissions. Those of the volume outlast the removal of MinIO's files.
const SCOPE: &str = "minio-settings/";
const SCOPE_OF_VOLUME: &str = "minio-settings/volume";

/// Returns the row of a setting, and the end of the name that selects a target.
fn row(name: &str) -> Option<(When, Treatment, &str)> {
    TABLE.iter().find_map(|&(patterns, when, treatment)| {
        let target_of = |pattern: &&str| match pattern.strip_suffix("_*") {
            Some(start) => name.strip_prefix(start).filter(|end| end.starts_with('_')),
            None => (name == *pattern).then_some(""),
        };
        Some((when, treatment, patterns.iter().find_map(target_of)?))
    })
}

/// Whether [`adopt`] examines a variable.
pub fn is_examined(name: &str) -> bool {
    name == cors::VARIABLE || name == ENV_FILE || row(name).is_some()
}

fn omission(name: &str, place: Place, reason: &str, remedy: &str) -> Omission {
    let scope = match place {
        Place::Volume => SCOPE_OF_VOLUME,
        Place::Variable => Omission::SCOPE_OF_VARIABLES,
    };
    Omission {
        scope: scope.to_owned(),
        ..Omission::new(OmissionKind::Setting, name, reason, remedy)
    }
}

/// Adapts a server to MinIO's variables, and to the configuration in `volume`. Returns the error with which the start must end
/// if it would create a store. No file changes.
pub fn adopt(server: &mut ServerSettings, volume: Option<&Volume>) -> Option<Fatal> {
    let values = Values::read(volume);
    let (mut omissions, mut refusals) = (Vec::new(), Vec::new());
    for (name, place, when, treatment) in in_effect(&values) {
        let value = values.get(name).unwrap_or_default();
        let advice = match treatment {
            Treatment::Honour(apply) => {
                apply(server);
                continue;
            }
            Treatment::ReportUnless(has_substitute, _) if has_substitute(server, value) => continue,
            Treatment::Refuse(advice)
            | Treatment::Report(advice)
            | Treatment::ReportUnless(_, advice) => advice,
        };
        let neutral = if let When::NotOn = when { "on" } else { "off" };
        let (subject, removal) = match place {
            Place::Variable => ("the variable", "remove the variable".to_owned()),
            Place::Volume => (
                "the value that `mc admin config set` has stored",
                format!("override the stored value with the variable {name}={neutral}"),
            ),
        };
        if let Treatment::Refuse(_) = treatment {
            refusals.push(format!(
                "{name}: {subject} has no effect, so the new store would lack the protection that it asks for. {advice}. Then {removal}"
            ));
        }
        let reason = format!("MinIO has this setting, but in Cairn {subject} has no effect.");
        let remedy = format!("{advice}. Then accept this entry, or {removal}.");
        omissions.push(omission(name, place, &reason, &remedy));
    }
    for (place, why) in &values.unknown {
        let reason = format!("Cairn may lack restrictions of MinIO, because of this error: {why}");
        let remedy = "Check MinIO's variables and `mc admin config export` for root access, policy plugins, audit targets and identity providers. Then accept this entry.";
        omissions.push(omission("MinIO's configuration", *place, &reason, remedy));
    }
    server.serve.minio_omissions = Some(omissions);
    (!refusals.is_empty()).then(|| Fatal::from_text(refusals.join(". ")))
}

/// Returns the settings whose values restrict or protect.
fn in_effect(values: &Values) -> impl Iterator<Item = (&str, Place, When, Treatment)> {
    values.known.iter().filter_map(|(name, (value, place))| {
        let (when, treatment, target) = row(name)?;
        let found = (name.as_str(), *place, when, treatment);
        values.counts(when, value, target).then_some(found)
    })
}

/// Replaces the omissions of the last start. A store that has clients must start, so a failure goes to the status.
pub(crate) async fn list_omissions(serve: &ServeSettings, gateway: &Gateway) {
    let Some(mut omissions) = serve.minio_omissions.clone() else {
        return;
    };
    omissions.extend(cors::ignored_variable(gateway).await);
    for entry in &omissions {
        tracing::warn!("{}: {} {}", entry.name, entry.reason, entry.remedy);
    }
    let scope = match serve.takeover {
        Some(_) => SCOPE,
        None => Omission::SCOPE_OF_VARIABLES,
    };
    if let Err(error) = record_omissions(gateway, scope.to_owned(), omissions).await {
        tracing::warn!(%error, "the settings of MinIO that Cairn ignores could not be listed");
        report_in_status(serve);
    }
}

/// Reports the omissions as faults of this process. A member of a cluster must start without a quorum, and so cannot list them.
pub(crate) fn report_in_status(serve: &ServeSettings) {
    let mut faults = IGNORED_VARIABLES.faults();
    faults.extend(serve.minio_omissions.iter().flatten().map(|entry| Fault {
        kind: FaultKind::Variable,
        part: entry.name.clone(),
        problem: "this setting of MinIO has no effect".to_owned(),
        remedy: entry.remedy.trim_end_matches('.').to_owned(),
    }));
    IGNORED_VARIABLES.set(faults);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(stored: &[(&str, &str)], variables: &str) -> Vec<String> {
        let mut values = Values::default();
        for (name, value) in stored {
            values.set(name, value, Place::Volume);
        }
        values.add_env_file(variables);
        let names = in_effect(&values).map(|(name, ..)| name.to_owned());
        names.collect()
    }

    #[test]
    fn only_values_that_restrict_or_protect_count() {
        for (line, counts) in [
            ("MINIO_KMS_SECRET_KEY=key:AAAA", true),
            ("export MINIO_BROWSER=\"Disabled\"", true),
            ("# MINIO_BROWSER=off", false),
            ("MINIO_BROWSER=TRUE", false),
            ("MINIO_BROWSER_REDIRECT=off", false),
            ("MINIO_KMS_AUTO_ENCRYPTION=off", false),
            ("MINIO_API_ROOT_ACCESS=on", false),
            ("MINIO_API_ROOT_ACCESS=true", true),
            ("MINIO_API_ROOT_ACCESS=", false),
            ("MINIO_AUDIT_WEBHOOK_ENABLE_siem=1", true),
            ("MINIO_AUDIT_WEBHOOK_ENABLE=off", false),
            ("MINIO_API_REQUESTS_MAX=0", false),
            ("MINIO_API_REQUESTS_MAX=1", true),
            ("MINIO_API_OBJECT_MAX_VERSIONS=9223372036854775807", false),
            ("MINIO_KMS_SERVER_PORT=tcp://10.0.0.7:7373", false),
        ] {
            assert_eq!(names(&[], line).len(), usize::from(counts), "{line}");
        }
    }

    #[test]
    fn a_variable_overrides_the_stored_value_unless_it_is_empty() {
        let root = [("MINIO_API_ROOT_ACCESS", "off")];
        assert_eq!(names(&root, "MINIO_API_ROOT_ACCESS=").len(), 1);
        assert!(names(&root, "MINIO_API_ROOT_ACCESS=on").is_empty());
        let provider = [("MINIO_IDENTITY_OPENID_CONFIG_URL_staff", "https://id")];
        assert_eq!(
            names(&provider, "MINIO_IDENTITY_OPENID_ENABLE=off").len(),
            1
        );
        assert!(names(&provider, "MINIO_IDENTITY_OPENID_ENABLE_staff=off").is_empty());
    }
}
