//! The routes of the JSON API, with one module for each tag of the OpenAPI document.
//!
//! A declaration has a comment, the method, the path and the successful response, and then these lines:
//!
//! | Line | Meaning | Options are the methods of |
//! |---|---|---|
//! | `access` | Who may call the route | `Admission` |
//! | `path` | A parameter of the path, with an example | `Parameter` |
//! | `query` | A parameter of the query, with its type and possibly an example | `Parameter` |
//! | `request` | The type of the body, possibly with an example | `Content` |
//! | `response` | A further response. Errors in JSON need no line. | `Content` |
//!
//! It becomes a type that implements [`Route`](crate::route::Route). `new` takes the parameters of the path, and each
//! parameter of the query has a method: `RemoveSite::new("west").force(true)`. A route without parameters is a unit struct.

use crate::route::Declaration;

/// Defines the type of a route.
macro_rules! route_type {
    ($comment:expr, $name:ident [] []) => {
        #[doc = $comment]
        #[derive(Clone, Copy, Debug)]
        pub struct $name;

        impl $name {
            const fn new() -> Self {
                Self
            }

            const fn query(&self) -> &[(&'static str, String)] {
                &[]
            }
        }
    };
    ($comment:expr, $name:ident [$($segment:ident)*] [$($parameter:ident: $kind:ty,)*]) => {
        #[doc = $comment]
        #[derive(Clone, Debug, Default)]
        pub struct $name {
            $(pub $segment: String,)*
            query: Vec<(&'static str, String)>,
        }

        impl $name {
            /// Takes the parameters of the path.
            pub fn new($($segment: &str),*) -> Self {
                Self { $($segment: $segment.to_owned(),)* query: Vec::new() }
            }

            $(
                /// Adds this parameter to the query.
                pub fn $parameter(mut self, value: $kind) -> Self {
                    self.query.push((stringify!($parameter), value.to_string()));
                    self
                }
            )*

            fn query(&self) -> &[(&'static str, String)] {
                &self.query
            }
        }
    };
}

macro_rules! request_type {
    () => {
        $crate::route::NoContent
    };
    ($request:ty) => {
        $request
    };
}

/// Declares the routes of a tag, and lists them in a constant.
macro_rules! routes {
    (tag $tag:literal as $list:ident; $(
        $(#[doc = $line:literal])+
        $name:ident: $method:ident $path:literal -> $status:literal $response:ty $(, $option:ident $values:tt)*;
        access $access:ident $(($action:ident))? $(, $rule:ident $rule_values:tt)*;
        $(path $segment:ident = $segment_example:literal $(, $segment_option:ident $segment_values:tt)*;)*
        $(query $parameter:ident: $kind:ty $(= $example:literal)? $(, $query_option:ident $query_values:tt)*;)*
        $(request $request:ty $(= $request_example:tt)? $(, $request_option:ident $request_values:tt)*;)?
        $(response $other_status:literal $other:ty $(, $other_option:ident $other_values:tt)*;)*
    )*) => {
        pub(super) const $list: &[&$crate::route::Declaration] =
            &[$(<$name as $crate::route::Route>::DECLARATION),*];

        $(
            route_type!(concat!($($line, "\n"),+), $name [$($segment)*] [$($parameter: $kind,)*]);

            impl $crate::route::Route for $name {
                type Request = request_type!($($request)?);
                type Response = $response;

                const DECLARATION: &'static $crate::route::Declaration = {
                    use $crate::route::{Access, Admission, Content, Declaration, Method};
                    &Declaration {
                        name: stringify!($name),
                        method: Method::$method,
                        path: $path,
                        admission: Admission::new(Access::$access $((cairn_model::OperatorAction::$action))?)
                            $(.$rule $rule_values)*,
                        status: $status,
                        tag: $tag,
                        comment: concat!($($line, "\n"),+),
                        path_parameters: &[$(
                            $crate::route::Parameter::new::<&str>(stringify!($segment), stringify!($segment_example))
                                .required() $(.$segment_option $segment_values)*
                        ),*],
                        query_parameters: &[$(
                            $crate::route::Parameter::new::<$kind>(stringify!($parameter), stringify!($($example)?))
                                $(.$query_option $query_values)*
                        ),*],
                        request: &[$(
                            Content::new::<$request>(stringify!($($request_example)?))
                                $(.$request_option $request_values)*
                        )?],
                        responses: &[
                            ($status, Content::new::<$response>("") $(.$option $values)*),
                            $(($other_status, Content::new::<$other>("") $(.$other_option $other_values)*),)*
                        ],
                    }
                };

                fn from_path(_parameter: &dyn Fn(&str) -> String) -> Self {
                    Self::new($(&_parameter(stringify!($segment))),*)
                }

                fn target(&self) -> String {
                    Self::DECLARATION.target(&[$((stringify!($segment), &self.$segment)),*], self.query())
                }
            }
        )*
    };
}

mod accounts;
mod backups;
mod callers;
mod changes;
mod cluster;
mod jobs;
mod keys;
mod receipts;
mod replication;
mod sites;
mod snapshots;
mod usage;

pub use self::accounts::*;
pub use self::backups::*;
pub use self::callers::*;
pub use self::changes::*;
pub use self::cluster::*;
pub use self::jobs::*;
pub use self::keys::*;
pub use self::receipts::*;
pub use self::replication::*;
pub use self::sites::*;
pub use self::snapshots::*;
pub use self::usage::*;

/// The maximum length of the list of all IAM records of an account, or of their omissions.
const RECORDS_LEN_MAX: u64 = 4 << 20;
const NEXT_PAGE: &str = "The `next` of the previous page.";

/// Returns all routes. A test calls them with their examples in this order, so what creates a thing precedes what uses it.
pub fn all() -> impl Iterator<Item = &'static Declaration> {
    let tags = [
        CALLERS_ROUTES,
        ACCOUNTS_ROUTES,
        KEYS_ROUTES,
        USAGE_ROUTES,
        SNAPSHOTS_ROUTES,
        REPLICATION_ROUTES,
        SITES_ROUTES,
        RECEIPTS_ROUTES,
        JOBS_ROUTES,
        CHANGES_ROUTES,
        BACKUPS_ROUTES,
        CLUSTER_ROUTES,
    ];
    tags.into_iter().flatten().copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::route::Route as _;

    #[test]
    fn a_target_has_its_parameters_encoded() {
        assert_eq!(ListUsers::new().target(), "/v1/users");
        assert_eq!(
            DiffSnapshot::new("my-photos", "{bucket}/..")
                .prefix("a&b ")
                .to("c")
                .target(),
            "/v1/buckets/my-photos/snapshots/%7Bbucket%7D%2F%2E%2E/diff?prefix=a%26b%20&to=c"
        );
        assert_eq!(ShowKey::new("vault/a?").target(), "/v1/keys/vault/a%3F");
    }

    #[test]
    fn each_parameter_of_a_path_is_declared_in_its_order() {
        for route in all() {
            let segments = route
                .path
                .split('/')
                .filter(|segment| segment.starts_with('{'));
            let names = segments.map(|segment| segment.trim_matches(['{', '*', '}']));
            let declared = route.path_parameters.iter().map(|parameter| parameter.name);
            assert!(names.eq(declared), "{}", route.name);
        }
    }
}
