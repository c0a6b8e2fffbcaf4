//! Translates a setting rule by rule, so that a rule that Cairn refuses costs no other rule.
//!
//! Only settings whose rules are independent are split. A restriction with a missing part would allow more, and so arrives
//! completely or not at all.

use cairn_api::imports::OmissionKind;
use cairn_model::limits::LIFECYCLE_RULES_MAX;
use cairn_s3::S3Error;
use cairn_s3::settings::Kind;

use super::{SettingValue, Translated};
use crate::omissions::SettingGap;

/// Each rule and each event costs a check of the whole document. MinIO has fewer names of events.
const RULES_MAX: usize = LIFECYCLE_RULES_MAX;
const EVENTS_MAX: usize = 48;

type Translation = Result<Option<SettingValue>, S3Error>;

fn rule_elements(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::Lifecycle => &["Rule"],
        Kind::Cors => &["CORSRule"],
        Kind::Tagging => &["Tag"],
        Kind::Website => &["RoutingRule"],
        Kind::Notification => &[
            "QueueConfiguration",
            "TopicConfiguration",
            "CloudFunctionConfiguration",
        ],
        _ => &[],
    }
}

/// An XML text, taken apart at the elements with certain names.
#[derive(Default)]
struct SplitXml<'a> {
    head: &'a str,
    /// The elements with their tags.
    elements: Vec<&'a str>,
    /// Everything else.
    tail: String,
}

impl<'a> SplitXml<'a> {
    fn new(mut rest: &'a str, names: &[&str]) -> Self {
        let tags: Vec<_> = names
            .iter()
            .map(|name| (format!("<{name}>"), format!("</{name}>")))
            .collect();
        let mut split = Self::default();
        while let Some((before, from, end)) = rest.match_indices('<').find_map(|(at, _)| {
            let (before, from) = rest.split_at(at);
            let (_, end) = tags
                .iter()
                .find(|(start, _)| from.starts_with(start.as_str()))?;
            Some((before, from, end))
        }) && let Some(at) = from.find(end.as_str())
        {
            if split.elements.is_empty() {
                split.head = before;
            } else {
                split.tail.push_str(before);
            }
            let (element, after) = from.split_at(at + end.len());
            split.elements.push(element);
            rest = after;
        }
        split.tail.push_str(rest);
        split
    }

    fn with(&self, elements: &str) -> String {
        [self.head, elements, &self.tail].concat()
    }
}

/// Returns the texts between the tags.
fn words(xml: &str) -> String {
    let texts = xml
        .split('<')
        .filter_map(|tag| Some(tag.split_once('>')?.1.trim()));
    texts
        .filter(|text| !text.is_empty())
        .collect::<Vec<_>>()
        .join(" ")
}

/// Returns what is left of a refused rule without its refused events, and describes the loss.
fn reduce(rule: &str, refusal: &S3Error, accept: &dyn Fn(&str) -> Translation) -> (String, String) {
    let events = SplitXml::new(rule, &["Event"]);
    let (mut kept, mut dropped, mut reasons) = (String::new(), String::new(), Vec::new());
    if events.elements.len() <= EVENTS_MAX {
        for event in &events.elements {
            match accept(&events.with(&format!("{kept}{event}"))) {
                Ok(_) => kept.push_str(event),
                Err(error) => {
                    dropped.push_str(event);
                    reasons.push(error.message().to_owned());
                }
            }
        }
    }
    reasons.dedup();
    let reason = if reasons.is_empty() {
        refusal.message().to_owned()
    } else {
        reasons.join("; ")
    };
    if kept.is_empty() {
        return (
            kept,
            format!("The rule was left out ({:.300}): {reason}", words(rule)),
        );
    }
    (
        events.with(&kept),
        format!("The rule was copied without {}: {reason}", words(&dropped)),
    )
}

