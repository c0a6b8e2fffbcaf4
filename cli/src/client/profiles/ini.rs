//! The syntax of the files of aws-cli, which is that of Python's `configparser`.
//!
//! The parser also takes what people write and botocore refuses or misreads: a byte order mark, repeated sections and
//! settings, a comment behind a value, and a setting that is indented by mistake.

use std::collections::BTreeMap;

use cairn_host::text;
use cairn_model::typed;

/// Settings by name. A setting that is indented below `s3 =` has a name such as `s3.endpoint_url`.
pub(crate) type ProfileSettings = BTreeMap<String, String>;

/// The section whose settings all other sections of its file inherit.
const DEFAULTS: &str = "DEFAULT";
/// The only setting that Cairn reads whose value can need several lines.
const PROCESS: &str = "credential_process";
/// These names, and those that begin with `aws_`, are not taken for arguments of a process.
const USUAL_NAMES: [&str; 8] = [
    "ca_bundle",
    "endpoint_url",
    "max_attempts",
    "output",
    "region",
    "role_arn",
    "services",
    "source_profile",
];

/// The last setting that was neither nested nor the continuation of a value.
struct OpenSetting {
    name: String,
    depth: usize,
}

/// Returns the titles and the settings of the sections, in their order and without empty values. The error is the number
/// of a line, whose text may be a secret.
pub(super) fn parse(file: &str) -> Result<Vec<(String, ProfileSettings)>, usize> {
    let mut sections: Vec<(String, ProfileSettings)> = Vec::new();
    let mut open: Option<OpenSetting> = None;
    let file = file.replace("\r\n", "\n");
    for (whole, number) in file.split(['\n', '\r']).zip(1_usize..) {
        let line = typed::trim(whole);
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some(title) = title(line) {
            sections.push((title.to_owned(), ProfileSettings::new()));
            open = None;
            continue;
        }
        let (_, settings) = sections.last_mut().ok_or(number)?;
        let depth = whole.len() - whole.trim_start().len();
        let above = open.as_ref().filter(|open| depth > open.depth);
        if above.is_some_and(|above| add_indented(settings, &above.name, line)) {
            continue;
        }
        let (name, value) = setting(line).ok_or(number)?;
        settings.insert(name.clone(), value);
        open = Some(OpenSetting { name, depth });
    }
    let defaults = sections.iter().filter(|(title, _)| title == DEFAULTS);
    let defaults: ProfileSettings = defaults
        .flat_map(|(_, settings)| settings.clone())
        .collect();
    for (_, settings) in &mut sections {
        for (name, value) in &defaults {
            settings
                .entry(name.clone())
                .or_insert_with(|| value.clone());
        }
        settings.retain(|_, value| !value.is_empty());
    }
    Ok(sections)
}

/// Returns the title of a section, which can contain brackets itself.
fn title(line: &str) -> Option<&str> {
    let rest = line.strip_prefix('[')?;
    let mut splits = rest.match_indices(']').map(|(at, _)| rest.split_at(at));
    let ends_title = |(_, end): &(&str, &str)| {
        let next = end.chars().nth(1);
        next.is_none_or(|next| next.is_whitespace() || matches!(next, '#' | ';'))
    };
    let (title, _) = splits.find(ends_title).or_else(|| rest.rsplit_once(']'))?;
    Some(title.trim())
}

fn without_comment(value: &str) -> &str {
    typed::trim(text::before_comment(value).unwrap_or(value))
}

fn setting(line: &str) -> Option<(String, String)> {
    let (name, value) = line.split_once(['=', ':'])?;
    Some((
        name.trim().to_ascii_lowercase(),
        without_comment(value).to_owned(),
    ))
}

/// Adds a line that is indented below the setting `above`. Returns false if the line is a setting of its own.
fn add_indented(settings: &mut ProfileSettings, above: &str, line: &str) -> bool {
    let is_name = |name: &str| match above {
        PROCESS => name.starts_with("aws_") || USUAL_NAMES.contains(&name),
        _ => name
            .chars()
            .all(|sign| sign.is_ascii_alphanumeric() || matches!(sign, '_' | '-')),
    };
    let value = settings.entry(above.to_owned()).or_default();
    match setting(line).filter(|(name, _)| is_name(name)) {
        Some((name, nested)) if value.is_empty() => {
            settings.insert(format!("{above}.{name}"), nested);
        }
        Some(_) => return false,
        None => {
            // botocore splits the command of a process at all white space, while a shell would end it at a line feed.
            if !value.is_empty() {
                value.push(' ');
            }
            value.push_str(without_comment(line));
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_as_configparser_reads_them_or_as_they_were_meant() {
        for (file, expected) in [
            ("[a]\rx = 1\r\nY: 2", "[a] x=1 y=2"),
            (
                "[a]\ncredential_process = t\n\n  --role=r\n # c\n  p=q",
                "[a] credential_process=t --role=r p=q",
            ),
            (
                "[a]\ns3 =\n  x = 1\n  y = 2\nz = 3",
                "[a] s3.x=1 s3.y=2 z=3",
            ),
            (
                "[a]\ny =\n[DEFAULT]\nx = 1\ny = 2",
                "[a] x=1 [DEFAULT] x=1 y=2",
            ),
            ("[a[1]]\n[b] ; see [c]", "[a[1]] [b]"),
            ("  [a]\n  x = 1 # c\n    y = a#b", "[a] x=1 y=a#b"),
            (
                "[a]\ncredential_process = t\n region = r",
                "[a] credential_process=t region=r",
            ),
        ] {
            let mut words = Vec::new();
            for (title, settings) in parse(file).unwrap() {
                words.push(format!("[{title}]"));
                words.extend(
                    settings
                        .iter()
                        .map(|(name, value)| format!("{name}={value}")),
                );
            }
            assert_eq!(words.join(" "), expected, "{file:?}");
        }
    }

    #[test]
    fn a_faulty_line_is_named_by_its_number() {
        assert_eq!(parse("x = 1"), Err(1));
        assert_eq!(parse("[a]\r\n\r\nsecret"), Err(3));
        assert_eq!(parse("[a"), Err(1));
    }
}
