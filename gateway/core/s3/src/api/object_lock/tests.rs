use super::*;

const XMLNS: &str = "xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"";

fn text(response: &Response) -> &str {
    let text = std::str::from_utf8(response.body()).unwrap();
    text.split_once('\n').unwrap().1
}

fn configuration(inside: &str) -> Result<Option<DefaultRetention>, S3Error> {
    let root = "ObjectLockConfiguration";
    parse_configuration(format!("<{root} {XMLNS}>{inside}</{root}>").as_bytes())
}

#[test]
fn a_configuration_comes_back_as_it_was_sent() {
    for rule in [
        "",
        "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>",
        "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Years>100</Years></DefaultRetention></Rule>",
    ] {
        let inside = format!("<ObjectLockEnabled>Enabled</ObjectLockEnabled>{rule}");
        let rendered = render_configuration(configuration(&inside).unwrap());
        let root = "ObjectLockConfiguration";
        assert_eq!(
            text(&rendered),
            format!("<{root} {XMLNS}>{inside}</{root}>")
        );
    }
}

#[test]
fn an_impossible_configuration_is_refused() {
    let enabled = "<ObjectLockEnabled>Enabled</ObjectLockEnabled>";
    let rule = |inside: &str| {
        format!("{enabled}<Rule><DefaultRetention>{inside}</DefaultRetention></Rule>")
    };
    let governance = "<Mode>GOVERNANCE</Mode>";
    for (inside, code) in [
        (String::new(), Code::MalformedXML),
        (enabled.replace("Enabled<", "Disabled<"), Code::MalformedXML),
        (format!("{enabled}<Rule/>"), Code::MalformedXML),
        (rule(""), Code::MalformedXML),
        (rule("<Days>1</Days>"), Code::MalformedXML),
        (rule(governance), Code::MalformedXML),
        (
            rule("<Mode>governance</Mode><Days>1</Days>"),
            Code::MalformedXML,
        ),
        (
            rule(&format!("{governance}<Days>1</Days><Years>1</Years>")),
            Code::MalformedXML,
        ),
        (
            rule(&format!("{governance}<Days>x</Days>")),
            Code::MalformedXML,
        ),
        (
            rule(&format!("{governance}<Days>0</Days>")),
            Code::InvalidRetentionPeriod,
        ),
        (
            rule(&format!("{governance}<Years>-1</Years>")),
            Code::InvalidRetentionPeriod,
        ),
        (
            rule(&format!(
                "{governance}<Days>1</Days><DefaultEventHold><Days>1</Days></DefaultEventHold>"
            )),
            Code::NotImplemented,
        ),
    ] {
        assert_eq!(configuration(&inside).unwrap_err().code(), code, "{inside}");
    }
}

fn retention(inside: &str) -> Result<Option<Retention>, S3Error> {
    parse_retention(format!("<Retention {XMLNS}>{inside}</Retention>").as_bytes())
}

#[test]
fn a_retention_has_a_mode_and_an_end_or_is_empty() {
    let sent = "<Mode>COMPLIANCE</Mode><RetainUntilDate>2140-01-01T00:00:00.000Z</RetainUntilDate>";
    let read = retention(sent).unwrap().unwrap();
    let rendered = format!("<Retention {XMLNS}>{sent}</Retention>");
    assert_eq!(text(&render_retention(read)), rendered);
    assert_eq!(retention("").unwrap(), None);
    assert_eq!(parse_retention(b"<Retention/>").unwrap(), None);
    let date = "<RetainUntilDate>2140-01-01T00:00:00Z</RetainUntilDate>";
    for malformed in [
        date.to_owned(),
        "<Mode>GOVERNANCE</Mode>".to_owned(),
        format!("<Mode>governance</Mode>{date}"),
        "<Mode>GOVERNANCE</Mode><RetainUntilDate>soon</RetainUntilDate>".to_owned(),
    ] {
        let refused = retention(&malformed).unwrap_err();
        assert_eq!(refused.code(), Code::MalformedXML, "{malformed}");
    }
    let held = retention("<EventHold>ON</EventHold>").unwrap_err();
    assert_eq!(held.code(), Code::NotImplemented);
}

#[test]
fn a_legal_hold_is_on_or_off() {
    for is_on in [true, false] {
        let rendered = render_legal_hold(is_on);
        assert_eq!(parse_legal_hold(rendered.body()).unwrap(), is_on);
    }
    for malformed in [
        "",
        "<LegalHold/>",
        "<LegalHold><Status>abc</Status></LegalHold>",
    ] {
        let refused = parse_legal_hold(malformed.as_bytes()).unwrap_err();
        assert_eq!(refused.code(), Code::MalformedXML, "{malformed}");
    }
}
