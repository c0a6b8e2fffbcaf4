//! Elements of a policy document with their position.

use std::fmt;

use crate::fault::quoted;
use crate::json::Node;

/// A JSON value and where it is, for example at `Statement[0].Action`.
#[derive(Debug)]
pub(super) struct Element<'n> {
    path: String,
    node: &'n Node,
}

impl<'n> Element<'n> {
    pub(super) fn root(node: &'n Node) -> Self {
        Self {
            path: String::new(),
            node,
        }
    }

    /// Makes a sentence about this element.
    pub(super) fn fault(&self, end: impl fmt::Display) -> String {
        if self.path.is_empty() {
            format!("The policy {end}.")
        } else {
            format!("{} {end}.", self.path)
        }
    }

    fn wrong(&self, wanted: &str) -> String {
        let found = match self.node {
            Node::Null => "null".to_owned(),
            Node::Scalar(text) => text.clone(),
            Node::Text(text) => quoted(text),
            Node::List(_) => "a list".to_owned(),
            Node::Map(_) => "an object".to_owned(),
        };
        self.fault(format_args!("must be {wanted}, not {found}"))
    }

    /// The text of the element.
    pub(super) fn text(&self) -> Result<&'n str, String> {
        match self.node {
            Node::Text(text) => Ok(text),
            _ => Err(self.wrong("text")),
        }
    }

    /// The text of a value in a condition, which may be written without quotes.
    pub(super) fn value(&self) -> Result<&'n str, String> {
        match self.node {
            Node::Text(text) | Node::Scalar(text) => Ok(text),
            _ => Err(self.wrong("text, a number or a boolean")),
        }
    }

    pub(super) fn is_everyone(&self) -> bool {
        matches!(self.node, Node::Text(text) if text == "*")
    }

    /// The items of a list with at least one, or the element itself.
    pub(super) fn items(self) -> Result<Vec<Self>, String> {
        match self.node {
            Node::List(list) if list.is_empty() => Err(self.fault("is an empty list")),
            Node::List(list) => {
                let items = list.iter().enumerate().map(|(index, node)| Self {
                    path: format!("{}[{index}]", self.path),
                    node,
                });
                Ok(items.collect())
            }
            _ => Ok(vec![self]),
        }
    }

    /// The names and values of an object.
    pub(super) fn members(&self) -> Result<Vec<(&'n str, Self)>, String> {
        let Node::Map(map) = self.node else {
            return Err(self.wrong("an object"));
        };
        let members = map.iter().map(|(name, node)| {
            let path = if self.path.is_empty() {
                name.clone()
            } else {
                format!("{}.{name}", self.path)
            };
            (name.as_str(), Self { path, node })
        });
        Ok(members.collect())
    }

    /// The members of an object that has only these names.
    pub(super) fn known(&self, names: &[&str]) -> Result<Members<'n>, String> {
        let members = self.members()?;
        for (name, _) in &members {
            if names.contains(name) {
                continue;
            }
            let mut similar = names
                .iter()
                .filter(|known| known.eq_ignore_ascii_case(name));
            let hint = similar
                .next()
                .map(|known| format!(", which is written {known:?}"));
            let (name, hint) = (quoted(name), hint.unwrap_or_default());
            return Err(self.fault(format_args!("has the unknown element {name}{hint}")));
        }
        Ok(Members(members))
    }
}

/// The members of an object, of which each is taken once.
pub(super) struct Members<'n>(Vec<(&'n str, Element<'n>)>);

impl<'n> IntoIterator for Members<'n> {
    type Item = (&'n str, Element<'n>);
    type IntoIter = std::vec::IntoIter<Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'n> Members<'n> {
    pub(super) fn take(&mut self, name: &str) -> Option<Element<'n>> {
        let index = self.0.iter().position(|(known, _)| *known == name)?;
        Some(self.0.swap_remove(index).1)
    }
}
