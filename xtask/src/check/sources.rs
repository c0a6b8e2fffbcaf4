//! Limits unsafe code, TLS and the clock of the system to the files that need them, and keeps code from deciding by
//! the text of an error. Also keeps servers from starting threads in ways that panic.

use super::violation::Violation;
use crate::repository::SourceFile;

const RULE: &str = "sources";

/// Where the clock of the system may be read: in `cairn-world`, in tests and tools.
const CLOCK: &[&str] = &[
    "compat-suite/",
    "shared/store/src/suite/",
    "shared/world/src/",
    "tests/",
    "xtask/",
];

/// (word, files and folders that may contain it, what to do elsewhere).
///
/// An attribute can switch off the lints that deny unsafe code and the clock, so they do not replace this rule. A file
/// with unsafe code has such an attribute, which names the lint `unsafe_code`.
const RESERVED: [(&str, &[&str], &str); 5] = [
    ("Instant::now", CLOCK, "use cairn_world::Clock"),
    ("SystemTime::now", CLOCK, "use cairn_world::Clock"),
    ("now_utc", CLOCK, "use cairn_world::Clock"),
    (
        "unsafe_code",
        &[
            "cli/src/allocator.rs",
            "shared/digest/src/crc64.rs",
            "shared/digest/src/md5/kernel.rs",
            "shared/digest/src/sha256/kernel.rs",
            "shared/erasure/src/gf256.rs",
            "shared/world/src/real/signals.rs",
            "shared/world/src/real/time_service.rs",
            "tests/sim_cluster/seeded.rs",
            "xtask/src/check/sources.rs",
        ],
        "use safe code, or justify an entry in the list of xtask/src/check/sources.rs",
    ),
    (
        "rustls::",
        &[
            "cli/src/client/trust.rs",
            "compat-suite/",
            "gateway/features/remote/src/trust.rs",
            "gateway/src/tls",
            "shared/rpc/",
            "shared/tls/",
            "tests/",
            "xtask/",
        ],
        "use the tls module of the gateway",
    ),
];

/// The code that a server runs.
const SERVER: &[&str] = &[
    "cli/src/runtime.rs",
    "gateway/",
    "metadata/",
    "node/",
    "shared/",
    "storage-node/",
];

/// Parts of the paths below [`SERVER`] that only tests and commands run.
const NOT_SERVER: &[&str] = &[
    "test",
    "shared/store/src/suite/",
    "node/recovery/src/export",
];

/// (word that can panic if no thread starts, what the file must use).
///
/// Clippy cannot check this, because `#[tokio::test]` and most tests with threads use the same functions.
const THREAD_STARTS: [(&str, &str); 5] = [
    ("thread::spawn", "thread::Builder, without thread::spawn"),
    ("thread::scope", "spawn_scoped"),
    ("Runtime::new()", "runtime::build, without Runtime::new"),
    ("new_current_thread", "runtime::build"),
    ("new_multi_thread", "runtime::build"),
];

/// The files that read a text which other processes send.
const READERS_OF_TEXTS: &[&str] = &["shared/rpc/src/shards.rs", "xtask/src/check/sources.rs"];

/// Returns every reserved word and every comparison with a message in the code of a file that must not contain it.
pub(crate) fn violations(file: &SourceFile) -> Vec<Violation> {
    let mut found = Vec::new();
    for (word, allowed, mend) in RESERVED {
        if allowed.iter().any(|path| file.path.starts_with(path)) {
            continue;
        }
        for (index, line) in file.text.lines().enumerate() {
            if has_word(line, word) {
                found.push(Violation {
                    path: file.path.clone(),
                    line: index + 1,
                    rule: RULE,
                    found: format!("`{word}` is not allowed in this file"),
                    mend: mend.to_owned(),
                });
            }
        }
    }
    for (index, line) in file.text.lines().enumerate() {
        if compares_with_message(line) && !READERS_OF_TEXTS.contains(&file.path.as_str()) {
            found.push(Violation {
                path: file.path.clone(),
                line: index + 1,
                rule: RULE,
                found: "the text of an error is compared with a constant".to_owned(),
                mend: "give the error a variant, and match on that".to_owned(),
            });
        }
    }
    found.extend(panicking_thread_starts(file));
    found
}

