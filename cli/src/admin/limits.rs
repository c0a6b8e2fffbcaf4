//! `cairn admin limit`.

use cairn_api::accounts::{NewRateLimit, RateLimit, RateLimits};
use cairn_api::routes;

use super::Client;
use crate::args::{LimitCommand, SizeArgs};
use crate::{Fatal, console};

pub(super) fn run(client: &Client, command: LimitCommand) -> Result<(), Fatal> {
    console::columns(&["applies to", "requests", "bandwidth"]);
    match command {
        LimitCommand::Show { account, sizes } => {
            console::report(
                &client.request(routes::RateLimits::new(&account))?,
                |found: &RateLimits| {
                    if found.limits.is_empty() {
                        console::line(console::either(
                            "The account has no rate limits.",
                            "no limits",
                        ));
                    }
                    found.limits.iter().for_each(|limit| print(limit, sizes));
                },
            );
        }
        LimitCommand::Set(args) => {
            let new = NewRateLimit {
                access_key: args.access_key,
                requests_per_second: args.requests,
                bytes_per_second: args.bytes,
            };
            let limit = client.submit(routes::SetRateLimit::new(&args.account), &new)?;
            console::report(&limit, |limit| print(limit, SizeArgs::default()));
        }
        LimitCommand::Clear {
            account,
            access_key,
        } => {
            let none = NewRateLimit {
                access_key,
                ..NewRateLimit::default()
            };
            let limit = client.submit(routes::SetRateLimit::new(&account), &none)?;
            console::report(&limit, |_| console::line("removed"));
        }
    }
    Ok(())
}

fn print(limit: &RateLimit, sizes: SizeArgs) {
    let of = limit.access_key.as_deref().unwrap_or("the account");
    let requests = limit
        .requests_per_second
        .map_or_else(|| "-".to_owned(), |n| n.to_string());
    let bytes = limit
        .bytes_per_second
        .map_or_else(|| "- bytes".to_owned(), |n| sizes.with_unit(n));
    console::line(format_args!("{of}\t{requests} requests/s\t{bytes}/s"));
}
