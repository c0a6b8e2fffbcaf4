use proptest::prelude::*;
use serde::Deserialize;

use super::*;
use crate::error::Code;
use crate::xml::write::{self, Writer};

#[derive(Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Root {
    #[serde(rename = "Key", default)]
    keys: Vec<String>,
    #[serde(rename = "Quiet")]
    quiet: Option<String>,
}

fn keys(text: &str) -> Result<Vec<String>, S3Error> {
    document::<Root>(text.as_bytes(), "Root").map(|root| root.keys)
}

fn refused(text: &str) {
    let error = keys(text).unwrap_err();
    assert_eq!(error.code(), Code::MalformedXML, "{text}");
}

#[test]
fn whitespace_references_and_cdata_keep_their_text() {
    let text = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Root><Key> a\n</Key>\
                <Key>&#13;&#x1;&lt;&#128512;</Key><Key><![CDATA[<&]]></Key></Root>\n";
    assert_eq!(keys(text).unwrap(), [" a\n", "\r\u{1}<😀", "<&"]);
}

#[test]
fn namespaces_prefixes_and_order_do_not_matter() {
    let text = "<Root xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">\
                <Key>a</Key><Quiet>true</Quiet><Key>b</Key></Root>";
    assert_eq!(keys(text).unwrap(), ["a", "b"]);
    assert_eq!(keys("\u{feff}<Root/>").unwrap(), Vec::<String>::new());
    assert_eq!(
        keys("<Root></Root><!-- end -->").unwrap(),
        Vec::<String>::new()
    );
}

#[test]
fn every_element_can_declare_namespaces() {
    let declarations = [
        "",
        " xmlns=''",
        " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"",
        "\n xmlns:xsi = 'http://www.w3.org/2001/XMLSchema-instance' xmlns:é=\"é>'&amp;\" ",
    ];
    for outer in declarations {
        for inner in declarations {
            let text = format!(
                "\u{feff}<?xml version='1.0'?>\n<Outer{outer}> <Root{inner}><Key{outer}> xmlns='é'</Key></Root><Root{inner}/></Outer>"
            );
            let read: Outer = document(text.as_bytes(), "Outer").unwrap();
            let keys: Vec<_> = read.roots.into_iter().map(|root| root.keys).collect();
            assert_eq!(keys, [vec![" xmlns='é'"], vec![]], "{text}");
        }
    }
    let prefixed = "<s3:Root xmlns:s3='a'><s3:Key>b</s3:Key></s3:Root>";
    assert_eq!(keys(prefixed).unwrap(), ["b"]);
    refused("<Root xmlns='a' other='b'/>");
    refused("<Root xmlns=a/>");
}

#[test]
fn nul_is_refused_in_every_form() {
    refused("<Root><Key>a\0</Key></Root>");
    refused("<Root><Key><![CDATA[a\0]]></Key></Root>");
    refused("<Root><Key>a&#0;</Key></Root>");
}

#[test]
fn a_wrong_root_is_refused() {
    refused("<Wrong><Key>a</Key></Wrong>");
    refused("<root/>");
    refused("<Wrong/>");
}