fn panicking_thread_starts(file: &SourceFile) -> Vec<Violation> {
    if !SERVER.iter().any(|path| file.path.starts_with(path))
        || NOT_SERVER.iter().any(|part| file.path.contains(part))
    {
        return Vec::new();
    }
    let code = file.text.split("#[cfg(test)]\nmod tests {").next();
    let code = code.unwrap_or_default();
    let violation = |(index, line): (usize, &str)| {
        let is_unsafe = |(word, safe): &(&str, &str)| has_word(line, word) && !code.contains(safe);
        let (word, safe) = THREAD_STARTS.into_iter().find(is_unsafe)?;
        Some(Violation {
            path: file.path.clone(),
            line: index + 1,
            rule: RULE,
            found: format!("`{word}` can abort a server that has reached its limit on threads"),
            mend: format!("use {safe}"),
        })
    };
    code.lines().enumerate().filter_map(violation).collect()
}

/// Whether a line compares `why`, the usual name for the text of an error, with a constant.
fn compares_with_message(line: &str) -> bool {
    let begins_with_constant = |rest: &str| {
        let mut words = rest.split(|c: char| !(c.is_alphanumeric() || matches!(c, '_' | ':')));
        let name = words.next().and_then(|path| path.rsplit("::").next());
        name.is_some_and(|name| {
            name.contains(char::is_uppercase) && !name.contains(char::is_lowercase)
        })
    };
    ["why == ", "why != "].into_iter().any(|comparison| {
        has_word(line, comparison) && line.split(comparison).skip(1).any(begins_with_constant)
    })
}

/// Whether a line that is not a comment has this word. `tokio_rustls::` is another word than `rustls::`.
fn has_word(line: &str, word: &str) -> bool {
    let joins = |c: char| c.is_alphanumeric() || c == '_';
    let mut places = line.match_indices(word);
    !line.trim_start().starts_with("//")
        && places.any(|(at, _)| !line.split_at(at).0.ends_with(joins))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(path: &str, text: &str) -> Vec<usize> {
        let found = violations(&SourceFile::new(path, text));
        found.iter().map(|violation| violation.line).collect()
    }

    #[test]
    fn refuses_the_clock_outside_world() {
        let text = "std::time::Instant::now();\nSystemTime::now();\nOffsetDateTime::now_utc();\n";
        assert_eq!(lines("metadata/src/raft.rs", text), [1, 2, 3]);
        assert!(lines("shared/world/src/real/clock.rs", text).is_empty());
    }

    #[test]
    fn refuses_unsafe_code_and_tls_in_other_files() {
        let text = "#![expect(unsafe_code)]\nuse rustls::ServerConfig;\n";
        assert_eq!(lines("gateway/src/serve.rs", text), [1, 2]);
        assert_eq!(lines("gateway/src/tls/client.rs", text), [1]);
        assert_eq!(lines("shared/erasure/src/gf256.rs", text), [2]);
    }

    #[test]
    fn refuses_to_compare_the_text_of_an_error_with_a_constant() {
        let text = "why == HUNG\nif why != outbound::OUT_OF_REACH {\nwhy != said\nwhy == FetchError::Status(CODE)\n";
        assert_eq!(lines("node/src/process.rs", text), [1, 2]);
        assert!(lines("shared/rpc/src/shards.rs", text).is_empty());
    }

    #[test]
    fn refuses_thread_starts_that_panic_in_a_server() {
        let text = "std::thread::spawn(work);\nBuilder::new_current_thread().build();\n";
        assert_eq!(lines("node/src/process.rs", text), [1, 2]);
        assert!(lines("node/src/process/tests.rs", text).is_empty());
        let safe = "runtime::build(&mut Builder::new_current_thread());\n";
        assert!(lines("node/src/process.rs", safe).is_empty());
    }

    #[test]
    fn accepts_comments_and_longer_words() {
        let text = "// rustls::ServerConfig\nuse tokio_rustls::client::TlsStream;\n";
        assert!(lines("gateway/src/serve.rs", text).is_empty());
    }
}
