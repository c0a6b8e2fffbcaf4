//! Reads the links and the anchors of a Markdown page.

use std::collections::BTreeSet;

/// The numbered lines outside of fenced blocks.
fn prose(page: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut in_block = false;
    (1..).zip(page.lines()).filter(move |(_, line)| {
        let is_fence = line.trim_start().starts_with("```");
        in_block ^= is_fence;
        !in_block && !is_fence
    })
}

/// The targets of all links and images, each with its line.
pub(super) fn link_targets(page: &str) -> Vec<(usize, String)> {
    let mut targets = Vec::new();
    // Inline code can continue on the next line of its paragraph.
    let mut in_code = false;
    for (number, line) in prose(page) {
        in_code &= !line.trim().is_empty();
        let mut text = line.to_owned();
        text.retain(|sign| {
            in_code ^= sign == '`';
            !in_code
        });
        let definition = text.split_once("]: ").filter(|(label, _)| {
            label.starts_with('[') && !label.starts_with("[^") && !label.contains(']')
        });
        let inline = text.split("](").skip(1);
        for rest in inline.chain(definition.map(|(_, target)| target)) {
            let target = rest.split([')', ' ']).next().unwrap_or_default();
            targets.push((number, target.to_owned()));
        }
    }
    targets
}

/// The anchors that GitHub and mdBook give to the headings. Both number the repetitions of a heading from 1.
pub(super) fn anchors(page: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for (_, line) in prose(page).filter(|(_, line)| line.starts_with('#')) {
        let Some(heading) = line.trim_start_matches('#').strip_prefix(' ') else {
            continue;
        };
        let slug = slug(heading);
        let mut anchor = slug.clone();
        let mut repetitions = 0;
        while !anchors.insert(anchor) {
            repetitions += 1;
            anchor = format!("{slug}-{repetitions}");
        }
    }
    anchors
}

/// The visible text in lower case, with hyphens for spaces and without other punctuation than `-` and `_`.
fn slug(heading: &str) -> String {
    let mut parts = heading.trim().split("](");
    let mut text = parts.next().unwrap_or_default().to_owned();
    text.extend(parts.filter_map(|part| Some(part.split_once(')')?.1)));
    text.retain(|sign| sign.is_alphanumeric() || " -_".contains(sign));
    text.to_lowercase().replace(' ', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anchors_drop_punctuation_and_number_repetitions() {
        let page = "# Use `--keep-free`, or CAIRN_X?\n## 1. Check\n## 1. Check\n## See [S3 & IAM](a.md) too\n\
                    ```sh\n# a comment\n```\n#hashtag\n";
        let expected = [
            "1-check",
            "1-check-1",
            "see-s3--iam-too",
            "use---keep-free-or-cairn_x",
        ];
        assert_eq!(Vec::from_iter(anchors(page)), expected);
    }

    #[test]
    fn code_has_no_links() {
        let page = "[`a`](a.md) `f[0](x)` `g\n[1](y)` ![b](b.png \"title\")\n\n[c]: c.md#d\n";
        let expected = [(1, "a.md"), (2, "b.png"), (4, "c.md#d")];
        let expected = expected.map(|(line, target)| (line, target.to_owned()));
        assert_eq!(link_targets(page), expected);
    }
}
