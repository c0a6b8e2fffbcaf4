//! Lets a transfer send its requests through the client of the command line.

use std::time::Duration;

use cairn_transfer::{LineFault, StoreAnswer, StoreLine, StoreRequest};

use crate::Fatal;
use crate::args::AccessArgs;
use crate::client::{AwsUse, Client, StoreSettings};

/// The client of the object commands.
pub(super) struct SignedLine {
    pub(super) client: Client,
    pub(super) attempts_max: Option<u32>,
}

impl SignedLine {
    pub(super) fn new(args: &AccessArgs) -> Result<Self, Fatal> {
        Self::with_timeout(args, args.timeout)
    }

    pub(super) fn with_timeout(args: &AccessArgs, seconds: u64) -> Result<Self, Fatal> {
        let settings = StoreSettings::of_command(&args.store, AwsUse::ByDefault)?;
        Ok(Self {
            attempts_max: settings.attempts_max()?,
            client: Client::with(&settings, Duration::from_secs(seconds.max(1)))?,
        })
    }
}

impl StoreLine for SignedLine {
    fn exchange(&self, request: &StoreRequest<'_>) -> Result<StoreAnswer, LineFault> {
        self.client.exchange(request)
    }
}