#[test]
fn unknown_elements_are_refused() {
    refused("<Root><Key>a</Key><Invented/></Root>");
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Outer {
    #[serde(rename = "Root", default)]
    roots: Vec<Root>,
    #[serde(rename = "Note")]
    note: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Single {
    #[serde(rename = "Payer")]
    _payer: Option<String>,
}

#[test]
fn the_namespace_is_no_element_that_was_expected() {
    let error = document::<Single>(b"<Single><Pay/></Single>", "Single").unwrap_err();
    assert!(error.message().ends_with("expected `Payer`"), "{error}");
}

#[test]
fn a_refusal_says_where_and_what_was_expected() {
    for (text, place, expected) in [
        ("<Wrong/>", "line 1, column 1", "<Outer>"),
        ("", "line 1, column 1", "<Outer>"),
        ("<Outer/><Outer/>", "line 1, column 9", "<Outer>"),
        (
            "<Outer>\r\n  <Root>\r\n</Outer>",
            "line 3, column 1",
            "</Root>",
        ),
        (
            "<Outer>\n <Invented/>\n</Outer>",
            "line 2, column 2",
            "`Root` or `Note`",
        ),
        // The first key is allowed. serde detects the error only after the second `Root`.
        (
            "<Outer><Root><Key>é</Key></Root><Key>a</Key><Root/></Outer>",
            "line 1, column 33",
            "`Root` or `Note`",
        ),
        (
            "<Outer>\n<!DOCTYPE a></Outer>",
            "line 2, column 1",
            "document type",
        ),
    ] {
        let error = document::<Outer>(text.as_bytes(), "Outer").unwrap_err();
        let message = error.message();
        let begins = Code::MalformedXML.message();
        assert!(message.starts_with(begins), "{message}");
        assert!(message.contains(place), "{text}: {message}");
        assert!(message.contains(expected), "{text}: {message}");
    }
    let latin = document::<Root>(b"<Root>\n<Key>\xe9</Key></Root>", "Root").unwrap_err();
    assert!(
        latin
            .message()
            .ends_with("line 2, column 6: the document is not UTF-8"),
        "{latin}"
    );
    let long = format!("<{}/>", "a".repeat(5_000));
    assert!(keys(&long).unwrap_err().message().len() < 500);
}

#[test]
fn a_document_type_is_refused() {
    refused("<!DOCTYPE Root><Root/>");
    refused("<!DOCTYPE r [<!ENTITY a \"aaaa\"><!ENTITY b \"&a;&a;\">]><Root><Key>&b;</Key></Root>");
    refused("<!DOCTYPE r [<!ENTITY x SYSTEM \"file:///etc/passwd\">]><Root><Key>&x;</Key></Root>");
    refused("<Root><Key>&undefined;</Key></Root>");
}

#[test]
fn deep_nesting_is_refused() {
    let nested = |depth: usize| {
        format!(
            "<Root>{}{}</Root>",
            "<a>".repeat(depth - 1),
            "</a>".repeat(depth - 1)
        )
    };
    assert!(check(&nested(XML_DEPTH_MAX), "Root").is_ok());
    // The first pass refuses the document, before serde parses it.
    assert!(check(&nested(XML_DEPTH_MAX + 1), "Root").is_err());
    refused(&nested(100_000));
}

#[test]
fn malformed_documents_are_refused() {
    for text in [
        "",
        " ",
        "text",
        "<Root>",
        "</Root>",
        "<Root/><Root/>",
        "<Root/>more",
        "<Root><Key></Root>",
        "<Root><Key>a</Key>",
        "<Root a></Root>",
        "<![CDATA[x]]><Root/>",
        "<Root>\0",
        "&lt;<Root/>",
        "<Root><Key><Deep>a</Deep></Key></Root>",
    ] {
        refused(text);
    }
    assert!(document::<Root>(b"<Root><Key>\xff</Key></Root>", "Root").is_err());
}

fn written(texts: &[String]) -> Vec<u8> {
    let all = |xml: &mut Writer| texts.iter().for_each(|text| xml.text("Key", text));
    write::document("Root", all).to_vec()
}

#[test]
fn the_writer_leaves_nothing_a_parser_would_change() {
    let text =
        String::from_utf8(written(&["\r\n\t<>&\"'\u{1}\u{85}\u{ffff}é".to_owned()])).unwrap();
    assert!(text.contains("<Key>&#xD;\n\t&lt;&gt;&amp;&quot;'&#x1;&#x85;&#xFFFF;é</Key>"));
}

#[test]
fn the_writer_closes_what_it_opens() {
    let bytes = write::document("Root", |xml| {
        xml.nest("A", |xml| {
            xml.number("N", 5);
            xml.flag("F", true);
            xml.optional("O", None);
            xml.optional("P", Some("p"));
            xml.nest("E", |_| {});
        });
        xml.bare("&");
    });
    let text = std::str::from_utf8(&bytes).unwrap();
    let (_, root) = text.split_once('\n').unwrap();
    assert_eq!(
        root,
        "<Root xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"><A><N>5</N><F>true</F><P>p</P>\
         <E></E></A>&amp;</Root>"
    );
}

proptest! {
    #[test]
    fn written_values_are_read_back(
        texts in proptest::collection::vec("[^\0]{0,20}", 0..4),
        odd in proptest::collection::vec("[\u{1}-\u{20}\u{7f}-\u{a0}\u{2028}\u{fffe}\u{ffff}🦀<>&\"']{0,10}", 0..4),
    ) {
        let texts = [texts, odd].concat();
        let read: Root = document(&written(&texts), "Root").unwrap();
        prop_assert_eq!(read.keys, texts);
    }

    #[test]
    fn random_input_never_panics(text: String, tags in "(<[/!?]?[A-Za-z&;#\\[\\]\" =-]{0,8}>?){0,12}") {
        let _ = keys(&text);
        let _ = keys(&tags);
        let _ = keys(&format!("<Root>{tags}</Root>"));
    }

    #[test]
    fn random_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..60)) {
        let _ = document::<Root>(&bytes, "Root");
    }
}
