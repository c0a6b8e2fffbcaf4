//! `cairn admin bucket`.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use super::{Client, compression, usage};
use crate::args::{BucketCommand, RestoreBucketArgs};
use crate::{Fatal, console};

/// Asks for the next part of a restoration.
#[derive(Serialize)]
struct Asked<'a> {
    to: &'a str,
    /// When the restoration began, as the server said in its first answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    began: Option<String>,
    prefix: &'a str,
    after: String,
    dry_run: bool,
}

/// What the server did in one part.
#[derive(Debug, Deserialize)]
struct Part {
    began: String,
    keys: Vec<Key>,
    next: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Key {
    key: String,
    change: String,
    error: Option<String>,
}

/// How many keys had each outcome.
#[derive(Debug, Default)]
struct Tally {
    restored: u64,
    deleted: u64,
    kept: u64,
    failed: u64,
}

pub(super) fn run(client: &Client, command: BucketCommand) -> Result<(), Fatal> {
    match command {
        BucketCommand::Usage { bucket, sizes } => usage::buckets(client, bucket.as_deref(), sizes),
        BucketCommand::Quota(args) => usage::limit_bucket(client, args),
        BucketCommand::Compression {
            bucket,
            state,
            waiting,
        } => match bucket {
            Some(bucket) => compression::of_bucket(client, &bucket, state, waiting),
            None => compression::of_store(client),
        },
        BucketCommand::Restore(args) => restore(client, &args),
    }
}

fn restore(client: &Client, args: &RestoreBucketArgs) -> Result<(), Fatal> {
    let bucket = utf8_percent_encode(&args.bucket, NON_ALPHANUMERIC);
    let path = format!("/v1/buckets/{bucket}/restore");
    let mut tally = Tally::default();
    let mut asked = Asked {
        to: &args.to,
        began: None,
        prefix: &args.prefix,
        after: String::new(),
        dry_run: args.dry_run,
    };
    loop {
        let body = serde_json::to_vec(&asked).map_err(|error| Fatal::new("request", error))?;
        let answer = client.call("POST", &path, body)?;
        let part: Part =
            serde_json::from_str(&answer).map_err(|error| Fatal::new("the answer", error))?;
        for key in &part.keys {
            tally.add(&key.change);
            console::line(line(key));
        }
        if tally.failed > 0 {
            let failed = format!("{} objects", tally.failed);
            let why = "they could not be restored; the command can be repeated";
            return Err(Fatal::new(failed, why));
        }
        asked.began = Some(part.began);
        match part.next {
            Some(next) => asked.after = next,
            None => break,
        }
    }
    console::line(tally.summary(args.dry_run));
    Ok(())
}

impl Tally {
    fn add(&mut self, change: &str) {
        let count = match change {
            "restored" => &mut self.restored,
            "deleted" => &mut self.deleted,
            "kept" => &mut self.kept,
            _ => &mut self.failed,
        };
        *count += 1;
    }

    fn summary(&self, dry_run: bool) -> String {
        let Self {
            restored,
            deleted,
            kept,
            ..
        } = self;
        let begin = if dry_run { "nothing was changed; " } else { "" };
        let kept = match kept {
            0 => String::new(),
            kept => format!(", {kept} kept because they changed meanwhile"),
        };
        format!("{begin}{restored} restored, {deleted} deleted{kept}")
    }
}

/// The line about a key. Control characters are escaped.
fn line(Key { key, change, error }: &Key) -> String {
    let mut line = format!("{change}\t{}", super::printable(key));
    if let Some(error) = error {
        line.push('\t');
        line.push_str(&super::printable(error));
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_stays_on_its_line() {
        let key = |key: &str, error: Option<&str>| Key {
            key: key.to_owned(),
            change: "kept".to_owned(),
            error: error.map(str::to_owned),
        };
        assert_eq!(line(&key("a é\n\u{1b}[m", None)), "kept\ta é\\n\\u{1b}[m");
        assert_eq!(line(&key("a", Some("why\n"))), "kept\ta\twhy\\n");
    }

    #[test]
    fn the_last_line_counts_the_changes() {
        let mut tally = Tally::default();
        for change in ["restored", "deleted", "restored"] {
            tally.add(change);
        }
        assert_eq!(tally.summary(false), "2 restored, 1 deleted");
        tally.add("kept");
        assert_eq!(
            tally.summary(true),
            "nothing was changed; 2 restored, 1 deleted, 1 kept because they changed meanwhile"
        );
        tally.add("what a newer server does");
        assert_eq!(tally.failed, 1);
    }
}
