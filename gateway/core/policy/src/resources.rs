//! The `Resource` and `NotResource` elements.

use crate::account::Account;
use crate::arn;
use crate::fault::quoted;
use crate::keys::Context;
use crate::pattern::{Match, Pattern, Syntax};
use crate::place::Place;
use crate::resource::Target;
use crate::services::{Service, check_foreign};

/// One pattern of the element.
#[derive(Debug)]
pub(crate) enum ResourcePattern {
    All,
    /// A resource of a service that Cairn does not have.
    Foreign,
    Named {
        service: Service,
        /// Region and account, which the names of S3 do not have.
        scope: Option<(Pattern, Pattern)>,
        name: Pattern,
    },
}

const WILDCARDS: Syntax = Syntax {
    wildcards: true,
    variables: false,
    any_case: false,
};

impl ResourcePattern {
    /// Parses a pattern.
    ///
    /// # Errors
    /// The end of a sentence that begins with the position of the text.
    pub(crate) fn parse(text: &str, place: Place<'_>, variables: bool) -> Result<Self, String> {
        if text == "*" {
            return Ok(Self::All);
        }
        let parts = arn::split(text, variables).filter(|[arn, ..]| *arn == "arn");
        let Some([_, partition, service, region, account, name]) = parts else {
            let text = quoted(text);
            return Err(format!(
                "must be * or an ARN like arn:aws:s3:::bucket/*, not {text}"
            ));
        };
        if partition != "aws" && partition != "*" {
            return Err(format!("must begin with arn:aws:, not arn:{partition}:"));
        }
        let Some(service) = Service::find(service) else {
            return check_foreign(service, place).map(|()| Self::Foreign);
        };
        if name.is_empty() {
            return Err(format!("lacks the name of the resource: {}", quoted(text)));
        }
        let syntax = Syntax {
            variables,
            ..WILDCARDS
        };
        let name = Pattern::parse(name, syntax)?;
        if let Place::Bucket(bucket) = place
            && !(service == Service::S3 && name.reaches(bucket))
        {
            let text = quoted(text);
            return Err(format!(
                "must be in the bucket {bucket}, which {text} is not"
            ));
        }
        let scope = scope(service, region, account)?;
        Ok(Self::Named {
            service,
            scope,
            name,
        })
    }

    /// The pattern of the name, which can contain variables.
    pub(crate) fn name(&self) -> Option<&Pattern> {
        match self {
            Self::All | Self::Foreign => None,
            Self::Named { name, .. } => Some(name),
        }
    }

    pub(crate) fn matches(&self, target: &Target<'_>, context: &dyn Context) -> Match {
        let (service, scope, name) = match self {
            Self::All => return Match::Yes,
            Self::Foreign => return Match::No,
            Self::Named {
                service,
                scope,
                name,
            } => (service, scope, name),
        };
        let is_scope = scope.as_ref().is_none_or(|(region, account)| {
            region.matches_plain(target.region.as_bytes())
                && account.matches_plain(target.account.as_bytes())
        });
        if !is_scope || target.service != Some(*service) {
            return Match::No;
        }
        name.matches(target.name(), context)
    }
}

/// Parses region and account of an ARN.
fn scope(
    service: Service,
    region: &str,
    account: &str,
) -> Result<Option<(Pattern, Pattern)>, String> {
    let is_open = |part: &str| matches!(part, "" | "*");
    if service == Service::S3 {
        return if is_open(region) && is_open(account) {
            Ok(None)
        } else {
            Err("must have no region and no account, like arn:aws:s3:::bucket".to_owned())
        };
    }
    if region.contains("${") || account.contains("${") {
        return Err("may have variables only after the fifth colon".to_owned());
    }
    let is_account = is_open(account) || account == "aws" || account.contains(['*', '?']);
    if !is_account && Account::parse(account).is_none() {
        let account = quoted(account);
        return Err(format!(
            "must have an account number with 12 digits, not {account}"
        ));
    }
    let parse = |part| Pattern::parse(part, WILDCARDS);
    Ok(Some((parse(region)?, parse(account)?)))
}
