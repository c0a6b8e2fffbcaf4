//! Text that people type or paste: keys, names, addresses, amounts and switches.
//!
//! Options, environment variables, files and the JSON API read such values with the functions of this module, so that a
//! form that works in one place works in all of them. A text that is not understood is refused with an example.

mod address;
mod amounts;

pub use address::listen_address;
pub use amounts::{could_mean_months, interval, percent, seconds, size};

/// Removes invisible characters from both ends of a text.
///
/// A Kubernetes secret that was created with `echo KEY | base64` ends with a line feed, a line of a
/// Windows file ends with a carriage return, and some editors write a byte order mark at the
/// beginning.
///
/// ```
/// assert_eq!(cairn_model::typed::trim("\u{feff}key \r\n"), "key");
/// ```
#[must_use]
pub fn trim(text: &str) -> &str {
    const INVISIBLE: [char; 3] = ['\u{feff}', '\u{200b}', '\u{2060}'];
    text.trim_matches(|c: char| c.is_whitespace() || c.is_control() || INVISIBLE.contains(&c))
}

/// Removes invisible characters and one pair of quotes from both ends of the value of a variable.
///
/// `docker run --env-file` and some service managers pass the quotes of `NAME="value"` on, although a shell removes them.
///
/// ```
/// assert_eq!(cairn_model::typed::unquoted(" \"a b\"\r\n"), "a b");
/// assert_eq!(cairn_model::typed::unquoted("\"a' "), "\"a'");
/// ```
#[must_use]
pub fn unquoted(text: &str) -> &str {
    let text = trim(text);
    let inner = ['"', '\''].into_iter().find_map(|quote| {
        let inner = text.strip_prefix(quote)?.strip_suffix(quote)?;
        (!inner.contains(quote)).then_some(inner)
    });
    inner.unwrap_or(text)
}

/// Quotes a text, unless a shell takes it as one plain word. No argument can have a zero byte, so such a text is left out.
///
/// ```
/// use cairn_model::typed::shell_word;
/// assert_eq!(["/mnt/a-1", "a b", "it's", ""].map(shell_word), ["/mnt/a-1", "'a b'", "\"it's\"", "''"]);
/// ```
#[must_use]
pub fn shell_word(text: &str) -> String {
    shlex::try_quote(text).unwrap_or_default().into_owned()
}

/// Reads a switch. An empty text stands for off, as an unset variable does.
///
/// # Errors
/// A word that means neither yes nor no.
///
/// ```
/// use cairn_model::typed::switch;
/// assert_eq!((switch("Yes"), switch("off")), (Ok(true), Ok(false)));
/// assert!(switch("nein").is_err());
/// ```
pub fn switch(text: &str) -> Result<bool, String> {
    const ON: [&str; 7] = ["true", "t", "yes", "y", "on", "1", "enabled"];
    const OFF: [&str; 8] = ["", "false", "f", "no", "n", "off", "0", "disabled"];
    let word = unquoted(text).to_ascii_lowercase();
    match (ON.contains(&word.as_str()), OFF.contains(&word.as_str())) {
        (true, _) => Ok(true),
        (_, true) => Ok(false),
        _ => Err("a switch is true or false; yes, no, on, off, 1 and 0 work too".to_owned()),
    }
}
