//! Compares the options of gateways. They stay at their site, but the shared settings of buckets depend on them.

use cairn_data::view::View;
use cairn_service::heard_sites::ENCRYPT_OPTION;
use cairn_wire::sites::LocalOption;

use crate::error::printable;

/// Returns the defaults of the bootstrap file that give shared buckets and roles another meaning.
pub(crate) fn defaults(view: &View) -> Vec<LocalOption> {
    let option = |name: &str, value| LocalOption {
        name: format!("defaults.{name}"),
        value,
    };
    vec![
        option("object_ownership", view.object_ownership.clone()),
        option("lifecycle_day", format!("{}s", view.day.millis() / 1_000)),
        option("roles_need_consent", view.roles_need_consent.to_string()),
    ]
}

/// Describes the options that differ. One that the other site does not tell is left out.
pub(crate) fn differences(here: &[LocalOption], there: &[LocalOption]) -> Vec<String> {
    let mut found = Vec::new();
    for own in here {
        let Some(other) = there.iter().find(|other| other.name == own.name) else {
            continue;
        };
        let only_here = missing(&own.value, &other.value);
        let only_there = missing(&other.value, &own.value);
        // The state of a line has little room.
        let mut sides = Vec::new();
        if !only_here.is_empty() {
            sides.push(format!("{only_here:.80} only here"));
        }
        if !only_there.is_empty() {
            sides.push(format!("{only_there:.80} only there"));
        }
        if !sides.is_empty() {
            found.push(printable(&format!("{} ({})", own.name, sides.join(", "))));
        }
    }
    found
}

/// Returns the option by which a site tells whether it encrypts by default.
pub(crate) fn encryption(encrypts: bool) -> LocalOption {
    LocalOption {
        name: ENCRYPT_OPTION.to_owned(),
        value: if encrypts { "set" } else { "" }.to_owned(),
    }
}

/// Returns whether the site with these options encrypts by default.
pub(crate) fn encrypts(options: &[LocalOption]) -> bool {
    options.contains(&encryption(true))
}

/// Tells the operator of a join that one of the two sites may bring objects in clear text.
pub(crate) fn encryption_warning(here: &[LocalOption], there: &[LocalOption]) -> Option<String> {
    (encrypts(here) != encrypts(there)).then(|| {
        "Only one of the two sites encrypted new objects, so the other site now encrypts too, unless it runs with --encrypt=false. Existing objects stay in clear text until you copy them onto themselves with `aws s3 cp --sse`.".to_owned()
    })
}

/// Returns the words that another value lacks.
fn missing(value: &str, other: &str) -> String {
    let mut words: Vec<&str> = value.split_whitespace().collect();
    words.retain(|word| !other.split_whitespace().any(|one| one == *word));
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn notify(value: &str) -> [LocalOption; 1] {
        [LocalOption {
            name: "--notify".to_owned(),
            value: value.to_owned(),
        }]
    }

    #[test]
    fn a_join_warns_unless_both_sites_encrypt_or_neither_does() {
        let (on, off) = ([encryption(true)], [encryption(false)]);
        assert!(encryption_warning(&on, &off).is_some() && encryption_warning(&off, &on).is_some());
        assert!(encryption_warning(&on, &[]).is_some() && encryption_warning(&off, &[]).is_none());
        assert!(encryption_warning(&on, &on).is_none() && encryption_warning(&off, &off).is_none());
    }

    #[test]
    fn only_values_that_one_site_lacks_are_named() {
        assert!(differences(&notify("a b"), &notify("b a")).is_empty());
        assert!(differences(&notify("a"), &[]).is_empty());
        assert_eq!(
            differences(&notify("a b"), &notify("b c")),
            ["--notify (a only here, c only there)"]
        );
    }
}