/// Returns the largest part of a document that `accept` takes, in the order of the rules, and the gaps.
pub(super) fn translate(
    kind: Kind,
    document: &str,
    accept: &dyn Fn(&str) -> Translation,
) -> Result<Translated, S3Error> {
    let refusal = match accept(document) {
        Ok(value) => {
            return Ok(Translated {
                value,
                gaps: Vec::new(),
            });
        }
        Err(refusal) => refusal,
    };
    let rules = SplitXml::new(document, rule_elements(kind));
    if !(1..=RULES_MAX).contains(&rules.elements.len()) {
        return Err(refusal);
    }
    let accept_rules = |kept: &str| match kind {
        Kind::Lifecycle | Kind::Notification => accept(&format!("<{0}>{kept}</{0}>", kind.root())),
        Kind::Website if kept.is_empty() => {
            accept(&SplitXml::new(document, &["RoutingRules"]).with(""))
        }
        _ => accept(&rules.with(kept)),
    };
    let gap = |part, error| SettingGap {
        part,
        ..SettingGap::new(OmissionKind::Rule, kind.parameter(), error)
    };
    let (mut kept, mut gaps) = (String::new(), Vec::new());
    for (number, rule) in (1_usize..).zip(&rules.elements) {
        let accept_rule = |rule: &str| accept_rules(&format!("{kept}{rule}"));
        let Err(error) = accept_rule(rule) else {
            kept.push_str(rule);
            continue;
        };
        let (rest, loss) = reduce(rule, &error, &accept_rule);
        kept.push_str(&rest);
        let id = words(&SplitXml::new(rule, &["ID", "Id"]).elements.concat());
        let name = if id.is_empty() {
            number.to_string()
        } else {
            id
        };
        gaps.push(gap(
            format!(" rule {name}"),
            S3Error::because(error.code(), loss),
        ));
    }
    if kept.is_empty() && kind != Kind::Website {
        return Ok(Translated { value: None, gaps });
    }
    if !kept.is_empty()
        && let Err(error) = accept(&rules.with(&kept))
    {
        gaps.push(gap(" beside its rules".to_owned(), error));
    }
    Ok(Translated {
        value: accept_rules(&kept)?,
        gaps,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::parse;

    /// Returns the stored form of the translation, and a line for each gap.
    fn translated(kind: Kind, content: &str) -> (String, Vec<String>) {
        let document = format!("<{0}>{content}</{0}>", kind.root());
        let accept =
            |document: &str| parse(kind, document.as_bytes()).map(SettingValue::unless_empty);
        let Translated { value, gaps } = translate(kind, &document, &accept).unwrap();
        let value = value.map(|value| value.document().unwrap().to_json().unwrap().to_string());
        let gaps = gaps
            .iter()
            .map(|gap| format!("{}: {}", gap.part, gap.error.message()));
        (value.unwrap_or_default(), gaps.collect())
    }

    #[test]
    fn a_notification_rule_loses_only_its_unknown_and_overlapping_events() {
        let rule = |target: &str, first: &str, second: &str| {
            format!(
                "<QueueConfiguration><Id></Id><Event>s3:{first}:*</Event><Event>s3:{second}:*</Event><Queue>{target}</Queue></QueueConfiguration>"
            )
        };
        let rules = [
            rule("one", "ObjectAccessed", "ObjectCreated"),
            rule("two", "ObjectCreated", "ObjectRemoved"),
            rule("three", "ObjectCreated", "ObjectRemoved"),
            "<EventBridgeConfiguration/>".to_owned(),
        ];
        let (value, gaps) = translated(Kind::Notification, &rules.concat());
        let counts = [
            "ObjectAccessed",
            "ObjectCreated",
            "ObjectRemoved",
            "one",
            "two",
            "three",
        ]
        .map(|word| value.matches(word).count());
        assert_eq!(counts, [0, 1, 1, 1, 1, 0], "{value}");
        let expected = [
            " rule 1: The rule was copied without s3:ObjectAccessed:*",
            " rule 2: The rule was copied without s3:ObjectCreated:*",
            " rule 3: The rule was left out",
            " beside its rules",
        ];
        assert_eq!(gaps.len(), expected.len(), "{gaps:?}");
        assert!(
            gaps.iter()
                .zip(expected)
                .all(|(gap, start)| gap.starts_with(start)),
            "{gaps:?}"
        );
    }

    #[test]
    fn a_refused_rule_or_tag_costs_no_other() {
        let cors = |method| {
            format!(
                "<CORSRule><AllowedMethod>{method}</AllowedMethod><AllowedOrigin>kept</AllowedOrigin></CORSRule>"
            )
        };
        let tag = |key| format!("<Tag><Key>{key}</Key><Value>kept</Value></Tag>");
        let route = |code| {
            format!(
                "<RoutingRule><Redirect><HostName>kept</HostName><HttpRedirectCode>{code}</HttpRedirectCode></Redirect></RoutingRule>"
            )
        };
        let website = |index, rules: String| {
            format!(
                "<IndexDocument><Suffix>{index}</Suffix></IndexDocument><RoutingRules>{rules}</RoutingRules>"
            )
        };
        for (kind, content) in [
            (Kind::Cors, [cors("PATCH"), cors("GET")].concat()),
            (
                Kind::Tagging,
                format!("<TagSet>{}{}</TagSet>", tag("aws:stack"), tag("team")),
            ),
            (
                Kind::Website,
                website("index", [route(200), route(301)].concat()),
            ),
            (Kind::Website, website("kept", route(200))),
        ] {
            let (value, gaps) = translated(kind, &content);
            assert_eq!(
                (value.matches("kept").count(), gaps.len()),
                (1, 1),
                "{value} {gaps:?}"
            );
        }
    }

    #[test]
    fn a_restriction_is_never_split() {
        let rule = |algorithm| {
            format!(
                "<Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>{algorithm}</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>"
            )
        };
        let kind = Kind::BucketEncryption;
        let document = format!(
            "<{0}>{1}{2}</{0}>",
            kind.root(),
            rule("AES256"),
            rule("other")
        );
        let accept =
            |document: &str| parse(kind, document.as_bytes()).map(SettingValue::unless_empty);
        assert!(translate(kind, &document, &accept).is_err());
    }
}
