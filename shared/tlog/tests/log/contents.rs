//! The digests of contents.

use cairn_digest::Sha256;
use cairn_model::limits::MIB;
use cairn_tlog::Entry;
use cairn_tlog::content::{Cut, Digest, likely_cuts};

#[test]
fn a_digest_follows_the_borders_of_chunks_and_parts() {
    let digest = |cut, bytes: &[u8]| {
        let mut digest = Digest::new(cut);
        bytes
            .chunks(1_000_003)
            .for_each(|piece| digest.update(piece));
        digest.finish()
    };
    let of_all = |hashes: &[[u8; 32]]| Sha256::of(hashes.concat());
    let bytes = vec![7; 18 << 20];
    let of = |mib: usize| Sha256::of(&bytes[..mib << 20]);
    assert_eq!(digest(Cut::Whole, &bytes), hex::encode(of(18)));
    assert_eq!(digest(Cut::Chunks, &bytes[..16 << 20]), hex::encode(of(16)));
    assert_eq!(
        digest(Cut::Chunks, &bytes),
        hex::encode(of_all(&[of(16), of(2)]))
    );
    assert_eq!(digest(Cut::Chunks, b""), hex::encode(of(0)));
    assert_eq!(
        digest(Cut::Parts(9 * MIB), &bytes),
        hex::encode(of_all(&[of(9), of(9)]))
    );
    let long_part = of_all(&[of(16), of(1)]);
    assert_eq!(
        digest(Cut::Parts(17 * MIB), &bytes),
        hex::encode(of_all(&[long_part, of(1)]))
    );
}

#[test]
fn the_length_of_parts_is_guessed_from_their_number() {
    let entry = Entry {
        size: Some(20 * MIB),
        etag: "0a-3".to_owned(),
        ..Entry::default()
    };
    let parts = [8, 7, 9].map(|mib| Cut::Parts(mib * MIB));
    assert_eq!(
        likely_cuts(&entry),
        [&parts[..], &[Cut::Chunks, Cut::Whole]].concat()
    );
}

#[test]
fn the_hashes_of_the_chunks_of_an_object_do_not_pass_for_its_content() {
    let chunks = [[1; 32], [2; 32]];
    let hashes: Vec<u8> = chunks.map(Sha256::of).concat();
    let digest = hex::encode(Sha256::of(&hashes));
    let entry = Entry {
        size: Some(64),
        etag: format!("{digest}-2"),
        ..Entry::default()
    };
    let fits = |file: &[u8]| {
        likely_cuts(&entry).into_iter().any(|cut| {
            let mut of_file = Digest::new(cut);
            of_file.update(file);
            of_file.finish() == digest
        })
    };
    assert!(fits(&chunks.concat()));
    assert!(!fits(&hashes));
}
