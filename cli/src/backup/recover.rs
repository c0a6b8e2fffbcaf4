//! `cairn backup recover`.

use cairn_api::jobs::NewJob;
use cairn_api::routes;
use serde_json::json;

use crate::Fatal;
use crate::admin::jobs;
use crate::args::{RecoverArgs, Waiting};
use crate::client::Client;

pub(super) fn run(args: &RecoverArgs) -> Result<(), Fatal> {
    let client = Client::new(&args.client.store)?;
    let job = NewJob {
        kind: "backup-recover".to_owned(),
        name: None,
        specification: args.selection.add_to(json!({
            "target": super::create::describe(&client, &args.target, &args.bucket)?,
            "backup": args.backup,
            "bucket": args.prefix.bucket,
            "prefix": args.prefix.key,
            "to": args.to.as_deref().unwrap_or_default(),
            "overwrite": args.overwrite,
        })),
        share: None,
        report: None,
    };
    if args.dry_run {
        return jobs::dry_run(&client, job);
    }
    let job = client.submit(routes::SubmitJob, &job)?;
    jobs::attend(&client, &job, args.waiting.waits(Waiting::Wait))
}
