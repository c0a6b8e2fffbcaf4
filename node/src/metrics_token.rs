//! The token with which a monitoring system reads all metrics.

use cairn_dirs::master_key;
use cairn_gateway::MetricsToken;
use cairn_host::{Fatal, text};
use cairn_model::typed;

use crate::settings::ServeSettings;

/// The environment variable with the token.
const VARIABLE: &str = "CAIRN_METRICS_TOKEN";

/// Reads the token from its file or from the environment. Returns `None` if the operator has set none.
///
/// # Errors
/// There are two tokens, or the token cannot be read or used.
pub(crate) fn given(serve: &ServeSettings) -> Result<Option<MetricsToken>, Fatal> {
    let (source, found) = match (&serve.metrics_token_file, text::variable(VARIABLE)?) {
        (Some(_), Some(_)) => {
            return Err(Fatal::new(
                VARIABLE,
                "set it or --metrics-token-file, not both",
            ));
        }
        (Some(file), None) => {
            master_key::warn_if_shared(file, "the token for the metrics");
            (file.display().to_string(), text::read(file)?)
        }
        (None, Some(token)) => (VARIABLE.to_owned(), token),
        (None, None) => return Ok(None),
    };
    let token = typed::unquoted(&found);
    if token.is_empty() {
        return Ok(None);
    }
    let token = MetricsToken::parse(token).map_err(|why| Fatal::new(source, why))?;
    Ok(Some(token))
}
