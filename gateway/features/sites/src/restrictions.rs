//! Tells operators what merges have made stricter, and what to do about it.

use cairn_api::sites::MergeRestriction;
use cairn_identity::iam::Directory;
use cairn_identity::iam::documents::ProviderDocument;
use cairn_identity::users::ROOT;
use cairn_objects::Timestamp;
use cairn_objects::settings::Kind;
use cairn_sites::settings::SHARED_REPLICATION;
use cairn_wire::metadata::{RestrictionKind, SiteRestriction};

/// How long a restriction is reported: a week.
const REPORTED_MS: u64 = 7 * 24 * 3_600_000;

/// Describes the restrictions that are recent enough.
pub(crate) fn recent(rows: &[SiteRestriction], now_ms: u64) -> Vec<MergeRestriction> {
    let describe = |row: &SiteRestriction| MergeRestriction {
        time: Timestamp::from_millis(row.time_ms).to_iso8601(),
        account: row.account.clone(),
        name: row.name.clone(),
        message: message(row),
    };
    let is_recent = |row: &&SiteRestriction| now_ms.saturating_sub(row.time_ms) < REPORTED_MS;
    rows.iter().filter(is_recent).map(describe).collect()
}

/// Describes the providers of the root account that two sites have mapped differently. They are reported until that is repaired.
pub(crate) fn of_mappings(root: &Directory) -> Vec<MergeRestriction> {
    let mut found = Vec::new();
    for provider in root.named::<ProviderDocument>() {
        if provider.maps_claims && provider.claim_rule().is_none() {
            let issuer = provider.issuer();
            found.push(MergeRestriction {
                time: Timestamp::from_millis(provider.mapped_ms.unwrap_or_default()).to_iso8601(),
                account: ROOT.to_owned(),
                message: format!(
                    "Two sites have changed the claim mapping of {issuer} at the same time, so it admits nobody, and its personal keys are suspended. Set the mapping again with `cairn admin provider map`."
                ),
                name: issuer,
            });
        }
    }
    found
}

fn message(row: &SiteRestriction) -> String {
    let SiteRestriction { account, name, .. } = row;
    match row.kind() {
        RestrictionKind::Bucket => {
            let settings: Vec<_> = row.settings.iter().copied().map(setting_name).collect();
            format!(
                "The bucket {name} of {account} had different settings at two sites, and has got the stricter ones. Check its objects, and set these again: {}.",
                settings.join(", ")
            )
        }
        RestrictionKind::Returned => format!(
            "The bucket {name} of {account} was deleted at one site while another site wrote to it. It is back with the new objects, and private. Check its objects, and delete the bucket or set these again: publicAccessBlock, policy, acl."
        ),
        RestrictionKind::ObjectAcl => format!(
            "Two sites have changed the same objects in the bucket {name} of {account}. These objects have only the grants that both sites gave them, and none if one site deleted them. Set their ACLs again."
        ),
        RestrictionKind::Policy => format!(
            "Two sites have changed the permissions of {name} in the account {account}. Only what both allow is allowed. Set them again."
        ),
        RestrictionKind::Renamed => format!(
            "Two sites have used one name in the account {account}. One of the two is now called {name}. Rename or delete it."
        ),
        RestrictionKind::DenialsKept => format!(
            "One site has deleted the policy or group {name} in the account {account} while another site gave it to a user, group or role. It is back with only its Deny statements. Detach it or remove its members, and delete it again."
        ),
        RestrictionKind::KeyKept => format!(
            "A site has encrypted objects with the KMS key {name} that the site which deleted the key did not know. The key is only disabled. `cairn admin kms-key enable {name}` makes its objects readable."
        ),
        RestrictionKind::Closed => format!(
            "Two sites have created the account {account} with different access keys, so it was closed. Adding it again opens the buckets and users of both."
        ),
    }
}

/// Shared replication rules and Object Lock are the only reported settings that are no [`Kind`].
fn setting_name(number: u32) -> &'static str {
    if number == SHARED_REPLICATION {
        return Kind::Replication.parameter();
    }
    let kind = Kind::ALL.iter().find(|kind| kind.number() == number);
    kind.map_or("object-lock", |kind| kind.parameter())
}

#[cfg(test)]
mod tests {
    use cairn_sites::settings::GUARDED;

    use super::*;

    #[test]
    fn a_restriction_names_its_settings_for_a_week() {
        let rows = [SiteRestriction {
            settings: GUARDED.into(),
            ..SiteRestriction::default()
        }];
        let names = "ownershipControls, publicAccessBlock, policy, acl, encryption, lifecycle, replication.";
        assert!(recent(&rows, REPORTED_MS - 1)[0].message.ends_with(names));
        assert!(recent(&rows, REPORTED_MS).is_empty());
    }
}
