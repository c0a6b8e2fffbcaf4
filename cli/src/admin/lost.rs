//! `cairn admin lost`.

use cairn_api::repair::LostObject;
use cairn_api::routes;

use super::Client;
use crate::Fatal;
use crate::args::LostArgs;
use crate::console::{self, printable};

/// A page takes up to five seconds, so a long search prints its position about once a minute.
const PAGES_PER_NOTICE: u64 = 12;

fn line(object: &LostObject) -> String {
    let kind = match &object.annotation {
        Some(name) => format!("{} {name}", object.kind),
        None => object.kind.clone(),
    };
    let columns = [&object.bucket, &object.key, &kind, &object.id];
    columns.map(|text| printable(text)).join("\t")
}

/// Prints the objects page by page.
pub(super) fn run(client: &Client, args: &LostArgs) -> Result<(), Fatal> {
    let fetch = |after: &str| client.request(routes::LostObjects::new().after(after));
    let (mut lost, mut checked, mut unavailable) = (0_u64, 0, 0);
    let mut page = fetch(args.after.as_deref().unwrap_or_default())?;
    for pages in 1_u64.. {
        for object in &page.objects {
            if lost == 0 {
                console::columns(&["bucket", "key", "kind", "id"]);
            }
            console::report(object, |object| console::line(line(object)));
            lost += 1;
        }
        checked += page.checked;
        unavailable += page.unavailable;
        let Some(next) = page.next else {
            break;
        };
        let place = format!(
            "{checked} checked so far (to continue: --after {})",
            printable(&next)
        );
        if pages.is_multiple_of(PAGES_PER_NOTICE) {
            console::notice(&place);
        }
        page = fetch(&next).map_err(|error| Fatal::new(place, error))?;
    }
    if unavailable > 0 {
        console::notice(format_args!(
            "damaged objects that cannot be read now, but whose shards may come back: {unavailable}. \
             `cairn admin repair` shows what they wait for"
        ));
    }
    if lost > 0 {
        let advice = "Upload the originals with `cairn cp` or `cairn sync`, or delete them";
        return Err(Fatal::new(
            "objects with lost data",
            format!("{lost}. {advice}"),
        ));
    }
    let scope = if args.after.is_some() {
        " after this position"
    } else {
        ""
    };
    console::notice(format_args!("no object{scope} is known to be lost"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_cannot_control_the_terminal_or_add_a_column() {
        let object = LostObject {
            bucket: "photos".to_owned(),
            key: "a\tb\n\x1b[2J".to_owned(),
            kind: "current".to_owned(),
            id: "null".to_owned(),
            annotation: None,
        };
        assert_eq!(line(&object), "photos\ta\\tb\\n\\u{1b}[2J\tcurrent\tnull");
    }
}
