//! The syntax of the files of aws-cli, which is that of Python's `configparser`.

use std::collections::BTreeMap;

use cairn_model::typed;

/// Settings by name. A setting that is indented below `s3 =` has a name such as `s3.endpoint_url`.
pub(crate) type ProfileSettings = BTreeMap<String, String>;

/// The section whose settings all other sections of its file inherit.
const DEFAULTS: &str = "DEFAULT";

/// The last setting that was neither nested nor the continuation of a value.
struct OpenSetting {
    name: String,
    depth: usize,
    /// Whether its own line has no value, so that the indented lines below it are settings.
    is_group: bool,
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
        let depth = whole.len() - whole.trim_start().len();
        let above = open.as_ref().filter(|open| depth > open.depth);
        if let (Some(above), Some((_, settings))) = (above, sections.last_mut()) {
            if above.is_group {
                let (name, value) = line.split_once('=').ok_or(number)?;
                let name = format!("{}.{}", above.name, name.trim());
                settings.insert(name, value.trim().to_owned());
            } else if let Some(value) = settings.get_mut(&above.name) {
                // botocore splits the command of a process at all white space, while a shell would end it at a line feed.
                *value = format!("{value} {line}");
            }
        } else if let Some((title, _)) = line
            .strip_prefix('[')
            .and_then(|rest| rest.rsplit_once(']'))
        {
            if title != DEFAULTS && sections.iter().any(|(known, _)| known == title) {
                return Err(number);
            }
            sections.push((title.to_owned(), ProfileSettings::new()));
            open = None;
        } else {
            let (_, settings) = sections.last_mut().ok_or(number)?;
            let (name, value) = line.split_once(['=', ':']).ok_or(number)?;
            let (name, value) = (name.trim().to_ascii_lowercase(), typed::trim(value));
            if settings.insert(name.clone(), value.to_owned()).is_some() {
                return Err(number);
            }
            let is_group = value.is_empty();
            open = Some(OpenSetting {
                name,
                depth,
                is_group,
            });
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_as_configparser_reads_them() {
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
            ("[a[1]]\n[b] ; comment", "[a[1]] [b]"),
            ("  [a]\n  x = 1 # c\n  y = a#b", "[a] x=1 # c y=a#b"),
            (
                "[a]\ncredential_process = t\n region = r",
                "[a] credential_process=t region = r",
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
        assert_eq!(parse("[a]\n[b]\n[a]"), Err(3));
        assert_eq!(parse("[a]\nx = 1\nX = 2"), Err(3));
        assert_eq!(parse("[a]\ns3 =\n  x"), Err(3));
    }
}
