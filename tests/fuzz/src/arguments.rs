//! Times, durations, sizes and other values of options and headers. The input is a text, which every parser gets.

use cairn_model::{Coding, typed};
use cairn_objects::Timestamp;
use cairn_objects::range::ByteRange;
use cairn_objects::typed_time::{self, Direction};

use crate::Verdict;
use crate::request::NOW;

const EXAMPLES: [&str; 21] = [
    "500",
    "10 GiB",
    "1.5TB",
    "1h30m",
    "2 weeks 1.5 days",
    "20 %",
    "\"yes\"",
    "localhost:9000",
    "[::1]:9000",
    "4+2",
    "bytes=0-9",
    "bytes=-5",
    "2026-03-01",
    "2026-03-01T13:00:00.25+01:00",
    "2026-03-01 12:00:00",
    "20260301T120000Z",
    "Sun, 01 Mar 2026 12:00:00 GMT",
    "Sunday, 06-Nov-94 08:49:37 GMT",
    "1772366400.25",
    "1 hour 30 minutes ago",
    "in 1d",
];

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    EXAMPLES.map(Vec::from).into()
}

pub(crate) fn check(input: &[u8]) -> Verdict {
    let Ok(text) = str::from_utf8(input) else {
        return Verdict::Refused;
    };
    let accepted = [is_amount(text), is_time(text), is_setting(text)];
    Verdict::accepted_if(accepted.contains(&true))
}

fn is_amount(text: &str) -> bool {
    let size = typed::size(text).inspect(|bytes| {
        assert_eq!(typed::size(&format!("{bytes} B")), Ok(*bytes));
        assert_eq!(
            typed::size(&format!(" {}\n", text.to_uppercase())),
            Ok(*bytes)
        );
    });
    let seconds = typed::seconds(text, 1).inspect(|seconds| {
        let (hours, rest) = (seconds / 3_600, seconds % 3_600);
        assert_eq!(typed::seconds(&format!("{hours}h{rest}s"), 1), Ok(*seconds));
        let more = typed::seconds(&format!("1s {}", typed::trim(text)), 1);
        assert!(more.is_err() || more.ok() == seconds.checked_add(1));
    });
    assert!(typed::interval(text).is_err() || typed::interval(text) == seconds);
    let percent = typed::percent(text).inspect(|percent| {
        assert!((0.0..=100.0).contains(percent));
        assert_eq!(typed::percent(&format!("{percent}%")), Ok(*percent));
    });
    size.is_ok() || seconds.is_ok() || percent.is_ok()
}

fn is_time(text: &str) -> bool {
    let times = [
        Timestamp::from_rfc3339(text),
        Timestamp::from_iso8601(text),
        Timestamp::from_any_zone(text),
        Timestamp::from_http_date(text),
        Timestamp::from_basic(text),
    ];
    let mut times = times.into_iter().flatten();
    let time = times.next().inspect(|time| {
        let second = Some(time.whole_second());
        assert_eq!(Timestamp::from_rfc3339(&time.to_iso8601()), Some(*time));
        assert_eq!(Timestamp::from_iso8601(&time.to_iso8601()), Some(*time));
        assert_eq!(Timestamp::from_http_date(&time.to_http_date()), second);
        assert_eq!(Timestamp::from_basic(&time.to_basic()), second);
    });
    assert!(times.all(|other| Some(other) == time), "parsers disagree");

    // Servers read what the command line sends them.
    let [past, future] = [Direction::Past, Direction::Future].map(|direction| {
        let sent = typed_time::read(text, NOW, direction).ok()?;
        Some(Timestamp::from_rfc3339(&sent).expect("a time in RFC 3339"))
    });
    assert!(past <= future);
    assert!(time.is_none() || past.is_none() || past == time);
    time.is_some() || future.is_some()
}

fn is_setting(text: &str) -> bool {
    let address = typed::listen_address(text).inspect(|address| {
        assert_eq!(typed::listen_address(&address.to_string()), Ok(*address));
    });
    let coding = Coding::parse(text).inspect(|coding| {
        assert_eq!(Coding::parse(&coding.to_string()), Ok(*coding));
    });
    let range = ByteRange::parse(text).inspect(|range| {
        assert_eq!(ByteRange::parse(&range.to_string()), Some(*range));
        for total in [0, 1, 1_000, u64::MAX] {
            if let Ok(span) = range.resolve(total) {
                assert!(span.first <= span.last && span.last < total);
                assert!(span.length() <= total);
            }
        }
    });
    address.is_ok() || coding.is_ok() || range.is_some() || typed::switch(text).is_ok()
}
