//! Warns of `--coding` and `--failure-domain` if the store has others. They count only when a store is created, or
//! gets hardware that would make it less safe.

use cairn_membership::{REFRESH_EVERY, startup_calls};
use cairn_model::{Coding, DomainLevel};
use cairn_rpc::MetadataService;
use cairn_wire::metadata::{ClusterAnswer, StorageClass};
use cairn_world::Clock;

/// Compares the options with the store.
pub(crate) fn warn(cluster: &ClusterAnswer, coding: Option<Coding>, domain: Option<DomainLevel>) {
    let standard = cluster.classes.first();
    if let Some(warning) = standard.and_then(|class| warning(class, coding, domain)) {
        tracing::warn!("{warning}");
    }
}

/// Like [`warn`], for a member, which may start long before its cluster answers.
pub(crate) async fn warn_when_known(
    metadata: &dyn MetadataService,
    coding: Option<Coding>,
    domain: Option<DomainLevel>,
    clock: &dyn Clock,
) {
    if coding.is_none() && domain.is_none() {
        return;
    }
    loop {
        match startup_calls::cluster(metadata).await {
            Ok(cluster) => return warn(&cluster, coding, domain),
            Err(_) => clock.sleep(REFRESH_EVERY).await,
        }
    }
}

fn warning(
    class: &StorageClass,
    coding: Option<Coding>,
    domain: Option<DomainLevel>,
) -> Option<String> {
    let stored = class.coding?;
    let stored = format!("{}+{}", stored.data, stored.parity);
    let coding = coding
        .map(|coding| coding.to_string())
        .filter(|coding| *coding != stored);
    let domain = domain.filter(|domain| domain.name() != class.domain);
    let domain = domain.map_or_else(String::new, |domain| format!(" --failure-domain {domain}"));
    let ignored = match &coding {
        Some(coding) => format!(" --coding {coding}{domain}"),
        None if domain.is_empty() => return None,
        None => domain.clone(),
    };
    Some(format!(
        "ignoring{ignored}: this store is coded {stored} with the failure domain {}. Leave it out, or change the store with `cairn admin coding set {}{domain}`",
        class.domain,
        coding.as_ref().unwrap_or(&stored),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_options_that_differ_from_the_store_are_named() {
        let stored = Coding::new(2, 2).ok();
        let class = StorageClass {
            coding: stored.map(Into::into),
            domain: "disk".to_owned(),
            ..StorageClass::default()
        };
        assert_eq!(warning(&class, None, None), None);
        assert_eq!(warning(&class, stored, Some(DomainLevel::Disk)), None);
        let said = warning(&class, Coding::new(4, 2).ok(), None).unwrap();
        assert!(
            said.starts_with("ignoring --coding 4+2: ") && said.ends_with("coding set 4+2`"),
            "{said}"
        );
        let said = warning(&class, stored, Some(DomainLevel::Node)).unwrap();
        assert!(
            said.ends_with("coding set 2+2 --failure-domain node`"),
            "{said}"
        );
    }
}
