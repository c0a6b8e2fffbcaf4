//! `cairn anonymous`: shows and sets what clients without credentials can do in a bucket.

use cairn_api::anonymous::AnonymousReport;
use cairn_declarations::buckets::anonymous::{LevelError, WiderStatements, with_level};
use cairn_policy::AnonymousLevel;

use super::connection::SignedLine;
use super::objects::with_store;
use crate::args::bucket_settings::{AnonymousCommand, SetAnonymousArgs};
use crate::bucket_settings::RemoteBucket;
use crate::bucket_settings::anonymous::{NO_REPORT, summary};
use crate::console::{self, printable};
use crate::{Fatal, review};

pub(super) fn run(command: &AnonymousCommand) -> Result<(), Fatal> {
    let (name, format, access) = match command {
        AnonymousCommand::Show(args) => (args.bucket.as_deref(), &args.format, &args.access),
        AnonymousCommand::Set(SetAnonymousArgs { target, .. }) => {
            (Some(target.bucket.as_str()), &target.format, &target.access)
        }
    };
    let Some(name) = name else {
        format.select();
        return review::public_buckets(&SignedLine::new(access.checked()?)?.client);
    };
    let report = with_store(format, access, |store, _| {
        let bucket = RemoteBucket { store, name };
        // Only a store that reports the result lets this command know that it has had its effect.
        let before = bucket.anonymous_access()?;
        match command {
            AnonymousCommand::Set(args) if before.is_some() => set(bucket, args),
            AnonymousCommand::Set(_) | AnonymousCommand::Show(_) => Ok(before),
        }
    })?;
    let report = report.ok_or_else(|| Fatal::new(printable(&format!("s3://{name}")), NO_REPORT))?;
    console::report(&report, print);
    Ok(())
}

fn set(
    bucket: RemoteBucket<'_>,
    args: &SetAnonymousArgs,
) -> Result<Option<AnonymousReport>, Fatal> {
    let report = match args.level {
        Some(level) => set_level(bucket, level, args)?,
        None => bucket.anonymous_access()?,
    };
    if args.aws_policies {
        bucket.switch_to_aws_policies()?;
        console::notice(
            "From now on, a new policy of this bucket also applies to users, as on AWS.",
        );
    }
    Ok(report)
}

fn set_level(
    bucket: RemoteBucket<'_>,
    level: AnonymousLevel,
    args: &SetAnonymousArgs,
) -> Result<Option<AnonymousReport>, Fatal> {
    let wider = if args.force {
        WiderStatements::Remove
    } else {
        WiderStatements::Refuse
    };
    let stored = bucket.policy()?;
    let wanted = with_level(stored.as_deref(), bucket.name, level, wider).map_err(|error| {
        let remedy = match error {
            LevelError::InvalidPolicy(_) => "",
            LevelError::WiderStatement(_) => ". --force removes such statements",
        };
        Fatal::new(
            "nothing was changed",
            printable(&format!("{error}{remedy}")),
        )
    })?;
    bucket.prepare_level(level)?;
    if wanted.text != stored {
        bucket.set_policy(wanted.text.as_deref())?;
    }
    for statement in &wanted.removed {
        console::notice(printable(&format!(
            "Removed from the bucket policy: {statement}"
        )));
    }
    bucket.confirm_level(level, |_| false)
}

fn print(report: &AnonymousReport) {
    console::line(printable(&format!(
        "s3://{}: {}",
        report.bucket,
        summary(report)
    )));
    for grant in &report.grants {
        console::line(format_args!("  {}", printable(&grant.description)));
    }
    if report.restricted {
        console::line(
            "  RestrictPublicBuckets is set, so `cairn anonymous set` cannot open the bucket",
        );
    }
}
