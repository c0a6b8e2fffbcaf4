//! Acknowledged objects survive `kill -9`, and the loss of disks and machines.

use std::sync::mpsc;

use cairn_compat_suite::Call;
use cairn_tests::content::Piece;
use cairn_tests::objects::Objects;
use cairn_tests::oracle::Answer;
use cairn_tests::patience::HANG_LIMIT;
use cairn_tests::s3;
use cairn_tests::server::free_port;

use crate::new_site;

/// Objects that are stored in the metadata, as copies, in one stripe and in several stripes.
const LENGTHS: [usize; 4] = [100, 20_000, 300_001, 5 << 20];

#[test]
fn a_kill_during_uploads_loses_no_acknowledged_object_and_leaves_no_partial_one() {
    const BEFORE_KILL: usize = 10;
    let site = new_site(1);
    let server = site.start();
    let client = server.client.with_patience(HANG_LIMIT);
    s3::make_bucket(&client, "kept");
    let path = |piece: Piece| format!("kept/{}", piece.seed);

    let (sender, acknowledged) = mpsc::channel();
    let writer = std::thread::spawn(move || {
        let mut uploads = Vec::new();
        for (seed, length) in (0..1_000).zip(LENGTHS.into_iter().cycle()) {
            let piece = Piece { seed, length };
            let response = client.send(&s3::put(&path(piece), piece.bytes()));
            let answer = s3::answer(&response);
            uploads.push((piece, answer));
            if answer == Answer::Acknowledged {
                sender.send(()).unwrap();
            } else if response.is_err() {
                break;
            }
        }
        uploads
    });
    assert_eq!(acknowledged.iter().take(BEFORE_KILL).count(), BEFORE_KILL);
    server.kill_nine();
    let uploads = writer.join().unwrap();

    let server = site.start();
    for (piece, answer) in uploads {
        let response = s3::send_when_available(&server.client, &Call::new("GET", &path(piece)));
        match response.status {
            200 => assert!(response.body == piece.bytes(), "{piece:?} has other bytes"),
            404 => assert_ne!(answer, Answer::Acknowledged, "{piece:?} is lost"),
            status => panic!("{piece:?}: {status} {}", response.text()),
        }
    }
}

#[test]
fn a_server_with_three_disks_loses_one() {
    let site = new_site(3);
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &LENGTHS);
    server.kill_nine();
    site.lose_disk(0);
    objects.must_be_there(&site.start().client, HANG_LIMIT, "without the first disk");
}

#[test]
fn a_cluster_of_three_serves_reads_and_writes_without_its_founder() {
    let mut peers = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
    // The first address founds the cluster, and is its first leader.
    peers.sort();
    let machines = peers.each_ref().map(|address| {
        let mut site = new_site(1);
        let secret = site.home().join("secret");
        std::fs::write(&secret, "0123456789abcdef0123456789abcdef").unwrap();
        site.add_arguments(&["--advertise", address, "--peers", &peers.join(",")]);
        site.add_arguments(&["--cluster-secret-file", secret.to_str().unwrap()]);
        site
    });
    let [founder, second, third] = machines.each_ref().map(|site| site.launch());
    for server in [&founder, &second, &third] {
        server.wait_for_writes();
    }
    founder.wait_for_members(3, 3);
    let mut objects = Objects::new(&founder.client, "kept");
    objects.write(&founder.client, &LENGTHS);

    founder.kill_nine();
    objects.must_be_there(&second.client, HANG_LIMIT, "without the founder");
    objects.write(&second.client, &LENGTHS);
    objects.must_be_there(&third.client, HANG_LIMIT, "written without the founder");
}
