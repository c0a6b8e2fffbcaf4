//! The page of the sites, and the options and conflicts of a bucket.

use cairn_compat_suite::Call;
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, free_port};
use cairn_tests::webdriver::Browser;
use serde_json::json;

use super::{check_accessible, sign_in, text};
use crate::replication::bucket::{self, must, put};
use crate::sites::pair::{Pair, Place};

/// A key that is no text any more if a page takes it for markup.
const KEY: &str = "<b>&amp; +?.txt";

#[test]
fn the_operator_sees_the_other_site_and_keeps_the_older_version_of_a_conflict() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    let [mut east, west] = Place::two();
    east.site.arguments.push(format!("--console={address}"));
    let places = [east, west];
    let pair = Pair::start(&places);
    bucket::create(pair.here());
    let console = format!("http://{address}/");
    browser.resize(1_120, 700);
    sign_in(&browser, &console, ACCESS_KEY, SECRET_KEY);
    browser.click("//nav//a[normalize-space()='Sites']");
    browser.find("//main[contains(., 'Multi-site replication is not set up')]");
    browser.open(&format!("{console}#/settings?bucket=photos"));
    browser.find("//nav[@aria-label='Settings'][not(contains(., 'Conflicts'))]");

    pair.join();
    pair.set_cut(true);
    put(pair.here(), KEY, "east");
    put(pair.there(), KEY, "west");
    pair.set_cut(false);
    pair.settle();
    browser.click("//nav[@aria-label='Pages']//a[normalize-space()='Sites']");
    browser.find("//table[@aria-label='Other sites']//tr[contains(td[1], 'west')][td[2]='none']");
    check_accessible(&browser);

    browser.open(&format!("{console}#/settings?bucket=photos&part=sites"));
    browser.click("//option[@value='manual']");
    check_accessible(&browser);
    browser.press("Save");
    browser.find("//*[@role='status'][contains(., 'Sites: saved')]");
    let read = Call::new("GET", "v1/buckets/photos/site-options");
    let options: serde_json::Value =
        serde_json::from_slice(&must(pair.here(), &read).body).unwrap();
    assert_eq!(options.get("conflicts"), Some(&json!("manual")));

    browser.click("//nav//a[normalize-space()='Conflicts']");
    browser.find(&format!("//tr[td[1]='{KEY}'][td[4]='open']"));
    check_accessible(&browser);
    browser.press("Keep the older version");
    browser.press("Keep");
    browser.find("//tr[td[4]='superseded'][not(.//button)]");
    assert_eq!(text(pair.here(), &format!("photos/{KEY}")), "east");
}
