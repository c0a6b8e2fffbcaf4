//! `GET`, `PUT` and `DELETE` of `/bucket?inventory&id=…`, and the list `/bucket?inventory`

use cairn_objects::settings::InventoryConfiguration;

use super::Response;
use super::bucket_setting::{Xml, write_content};
use super::reply;
use crate::error::{Code, S3Error};
use crate::xml::write::{self, Writer};

/// Parses the configuration of an inventory. `id` is the one in the URL.
///
/// # Errors
/// Those of [`InventoryConfiguration::read`].
pub fn parse(document: &[u8], id: &str) -> Result<InventoryConfiguration, S3Error> {
    InventoryConfiguration::read(&Xml(document), id)
}

/// Renders the configuration of an inventory.
///
/// # Errors
/// `InternalError` for a configuration that JSON cannot represent, which is a bug.
pub fn render(configuration: &InventoryConfiguration) -> Result<Response, S3Error> {
    let json = to_json(configuration)?;
    let document = write::document("InventoryConfiguration", |xml| write_content(xml, &json));
    Ok(reply::xml(document))
}

/// Renders a page of the inventories of a bucket. `asked` is the continuation token of the request, and `next` that of
/// the next page.
///
/// # Errors
/// As [`render`].
pub fn render_list<'a>(
    configurations: impl IntoIterator<Item = &'a InventoryConfiguration>,
    asked: Option<&str>,
    next: Option<&str>,
) -> Result<Response, S3Error> {
    let all = configurations.into_iter().map(to_json);
    let all = all.collect::<Result<Vec<_>, _>>()?;
    let document = write::document("ListInventoryConfigurationsResult", |xml| {
        xml.optional("ContinuationToken", asked);
        for json in &all {
            let content = |xml: &mut Writer| write_content(xml, json);
            xml.nest("InventoryConfiguration", content);
        }
        xml.flag("IsTruncated", next.is_some());
        xml.optional("NextContinuationToken", next);
    });
    Ok(reply::xml(document))
}

fn to_json(configuration: &InventoryConfiguration) -> Result<serde_json::Value, S3Error> {
    serde_json::to_value(configuration).map_err(|_| S3Error::new(Code::InternalError))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTENT: &str = "<Destination><S3BucketDestination><Bucket>arn:aws:s3:::reports</Bucket>\
                           <Encryption><SSE-S3></SSE-S3></Encryption><Format>CSV</Format></S3BucketDestination>\
                           </Destination><Filter><Prefix> a</Prefix></Filter><Id>one</Id>\
                           <IncludedObjectVersions>All</IncludedObjectVersions><IsEnabled>true</IsEnabled>\
                           <OptionalFields><Field>Size</Field><Field>ETag</Field></OptionalFields>\
                           <Schedule><Frequency>Weekly</Frequency></Schedule>";

    #[test]
    fn a_configuration_keeps_its_content() {
        let document = format!("<InventoryConfiguration>{CONTENT}</InventoryConfiguration>");
        let read = parse(document.as_bytes(), "one").unwrap();
        let text = |response: Response| String::from_utf8(response.body().to_vec()).unwrap();
        assert!(text(render(&read).unwrap()).contains(CONTENT));
        let list = text(render_list([&read], None, Some("one")).unwrap());
        assert!(list.contains(&document), "{list}");
        assert!(list.contains("<NextContinuationToken>one</NextContinuationToken>"));
        let refused = parse(document.as_bytes(), "two").unwrap_err();
        assert_eq!(refused.code(), Code::IdMismatch);
    }
}
