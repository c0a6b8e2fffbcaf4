//! Backups over HTTP. The fake of the metadata has a short text instead of a snapshot.

use cairn_wire::backup::{Decoder, Head, MAGIC, Piece};
use http::Method;

use crate::fakes::{Got, Site};

async fn backup(site: &Site, user: &str) -> Got {
    let call = site.call_as(user, Method::GET, "/v1/backup", &[], "");
    call.await
}

fn pieces(file: &[u8]) -> Vec<Piece> {
    let mut rest = file.strip_prefix(&MAGIC).unwrap();
    let (mut decoder, mut pieces) = (Decoder::default(), Vec::new());
    while let Some((head, after)) = rest.split_first_chunk() {
        let head = Head::decode(*head).unwrap();
        let (body, after) = after.split_at(head.body_len);
        pieces.push(decoder.piece(head, body).unwrap());
        rest = after;
    }
    pieces
}

#[tokio::test]
async fn the_operator_gets_a_complete_backup() {
    let site = Site::new(1, 0);
    let got = backup(&site, "root").await;
    assert_eq!(got.status, 200);
    assert!(got.whole);
    let expected = [Piece::Part(b"a snapshot".to_vec()), Piece::End];
    assert_eq!(pieces(&got.body), expected);
}

#[tokio::test]
async fn nobody_else_gets_one() {
    let site = Site::new(1, 0);
    let refused = backup(&site, "alice").await;
    assert_eq!(refused.status, 403, "{}", refused.text());
}

#[tokio::test]
async fn only_the_operator_reads_a_range_of_a_checkpoint() {
    let site = Site::new(1, 0);
    let path = "/v1/backup/checkpoint?id=7&offset=2&length=4";
    let got = site.call_as("root", Method::GET, path, &[], "").await;
    assert_eq!(
        pieces(&got.body),
        [Piece::Part(b"snap".to_vec()), Piece::End]
    );
    assert_eq!(
        site.call_as("alice", Method::GET, path, &[], "")
            .await
            .status,
        403
    );
    let wrong = "/v1/backup/checkpoint?offset=-1";
    assert_eq!(
        site.call_as("root", Method::GET, wrong, &[], "")
            .await
            .status,
        400
    );
}
