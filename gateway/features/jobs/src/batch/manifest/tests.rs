use super::*;

/// Reads a list in parts of `window` bytes, as a job does.
fn read(text: &[u8], window: usize) -> Result<Vec<(String, Option<String>)>, Fault> {
    let begun = usize::try_from(begin(text)?).unwrap();
    let (columns, first) = columns(&text[begun..], "photos")?;
    let mut place = Place {
        offset: first.offset + begun as u64,
        ..first
    };
    let mut all = Vec::new();
    loop {
        let from = usize::try_from(place.offset).unwrap();
        let to = text.len().min(from + window);
        let (rows, end) = rows(&text[from..to], columns, "photos", place, to == text.len())?;
        let version = |row: &Row| row.version.map(|id| id.to_string());
        for row in &rows {
            row.key(Keys::Plain)?;
        }
        all.extend(rows.iter().map(|row| (row.key.clone(), version(row))));
        place = end;
        if to == text.len() {
            return Ok(all);
        }
    }
}

fn keys(text: &str) -> Result<Vec<String>, Fault> {
    let whole = read(text.as_bytes(), usize::MAX / 2)?;
    for window in [40, 41, 64] {
        assert_eq!(read(text.as_bytes(), window)?, whole, "{window}");
    }
    Ok(whole.into_iter().map(|(key, _)| key).collect())
}

#[test]
fn a_list_means_the_same_however_it_was_saved() {
    for text in [
        "photos,a.txt\nphotos,b c.txt\n",
        "photos,a.txt\r\nphotos,b c.txt",
        "photos,a.txt\rphotos,b c.txt\r",
        "\u{feff}photos,a.txt\n\n   \nphotos,b c.txt\n\n\n",
        "\"photos\",\"a.txt\"\n\"photos\",\"b c.txt\"\n",
        " photos,a.txt\nphotos ,\"b c.txt\" \n,,\n",
        "# old files\nphotos,a.txt\n# photos,kept\nphotos,b c.txt\n",
        "\"photos\";\"a.txt\"\r\n\"photos\";\"b c.txt\"\r\n",
        "#,key\n1,a.txt\n2,b c.txt\n",
        "photos,a.txt,\nphotos,b c.txt,null,17,2026-01-01\n",
        "photos;a.txt\nphotos;b c.txt\n",
        "photos\ta.txt\nphotos\tb c.txt\n",
        "bucket,key\nphotos,a.txt\nphotos,b c.txt\n",
        "Bucket ; Key\nphotos;a.txt\nphotos;b c.txt\n",
        "sep=;\nKey;Version ID\na.txt;\nb c.txt;\n",
        "Version Id,Object Key,Bucket\n,a.txt,photos\n,b c.txt,photos\n",
        "size,key\n1,a.txt\n2,b c.txt\n",
        "a.txt\nb c.txt",
        "sep=,\na.txt\nb c.txt",
        "\u{feff}\"a.txt\",\r\nb c.txt\r\n",
    ] {
        assert_eq!(
            keys(text),
            Ok(vec!["a.txt".into(), "b c.txt".into()]),
            "{text:?}"
        );
    }
}

#[test]
fn errors_name_their_line() {
    for (text, line, reason) in [
        ("photos,a\nother,b\n", 2, "the bucket \"other\""),
        ("Objects to delete\n\nphotos,a\n", 3, "second column"),
        ("a.txt\nb,c.txt\n", 2, "in quotes"),
        ("photos,a,17\n", 1, "\"17\" is not the id"),
        ("photos,a\nphotos,\n", 2, "no key"),
        ("bucket,key\nphotos,a\n,b\n", 3, "the bucket \"\""),
    ] {
        let fault = keys(text).unwrap_err();
        assert_eq!(fault.line, line, "{text:?}: {fault}");
        assert!(fault.reason.contains(reason), "{fault}");
    }
    assert!(begin(b"\xff\xfea\0").unwrap_err().reason.contains("UTF-16"));
    assert!(
        begin(b"\x1f\x8b\x08")
            .unwrap_err()
            .reason
            .contains("compressed")
    );
    assert!(
        read(b"a\xe9.txt\n", 99)
            .unwrap_err()
            .reason
            .contains("not UTF-8")
    );
    assert!(
        read(&[b'a'; 500], 64)
            .unwrap_err()
            .reason
            .contains("too long")
    );
}

#[test]
fn versions_are_read() {
    let id = VersionId::Null.to_string();
    let text = format!("photos,a,{id}\nphotos,b,\n");
    let read = read(text.as_bytes(), 999).unwrap();
    assert_eq!(read, [("a".into(), Some(id)), ("b".into(), None)]);
}

