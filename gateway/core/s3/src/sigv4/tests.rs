//! The tests of the rules have one function per rule. Other tests compare the verifier with the
//! official signer, or use requests that real clients have sent.

mod clients;
mod diagnosis;
mod forms;
mod oracle;
mod rules;

use super::*;
use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::testing::{NOW, OneKey, REGION, Request};

fn verify(head: &Head) -> Result<Authenticated, S3Error> {
    Verifier::default().verify(head, &OneKey, NOW)
}

fn refusal(head: &Head) -> Code {
    verify(head).unwrap_err().code()
}
