//! Converts help texts to Markdown.

/// Makes a sentence of a help text. Options become code, and characters outside of code lose their meaning as markup.
pub(super) fn sentence(help: &str) -> String {
    let mut parts = Vec::new();
    for (index, part) in help.trim_end_matches('.').split('`').enumerate() {
        if index % 2 == 1 {
            parts.push(format!("`{part}`"));
        } else {
            parts.push(part.split(' ').map(word).collect::<Vec<_>>().join(" "));
        }
    }
    format!("{}.", parts.concat())
}

fn word(text: &str) -> String {
    let bare = text.trim_end_matches(['.', ',', ';', ':', ')']);
    // As plain text, an example URL would become a link.
    if bare.starts_with("--") || bare.contains("://") {
        return format!("`{bare}`{}", &text[bare.len()..]);
    }
    let escape = |text: String, sign| text.replace(sign, &format!("\\{sign}"));
    ['*', '<', '[', '~']
        .into_iter()
        .fold(text.to_owned(), escape)
}

/// Formats words as a comma-separated list of code.
pub(super) fn code_list(words: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    let words: Vec<_> = words.into_iter().map(|word| format!("`{word}`")).collect();
    words.join(", ")
}

/// A table after an empty line, or nothing if there are no rows.
pub(super) fn table<const N: usize>(
    titles: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let line = |cells: [String; N]| {
        let cells = cells.map(|cell| cell.replace('|', "\\|"));
        format!("| {} |\n", cells.join(" | "))
    };
    let body: String = rows.into_iter().map(line).collect();
    if body.is_empty() {
        return body;
    }
    let head = line(titles.map(str::to_owned));
    format!("\n{head}|{}\n{body}", "---|".repeat(N))
}

#[test]
fn help_texts_are_not_taken_for_markup() {
    assert_eq!(
        sentence("Like --dir, for '*.jpg' and `a*b` at s3://b/"),
        "Like `--dir`, for '\\*.jpg' and `a*b` at `s3://b/`."
    );
    assert_eq!(
        table(["A"], [["`on|off`".to_owned()]]),
        "\n| A |\n|---|\n| `on\\|off` |\n"
    );
}