fn decided(text: &str) -> Result<Keys, Fault> {
    let (columns, place) = columns(text.as_bytes(), "photos")?;
    let text = &text.as_bytes()[usize::try_from(place.offset).unwrap()..];
    let (rows, _) = rows(text, columns, "photos", place, true)?;
    let mut evidence = Evidence::default();
    rows.chunks(1).for_each(|rows| evidence.add(rows));
    evidence.decide(None)
}

#[test]
fn a_list_that_could_be_encoded_or_not_is_refused() {
    for plain in ["a\nb\n", "a b\nc+d\n", "100% sure\na%20b\n", "ü\na+b\n"] {
        assert_eq!(decided(plain), Ok(Keys::Plain), "{plain:?}");
    }
    for (unclear, line) in [("a\nc+d\n", 2), ("a%20b\n", 1)] {
        assert_eq!(decided(unclear).unwrap_err().line, line);
    }
}

#[test]
fn an_encoded_key_is_decoded() {
    let row = |key: &str| Row {
        key: key.into(),
        version: None,
        is_padded: false,
        line: 7,
        end: Place::default(),
    };
    for (written, key) in [("a%20b+c%2B", "a b c+"), ("%C3%BC/x", "ü/x")] {
        assert_eq!(row(written).key(Keys::Encoded).unwrap().as_str(), key);
        assert_eq!(row(written).key(Keys::Plain).unwrap().as_str(), written);
    }
    for wrong in ["100%", "%zz", "%ff"] {
        assert_eq!(row(wrong).key(Keys::Encoded).unwrap_err().line, 7);
    }
}

#[test]
fn a_key_is_taken_exactly() {
    for (text, key) in [
        ("\"report.pdf \"\n", "report.pdf "),
        ("photos,\"\ta\u{a0}\"\r\n", "\ta\u{a0}"),
        ("\" \"\n", " "),
        ("\"a,\"\"b\"\"\r\nc\"", "a,\"b\"\r\nc"),
        ("\"#a\"\n", "#a"),
        ("5\" disk\n", "5\" disk"),
        ("sep=1.txt\n", "sep=1.txt"),
        ("key/\n", "key/"),
        ("_key\n", "_key"),
        ("photos,.key\n", ".key"),
        ("key\n\"key\"\n", "key"),
    ] {
        assert_eq!(keys(text), Ok(vec![key.into()]), "{text:?}");
    }
}

#[test]
fn a_line_with_two_readings_is_refused() {
    for (text, line, reason) in [
        ("a\r\nb \r\n", 2, "blanks"),
        ("a\rb\r\u{a0}c\r", 3, "blanks"),
        ("a\n\u{feff}b\n", 2, "blanks"),
        ("photos, \"a\"\n", 1, "blanks"),
        ("\"a\nb\"\n\"c\"d\n", 3, "closing quote"),
        ("a\n\"b\nc\n", 2, "not closed"),
        ("a\nb\rc\n", 2, "carriage return"),
        ("a,\n", 1, "second column"),
        ("key\na,b.txt\n", 2, "more columns"),
        ("key,size\na,b,7\n", 2, "more columns"),
        ("photos,a\nphotos,b,c.txt\n", 2, "not the id"),
        ("photos,key\nphotos,b\n", 1, "or the columns"),
        ("key\na\nkey\nb\n", 3, "columns again"),
        ("key,Object Key\na,b\n", 1, "two columns"),
        ("key,vid\na,0000019b5f00000000010001\n", 2, "version_id"),
        ("a\0\n\0", 1, "UTF-16"),
        ("key,versions\na,null\n", 1, "version_id"),
        ("# old\na\n", 1, "comment"),
    ] {
        let fault = keys(text).unwrap_err();
        assert_eq!(fault.line, line, "{text:?}: {fault}");
        assert!(fault.reason.contains(reason), "{text:?}: {fault}");
    }
}

#[test]
fn a_version_counts_although_the_first_line_has_none() {
    let read = read(b"photos,a\nphotos,b,null\n", 999).unwrap();
    assert_eq!(read[1], ("b".into(), Some("null".into())));
}

#[test]
fn a_wrong_key_is_found_by_the_check() {
    let too_long = format!("a\n{}\n", "b".repeat(1_025));
    for text in ["a\nb \nc\n", &too_long] {
        assert_eq!(decided(text).unwrap_err().line, 2);
    }
}

#[test]
fn a_part_can_end_at_any_byte() {
    let text = "\"ü\"\"\"\r\nä ö\r\n\"a\nb\" \r\n".repeat(4);
    let whole = read(text.as_bytes(), 999).unwrap();
    assert_eq!(whole.len(), 12);
    for window in 10..text.len() {
        assert_eq!(read(text.as_bytes(), window).unwrap(), whole, "{window}");
    }
}
