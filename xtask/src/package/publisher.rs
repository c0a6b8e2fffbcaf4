//! Who publishes the packages, and where. The repository does not know that, so variables say it.

use std::path::Path;
use std::process::Command;

use super::{Done, output};

/// The maintainer of the Debian package: `DEBFULLNAME` and `DEBEMAIL`, as for other tools of Debian, or the user of git.
pub(super) fn maintainer(repository: &Path) -> Done<String> {
    let part = |name: &str, setting: &str| {
        let of_git = || output(Command::new("git").args(["config", setting]), repository).ok();
        variable(name).or_else(of_git).ok_or_else(|| {
            format!("the Debian package needs a maintainer: set {name}, or {setting} in git")
        })
    };
    let person = part("DEBFULLNAME", "user.name")?;
    Ok(format!("{person} <{}>", part("DEBEMAIL", "user.email")?))
}

/// The page of the project.
pub(super) fn url() -> Done<String> {
    let url = variable("RELEASE_URL").filter(|url| url.starts_with("https://"));
    url.ok_or_else(|| "set RELEASE_URL to the https:// address of the project".to_owned())
}

/// The image that the chart names, without a tag.
pub(super) fn image() -> Done<String> {
    let image = variable("RELEASE_IMAGE").unwrap_or_default();
    if !is_image(&image) {
        return Err(format!(
            "RELEASE_IMAGE must be REGISTRY/NAMESPACE/cairn in lower case, but it is {image:?}"
        ));
    }
    Ok(image)
}

fn is_image(name: &str) -> bool {
    let is_allowed = |one: char| matches!(one, 'a'..='z' | '0'..='9' | '.' | '_' | '-' | ':');
    let is_part = |part: &str| !part.is_empty() && part.chars().all(is_allowed);
    name.contains('/') && name.split('/').all(is_part)
}

/// A workflow passes a missing setting as an empty variable.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_needs_a_registry_and_a_lower_case_path() {
        assert!(is_image("registry.example.org:5000/team/cairn"));
        for name in [
            "",
            "cairn",
            "//cairn",
            "example.org//cairn",
            "example.org/Team/cairn",
        ] {
            assert!(!is_image(name), "{name}");
        }
    }
}
