//! `cairn admin import-iam`: creates what `mc admin cluster iam export` has written.

use cairn_api::imports::{FoundOmissions, IamDifferences, ImportedIam, RemovedIam};
use cairn_api::routes;
use cairn_identity::users::ROOT;
use cairn_import::import_iam::{self, Event, Export, IamTarget, MC_AGENT, RemovedRecords};
use serde_json::Value;

use super::accounts::Account;
use super::{Client, omissions};
use crate::args::ImportIamArgs;
use crate::{Fatal, console};

impl IamTarget for Account<'_> {
    fn id(&self) -> &str {
        self.id
    }

    fn try_keys(&self, access_key: &str, secret_key: &str) -> Result<(), Fatal> {
        self.client.try_keys(access_key, secret_key)
    }

    fn removed(&self) -> Result<RemovedIam, Fatal> {
        self.client.request(routes::RemovedIam::new(self.id))
    }

    fn record(&self, imported: &ImportedIam) -> Result<IamDifferences, Fatal> {
        self.client
            .submit(routes::RecordImportedIam::new(self.id), imported)
    }

    fn call(&self, operation: &str, parameters: &Value) -> Result<Value, Fatal> {
        Account::call(self, operation, parameters)
    }

    fn call_mc(&self, method: &str, path: &str, document: &Value) -> Result<(), Fatal> {
        if self.id != ROOT {
            return Err(Fatal::new(
                "--account",
                "LDAP users belong to the account root",
            ));
        }
        let client = self.client;
        let sealed = import_iam::seal(client.keys()?.secret_access_key(), document)?;
        let request = client.sign_with(method, path, &[("user-agent", MC_AGENT)], sealed)?;
        let mut response = client.send(request, None)?;
        if response.status().is_success() {
            return Ok(());
        }
        let text = response.body_mut().read_to_string().unwrap_or_default();
        let refusal = import_iam::mc_refusal(text.as_bytes());
        Err(refusal.unwrap_or_else(|| client.refusal(response.status(), &text)))
    }

    fn report(&self, event: Event<'_>) {
        if matches!(event, Event::OnlyHere { .. }) {
            // Scripts expect one line of output for each record of the source.
            console::notice(event.line());
        } else {
            console::report(&event, |event| console::line(event.line()));
        }
    }
}

pub(super) fn run(client: &Client, args: &ImportIamArgs) -> Result<(), Fatal> {
    let export = Export::read(&args.dir)?;
    let id = &args.account.account;
    let removed = if args.restore_deleted {
        RemovedRecords::Restore
    } else {
        RemovedRecords::Leave
    };
    let outcome = import_iam::run(&Account { client, id }, &export, removed)?;
    let found = FoundOmissions {
        source: "iam-export".to_owned(),
        scope: import_iam::iam_scope(id),
        omissions: outcome.omissions,
    };
    let entries = omissions::record(client, found)?;
    omissions::lines(&entries)
        .into_iter()
        .for_each(console::notice);
    omissions::conclude(args.dir.display(), &entries)
}
