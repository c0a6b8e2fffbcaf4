//! The rules for names, paths and tags, and new IDs.

use cairn_world::{Clock, Entropy};

use super::documents::Tag;
use super::error::{IamCode, IamError};

/// The maximum length of a path.
const PATH_LEN_MAX: usize = 512;
/// The maximum number of tags of a record.
const TAGS_MAX: usize = 50;

/// Checks the name of a user, a group, a role or a policy.
///
/// # Errors
/// `ValidationError`.
pub(super) fn check_name(noun: &str, name: &str) -> Result<(), IamError> {
    let longest = match noun {
        "user" | "role" => 64,
        _ => 128,
    };
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_+=,.@-".contains(c);
    if (1..=longest).contains(&name.len()) && name.chars().all(is_allowed) {
        Ok(())
    } else {
        Err(IamError::invalid(format!(
            "The name of a {noun} has 1 to {longest} characters: letters, digits and _+=,.@-"
        )))
    }
}

/// Checks a path.
///
/// # Errors
/// `ValidationError`.
pub(super) fn check_path(path: &str) -> Result<(), IamError> {
    let is_path = path.len() <= PATH_LEN_MAX && path.starts_with('/') && path.ends_with('/');
    if is_path && path.bytes().all(|byte| byte.is_ascii_graphic()) {
        Ok(())
    } else {
        Err(IamError::invalid(
            "A path begins and ends with a slash and has at most 512 visible ASCII characters.",
        ))
    }
}

/// What the key and the value of a tag may be.
pub(crate) const TAG_RULE: &str =
    "A tag has a key of 1 to 128 and a value of at most 256 letters, digits, spaces and _.:/=+-@";

/// Returns whether a tag follows [`TAG_RULE`].
pub(crate) fn is_tag(key: &str, value: &str) -> bool {
    let is_allowed = |c: char| c.is_alphanumeric() || " _.:/=+-@".contains(c);
    (1..=128).contains(&key.chars().count())
        && value.chars().count() <= 256
        && key.chars().chain(value.chars()).all(is_allowed)
}

/// Adds tags, or replaces the values of tags with these keys.
///
/// # Errors
/// `ValidationError`, `InvalidInput` for a repeated key, `LimitExceeded`.
pub(super) fn add_tags(tags: &mut Vec<Tag>, new: &[Tag]) -> Result<(), IamError> {
    let too_many = || {
        let message = format!("A record has at most {TAGS_MAX} tags.");
        Err(IamError::new(IamCode::LimitExceeded, message))
    };
    if new.len() > TAGS_MAX {
        return too_many();
    }
    let is_same = |one: &Tag, other: &Tag| one.key.to_lowercase() == other.key.to_lowercase();
    for (index, tag) in new.iter().enumerate() {
        if !is_tag(&tag.key, &tag.value) {
            return Err(IamError::invalid(TAG_RULE));
        }
        if new.iter().take(index).any(|other| is_same(other, tag)) {
            let message = format!("The tag key {} is repeated.", tag.key);
            return Err(IamError::new(IamCode::InvalidInput, message));
        }
    }
    for tag in new {
        match tags.iter_mut().find(|known| is_same(known, tag)) {
            Some(known) => known.clone_from(tag),
            None => tags.push(tag.clone()),
        }
    }
    if tags.len() > TAGS_MAX {
        too_many()
    } else {
        Ok(())
    }
}

/// The time of a request, and random bytes for the IDs and keys that it creates.
#[derive(Clone, Copy)]
pub struct Stamp {
    /// The time in milliseconds since 1970.
    pub now_ms: u64,
    random: [u8; 57],
}

impl std::fmt::Debug for Stamp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Stamp({})", self.now_ms)
    }
}

impl Stamp {
    pub(crate) fn draw(clock: &dyn Clock, entropy: &dyn Entropy) -> Self {
        let mut random = [0; 57];
        entropy.fill(&mut random);
        Self {
            now_ms: clock.wall(),
            random,
        }
    }

    /// Returns the unique ID of a new record, with the prefix that AWS uses for its kind.
    #[must_use]
    pub fn id(&self, prefix: &str) -> String {
        prefix.to_owned() + &self.letters(0, 17)
    }

    /// Returns a new access key ID.
    #[must_use]
    pub fn access_key(&self) -> String {
        "AKIA".to_owned() + &self.letters(0, 16)
    }

    /// Returns a new secret key, with 200 random bits.
    #[must_use]
    pub fn secret_key(&self) -> String {
        self.letters(17, 40).to_ascii_lowercase()
    }

    fn letters(&self, skipped: usize, length: usize) -> String {
        letters(self.random.iter().skip(skipped).take(length))
    }
}

/// Returns a character of base32 for each random byte. IDs and keys of AWS have these characters too.
pub(crate) fn letters<'b>(random: impl Iterator<Item = &'b u8>) -> String {
    // 32 divides 256, so every character is equally likely.
    const ALPHABET: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
    let letter = |byte: &u8| ALPHABET.get(usize::from(*byte % 32)).copied();
    random.filter_map(letter).map(char::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_paths_have_the_limits_of_aws() {
        for (noun, longest) in [("user", 64), ("role", 64), ("group", 128), ("policy", 128)] {
            assert_eq!(check_name(noun, &"x".repeat(longest)), Ok(()));
            assert!(check_name(noun, &"x".repeat(longest + 1)).is_err());
        }
        assert_eq!(check_name("user", "a_+=,.@-9"), Ok(()));
        for wrong in ["", "a b", "a/b", "é", ":root"] {
            assert!(check_name("user", wrong).is_err(), "{wrong}");
        }
        for (path, is_valid) in [
            ("/", true),
            ("/a/b/", true),
            ("a/", false),
            ("/a", false),
            ("/ /", false),
        ] {
            assert_eq!(check_path(path).is_ok(), is_valid, "{path}");
        }
    }

    #[test]
    fn tags_are_replaced_by_key_and_limited() {
        let tag = |key: &str, value: &str| Tag {
            key: key.to_owned(),
            value: value.to_owned(),
        };
        let mut tags = vec![tag("Team", "a")];
        add_tags(&mut tags, &[tag("team", "b"), tag("x", "")]).unwrap();
        assert_eq!(tags, [tag("team", "b"), tag("x", "")]);
        assert!(add_tags(&mut tags, &[tag("y", "1"), tag("Y", "2")]).is_err());
        assert!(add_tags(&mut tags, &[tag("", "1")]).is_err());
        let refused = add_tags(&mut tags, &vec![tag("y", "1"); TAGS_MAX + 1]).unwrap_err();
        assert!(format!("{refused:?}").contains("at most 50"), "{refused:?}");
        let many: Vec<Tag> = (0..49).map(|number| tag(&number.to_string(), "")).collect();
        assert!(add_tags(&mut tags.clone(), &many).is_err());
        assert!(add_tags(&mut tags, &many[1..]).is_ok());
    }

    #[test]
    fn ids_and_keys_share_no_random_bytes() {
        let mut random = [0; 57];
        random
            .iter_mut()
            .zip(0..)
            .for_each(|(byte, number)| *byte = number);
        let stamp = Stamp { now_ms: 1, random };
        assert_eq!(stamp.id("AIDA"), "AIDAABCDEFGHIJKLMNOPQ");
        assert_eq!(stamp.access_key(), "AKIAABCDEFGHIJKLMNOP");
        assert_eq!(stamp.secret_key().len(), 40);
        assert!(stamp.secret_key().starts_with("rst"));
        assert_eq!(format!("{stamp:?}"), "Stamp(1)");
    }
}
