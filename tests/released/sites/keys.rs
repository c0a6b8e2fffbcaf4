//! A site of a release refuses the credentials whose limits it does not know.

use cairn_model::format_version::FEATURE_LEVEL;
use cairn_tests::binary;
use cairn_tests::sites::{SitePair, iam};

use super::*;
use crate::organisations::{add_user, as_key, manage, reading, with_key};

#[test]
#[ignore = "long: needs a release; iam::service_accounts::tests checks the records"]
fn a_released_site_refuses_service_accounts_expired_keys_and_sessions_without_a_role() {
    let Some(released) = binary::released() else {
        return;
    };
    let mut sites = [new_directory(), new_directory()];
    let [east_address, west_address] = sites.each_mut().map(listen);
    let [east_site, west_site] = &mut sites;
    east_site.program = Some(released.clone());
    west_site.program = Some(released);
    let (east, west) = (east_site.start(), west_site.start());
    let pair = SitePair {
        east: as_released(&east),
        west: as_released(&west),
    };
    pair.join(&[east_address], &[west_address]);
    make_bucket(&pair.east, "files");
    must_put(&pair.east, "files/key", b"text");
    for name in ["anna", "bert"] {
        add_user(&pair.east, name, "/", &["key"]);
    }
    settle(&[pair.east, pair.west]);
    east.stop();
    east_site.program = None;
    let east = east_site.start();
    let clients = [&east, &west].map(as_released);
    let [new, old] = &clients;
    SitePair::wait_for(new, "v1/cluster", "/feature_level", &json!(FEATURE_LEVEL));

    let account = json!({ "UserName": "anna", "PolicyDocument": reading(&["*"]) });
    manage(new, "CreateServiceAccount", &with_key("app", account));
    let past =
        json!({ "UserName": "bert", "AccessKeyId": "bert", "Expiration": "2020-01-01T00:00:00Z" });
    manage(new, "UpdateAccessKey", &past);
    let read = Call::new("GET", "files/key");
    let assume = iam::sts_call("AssumeRole", as_key(new, "anna").credentials());
    let session = iam::with_session(read.clone(), &send(new, &assume, 200).text());
    let session = session.expect("it has credentials");
    settle(&clients);
    // The release rewrites both records, which must keep what it does not know.
    for name in ["app", "bert"] {
        let tags = json!([{ "Key": "team", "Value": "red" }]);
        eventually("the record arrives", HANG_LIMIT, || {
            let call = Call::new("POST", "v1/accounts/root/TagUser");
            let call = call.body(json!({ "UserName": name, "Tags": tags }).to_string());
            let got = old.send(&call).expect("the server answers");
            (got.status == 200).then_some(()).ok_or_else(|| got.text())
        });
    }
    settle(&clients);

    for (site, of_account, of_session) in [(new, 200, 200), (old, 403, 400)] {
        send(&as_key(site, "anna"), &read, 200);
        send(&as_key(site, "bert"), &read, 403);
        send(&as_key(site, "app"), &read, of_account);
        send(site, &session, of_session);
    }
}
