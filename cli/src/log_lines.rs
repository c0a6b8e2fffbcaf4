//! The lines of the log name the request that they belong to, and say how many similar lines were left out before them.
//!
//! ```text
//!   ... INFO cairn_data::chunk_writer: a disk failed disk=ab12 left_out=7 request_id=6C1E0B0D9AF3E7B2 traceparent=00-4bf9...
//!   {..., "fields": {...}, "left_out": 7, "request_id": "6C1E0B0D9AF3E7B2", "traceparent": "00-4bf9..."}
//! ```

use std::fmt;

use cairn_rpc::trace::{self, Context};
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use crate::repeated_lines::RepeatedLines;

/// Completes the lines of another format.
pub(crate) struct LogLines<F> {
    /// The other format.
    format: F,
    /// Whether its lines are JSON objects.
    is_json: bool,
    repeated: RepeatedLines,
}

impl<F> LogLines<F> {
    /// Completes the lines of `format`, which are JSON objects if `is_json`.
    pub(crate) fn new(format: F, is_json: bool) -> Self {
        Self {
            format,
            is_json,
            repeated: RepeatedLines::default(),
        }
    }
}

impl<S, N, F> FormatEvent<S, N> for LogLines<F>
where
    S: Subscriber + for<'span> LookupSpan<'span>,
    N: for<'writer> FormatFields<'writer> + 'static,
    F: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let Some(left_out) = self.repeated.admit(event) else {
            return Ok(());
        };
        let request = trace::current();
        let mut line = String::new();
        self.format
            .format_event(context, Writer::new(&mut line), event)?;
        let line = complete(
            line.trim_end_matches('\n'),
            self.is_json,
            left_out,
            request.as_ref(),
        );
        write_escaped(&mut writer, &line)
    }
}

/// Writes exactly one line. Clients choose keys and names, which must neither start a line nor control a terminal. The
/// escapes are those of JSON, so they suit both formats.
fn write_escaped(writer: &mut Writer<'_>, line: &str) -> fmt::Result {
    for character in line.chars() {
        let changes_layout = matches!(character, '\u{2028}'..='\u{202E}' | '\u{2066}'..='\u{2069}');
        if character == '\n' {
            writer.write_str("\\n")?;
        } else if character.is_control() || changes_layout {
            write!(writer, "\\u{:04x}", u32::from(character))?;
        } else {
            writer.write_char(character)?;
        }
    }
    writeln!(writer)
}

/// Adds to a line how many were left out before it, and the request. The values need no escapes in JSON.
fn complete(line: &str, is_json: bool, left_out: u64, request: Option<&Context>) -> String {
    let mut added = String::new();
    if left_out != 0 {
        added = if is_json {
            format!(r#","left_out":{left_out}"#)
        } else {
            format!(" left_out={left_out}")
        };
    }
    if let Some(request) = request {
        let (id, place) = (request.request(), request.place());
        added += &if is_json {
            format!(r#","request_id":"{id}","traceparent":"{place}""#)
        } else {
            format!(" request_id={id} traceparent={place}")
        };
    }
    match line.strip_suffix('}').filter(|_| is_json) {
        Some(fields) => format!("{fields}{added}}}"),
        None => format!("{line}{added}"),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::sync::{Arc, Mutex};

    use cairn_telemetry::RequestId;
    use tracing_subscriber::fmt::MakeWriter;

    use super::*;

    const KEY: &str = "ä\n\r\u{1b}[2J\u{9b}\u{2028}";

    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<u8>>>);

    impl Write for Lines {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    impl MakeWriter<'_> for Lines {
        type Writer = Self;

        fn make_writer(&self) -> Self {
            self.clone()
        }
    }

    /// Logs a line in a request, and another one outside of it.
    fn logged(is_json: bool) -> Vec<String> {
        let lines = Lines::default();
        let builder = tracing_subscriber::fmt().with_writer(lines.clone());
        let subscriber: Box<dyn Subscriber + Send + Sync> = if is_json {
            Box::new(
                builder
                    .json()
                    .map_event_format(|format| LogLines::new(format, is_json))
                    .finish(),
            )
        } else {
            Box::new(
                builder
                    .map_event_format(|format| LogLines::new(format, is_json))
                    .finish(),
            )
        };
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        tracing::subscriber::with_default(subscriber, || {
            let context = Context::of_client(RequestId::new([0xAB; 16]), None, None);
            let work = async { tracing::info!(key = %KEY, "within") };
            runtime
                .unwrap()
                .block_on(trace::respond(context, "GET".into(), work));
            tracing::info!("outside");
        });
        let text = String::from_utf8(lines.0.lock().unwrap().clone()).unwrap();
        text.lines().map(str::to_owned).collect()
    }

    #[test]
    fn a_key_cannot_write_lines_or_escape_sequences() {
        let lines = logged(false);
        assert!(
            lines[0].contains(r"key=ä\n\u000d\u001b[2J\u009b\u2028 "),
            "{lines:?}"
        );
        assert!(!logged(true)[0].contains(char::is_control));
    }

    #[test]
    fn a_warning_that_repeats_is_printed_once() {
        let lines = Lines::default();
        let builder = tracing_subscriber::fmt().with_writer(lines.clone());
        let subscriber = builder.map_event_format(|format| LogLines::new(format, false));
        tracing::subscriber::with_default(subscriber.finish(), || {
            for peer in [1, 1, 2, 1] {
                tracing::warn!(peer, "a connection was refused");
            }
        });
        let text = String::from_utf8(lines.0.lock().unwrap().clone()).unwrap();
        let peers: Vec<&str> = text
            .lines()
            .filter_map(|line| line.split("peer=").nth(1))
            .collect();
        assert_eq!(peers.len(), 2, "{text}");
        assert!(peers[1].ends_with(" left_out=1"), "{text}");
        let json = complete(r#"{"fields":{}}"#, true, 7, None);
        assert_eq!(json, r#"{"fields":{},"left_out":7}"#);
    }

    #[test]
    fn lines_of_a_request_end_with_its_id_and_trace() {
        let place = format!("00-{}-{}-00", "ab".repeat(16), "ab".repeat(8));
        let lines = logged(false);
        assert_eq!(lines.len(), 2, "{lines:?}");
        let end = format!(" request_id=ABABABABABABABAB traceparent={place}");
        assert!(lines[0].ends_with(&end), "{lines:?}");
        assert!(lines[1].ends_with("outside"), "{lines:?}");

        let lines = logged(true);
        let read = |line: &str| serde_json::from_str::<serde_json::Value>(line).unwrap();
        let (within, outside) = (read(&lines[0]), read(&lines[1]));
        assert_eq!(within["fields"]["key"], KEY);
        assert_eq!(within["request_id"], "ABABABABABABABAB");
        assert_eq!(within["traceparent"], place);
        assert!(outside.get("request_id").is_none());
    }
}
