//! Parsers for options that an environment variable can set.

use std::error::Error as _;
use std::ffi::OsStr;

use cairn_host::text;
use cairn_model::typed;
use clap::builder::{PathBufValueParser, StringValueParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, Command};

/// Parses an option with `P`. White space and a pair of quotes around the value are removed first if the value comes from
/// an environment variable, and an error names the variable. A value on the command line stays as it is,
/// because the shell has removed them.
#[derive(Clone, Debug)]
pub(crate) struct Setting<P>(pub(crate) P);

/// Parses any text.
pub(crate) fn word() -> Setting<StringValueParser> {
    Setting(StringValueParser::new())
}

/// Parses a path.
pub(crate) fn path() -> Setting<PathBufValueParser> {
    Setting(PathBufValueParser::new())
}

impl<P: TypedValueParser> TypedValueParser for Setting<P> {
    type Value = P::Value;

    fn parse_ref(
        &self,
        command: &Command,
        argument: Option<&Arg>,
        value: &OsStr,
    ) -> Result<P::Value, clap::Error> {
        self.0.parse_ref(command, argument, value)
    }

    fn parse_ref_(
        &self,
        command: &Command,
        argument: Option<&Arg>,
        value: &OsStr,
        source: ValueSource,
    ) -> Result<P::Value, clap::Error> {
        let Some(whole) = value
            .to_str()
            .filter(|_| source == ValueSource::EnvVariable)
        else {
            return self.0.parse_ref_(command, argument, value, source);
        };
        let name = argument.and_then(Arg::get_env).unwrap_or_default();
        let refusal = |why: &str| {
            let message = format!("{}: {why}\n", name.display());
            clap::Error::raw(ErrorKind::ValueValidation, message).with_cmd(command)
        };
        if text::is_blank(whole) && text::needs_value(&name.to_string_lossy()) {
            return Err(refusal(text::NEEDS_VALUE));
        }
        let parse = |part: &str| {
            let value = OsStr::new(typed::unquoted(part));
            self.0.parse_ref_(command, argument, value, source)
        };
        // A comment is left out only where it cannot be a part of the value.
        let parsed =
            parse(whole).or_else(|error| text::before_comment(whole).map_or(Err(error), parse));
        parsed.map_err(|error| match error.source() {
            Some(why) => refusal(&why.to_string()),
            None => refusal(&error.kind().to_string()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_of_variables_lose_quotes_and_blanks() {
        let parsed = |source| {
            let command = Command::new("cairn");
            word().parse_ref_(&command, None, OsStr::new("\u{feff}\"a b\"\r\n"), source)
        };
        assert_eq!(parsed(ValueSource::EnvVariable).unwrap(), "a b");
        assert_eq!(
            parsed(ValueSource::CommandLine).unwrap(),
            "\u{feff}\"a b\"\r\n"
        );
    }
}
