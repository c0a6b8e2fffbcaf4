//! The steps before and after a policy gets a level of anonymous access. They act on what the server reports.

use cairn_api::anonymous::{AnonymousExtent, AnonymousReport, AnonymousSummary, ReportedGrant};
use cairn_objects::settings::{Kind, PublicAccessBlock, Setting};
use cairn_policy::{AnonymousLevel, MAIN_ACTIONS};

use super::RemoteBucket;
use crate::Fatal;
use crate::bucket_settings::fatal;
use crate::console::{self, printable};

/// Why the report can be missing.
pub(crate) const NO_REPORT: &str = "the bucket's anonymous access cannot be read: this key lacks s3:GetBucketPolicy, or the store is not Cairn 0.5.0 or later";

impl RemoteBucket<'_> {
    pub(crate) fn anonymous_access(self) -> Result<Option<AnonymousReport>, Fatal> {
        let report = self.store.anonymous_access(self.name);
        report.map_err(|error| fatal(&error))
    }

    /// Makes sure that only the policy decides whether the bucket has the level. Returns whether a setting has changed.
    pub(crate) fn prepare_level(self, level: AnonymousLevel) -> Result<bool, Fatal> {
        let Some(report) = self.anonymous_access()? else {
            return Ok(false);
        };
        if report.restricted && level != AnonymousLevel::None {
            let why = "the bucket's public access block has RestrictPublicBuckets. Remove the block with `aws s3api delete-public-access-block`";
            return Err(Fatal::new("anonymous access is blocked", why));
        }
        let Some(grant) = wider_grants(&report, level).find(|grant| grant.statement.is_none())
        else {
            return Ok(false);
        };
        // This closes all objects at once, however many there are, and keeps their ACLs.
        let mut block = match self.setting(Kind::PublicAccessBlock)? {
            Some(Setting::PublicAccessBlock(block)) => block,
            _ => PublicAccessBlock::default(),
        };
        "true".clone_into(&mut block.ignore_acls);
        self.set(
            Kind::PublicAccessBlock,
            Some(&Setting::PublicAccessBlock(block)),
        )?;
        let (name, grant) = (self.name, &grant.description);
        console::notice(format_args!(
            "The bucket {name} now ignores public ACLs (IgnorePublicAcls), because {grant}."
        ));
        Ok(true)
    }

    /// Checks that the bucket has no more than the level, apart from the grants for which `is_declared` holds.
    pub(crate) fn confirm_level(
        self,
        level: AnonymousLevel,
        is_declared: impl Fn(&ReportedGrant) -> bool,
    ) -> Result<Option<AnonymousReport>, Fatal> {
        let name = self.name;
        let Some(report) = self.anonymous_access()? else {
            console::notice(format_args!(
                "The ACLs and the public access block of {name} were not checked: {NO_REPORT}."
            ));
            return Ok(None);
        };
        if let Some(grant) = wider_grants(&report, level).find(|grant| !is_declared(grant)) {
            return Err(Fatal::new(
                "anonymous clients still have more access",
                printable(&grant.description),
            ));
        }
        let mut extents =
            MAIN_ACTIONS
                .iter()
                .zip([report.get, report.list, report.put, report.delete]);
        if extents.any(|(action, extent)| level.allows(action) && extent != AnonymousExtent::Yes) {
            console::notice(format_args!(
                "A Deny statement in the policy of {name} limits the anonymous access to: {}.",
                summary(&report)
            ));
        }
        Ok(Some(report))
    }
}

fn wider_grants(
    report: &AnonymousReport,
    level: AnonymousLevel,
) -> impl Iterator<Item = &ReportedGrant> {
    let grants = report.grants.iter();
    grants.filter(move |grant| grant.actions.iter().any(|action| !level.allows(action)))
}

/// Describes the access in one line.
pub(crate) fn summary(report: &AnonymousReport) -> String {
    let name = match report.access {
        AnonymousSummary::Private => return "private".to_owned(),
        AnonymousSummary::Read => "read",
        AnonymousSummary::Download => "download",
        AnonymousSummary::Upload => "upload",
        AnonymousSummary::Public => "public",
        AnonymousSummary::Custom => "custom",
    };
    let extents = [report.get, report.list, report.put, report.delete];
    let [get, list, put, delete] = extents.map(|extent| match extent {
        AnonymousExtent::No => "no",
        AnonymousExtent::Sometimes => "sometimes",
        AnonymousExtent::Yes => "yes",
    });
    format!("{name} (get: {get}, list: {list}, put: {put}, delete: {delete})")
}
