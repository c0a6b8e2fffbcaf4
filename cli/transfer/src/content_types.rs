//! Guesses the type of a content from its name. The tables are built in, so that all machines agree.

/// The extensions for which `mime_guess` has no type, or not the usual one.
const CORRECTIONS: [(&str, &str); 13] = [
    ("ico", "image/vnd.microsoft.icon"),
    ("m3u8", "application/vnd.apple.mpegurl"),
    ("m4a", "audio/mp4"),
    ("mjs", "text/javascript"),
    ("otf", "font/otf"),
    ("py", "text/x-python"),
    ("tgz", "application/gzip"),
    ("toml", "application/toml"),
    ("woff", "font/woff"),
    ("xml", "application/xml"),
    ("yaml", "application/yaml"),
    ("yml", "application/yaml"),
    ("zst", "application/zstd"),
];

/// Returns `None` for arbitrary bytes, which get the default type of the store.
pub(crate) fn guess(name: &str) -> Option<&'static str> {
    let (_, extension) = name.rsplit_once('.')?;
    let corrected = CORRECTIONS
        .iter()
        .find(|(known, _)| known.eq_ignore_ascii_case(extension));
    match corrected {
        Some((_, content_type)) => Some(content_type),
        None => mime_guess::from_ext(extension)
            .first_raw()
            .filter(|guessed| *guessed != "application/octet-stream"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_extension_decides_in_any_letter_case() {
        for (name, expected) in [
            ("a.b/c.PNG", Some("image/png")),
            ("a.js", Some("text/javascript")),
            (
                "a.psd.odp",
                Some("application/vnd.oasis.opendocument.presentation"),
            ),
            ("a.YML", Some("application/yaml")),
            ("a.tar.zst", Some("application/zstd")),
            ("a.bin", None),
            ("a.png/b", None),
            ("png", None),
        ] {
            assert_eq!(guess(name), expected, "{name}");
        }
    }
}
