//! `cairn admin cors`.

use cairn_api::cluster::DefaultCors;
use cairn_api::routes;

use super::Client;
use crate::args::CorsCommand;
use crate::{Fatal, console};

/// Shows or replaces the default origins.
pub(super) fn run(client: &Client, command: CorsCommand) -> Result<(), Fatal> {
    let set = |origins| client.submit(routes::SetDefaultCors, &DefaultCors { origins });
    let cors: DefaultCors = match command {
        CorsCommand::Show => client.request(routes::DefaultCors)?,
        CorsCommand::Set { origins } => set(origins)?,
        CorsCommand::Clear => set(Vec::new())?,
    };
    console::report(&cors, |cors| cors.origins.iter().for_each(console::line));
    if cors.origins.is_empty() {
        console::notice("Buckets without CORS rules allow no cross-origin requests.");
    }
    Ok(())
}
