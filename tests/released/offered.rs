//! Checks that the commands, options, variables, routes and metrics of the last release still exist. New ones are allowed,
//! and one may be missing if the changelog gives its upgrade step, see [`removals`].
//!
//! The folder of the last release has its [`description`] of the JSON API, and four lists:
//!
//! | list | a line is |
//! |---|---|
//! | `commands.txt` | a command, or a command with an option, a variable or an argument. Arguments are `<>`, because their names may change |
//! | `variables.txt` | a variable, also one that no help text shows |
//! | `routes.txt` | a method and a path, see [`routes`] |
//! | `metrics.txt` | the name and the type of a metric |
//!
//! With the commit of a new release in `CAIRN_RECORD_RELEASE`, the tests first write its lists from what the program
//! offers. `CONTRIBUTING.md` has the steps.

mod command_line;
mod description;
mod lists;
mod metrics;
mod removals;
mod routes;
mod variables;

use std::collections::BTreeSet;

use cairn_compat_suite::Call;
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Site};
use cairn_tests::skip;
use cairn_tests::tools::Tool;

use self::lists::ReleaseList;
use self::removals::Removals;
use self::routes::Ports;

#[test]
fn every_release_has_stored_data_and_the_last_has_all_lists() {
    for release in lists::releases() {
        let version = &release.version;
        assert!(release.has_stored_data(), "{version} has no stored data");
    }
    for list in ReleaseList::ALL {
        assert!(list.of_last_release().len() > 20, "{list:?} is too short");
    }
}

#[test]
fn every_command_option_and_variable() {
    let offered = command_line::offered();
    ReleaseList::Commands.record(|| offered.clone());
    // A required argument may become optional.
    let is_optional = |line: &str| offered.contains(&line.replace("<>", "[]"));
    ReleaseList::Commands.must_be_offered(|line| offered.contains(line) || is_optional(line));
}

#[test]
fn every_variable_also_without_a_help_text() {
    ReleaseList::Variables.record(variables::all);
    let mut asked = ReleaseList::Variables.of_last_release();
    asked.push("CAIRN_INVENTED".to_owned());
    let known = variables::known_among(&asked);
    assert!(!known.contains("CAIRN_INVENTED"));
    ReleaseList::Variables.must_be_offered(|line| known.contains(line));
}

/// Tests the variables that no help text mentions. The other tests use the plain variables for the keys.
#[test]
fn variables_of_the_log_and_of_files_with_keys() {
    let mut site = Site::new(1);
    let file = |name: &str, text: &str| {
        let path = site.home().join(name);
        std::fs::write(&path, text).expect("the file is accessible");
        path.display().to_string()
    };
    let wrapper = [
        "env".to_owned(),
        "CAIRN_LOG=debug".to_owned(),
        "CAIRN_LOG_FORMAT=json".to_owned(),
        format!("CAIRN_ROOT_ACCESS_KEY_FILE={}", file("access", ACCESS_KEY)),
        format!("CAIRN_ROOT_SECRET_KEY_FILE={}", file("secret", SECRET_KEY)),
    ];
    site.wrapper = wrapper.to_vec();
    site.credentials_given = false;
    let server = site.start();
    let buckets = server.client.send(&Call::new("GET", "/"));
    assert_eq!(buckets.expect("the server answers").status, 200);
    server.stop();
    let printed = site.printed();
    let records = printed
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok());
    let records: Vec<serde_json::Value> = records.collect();
    let is_debug = |record: &serde_json::Value| record.get("level") == Some(&"DEBUG".into());
    assert!(records.iter().any(is_debug), "{printed}");
}

#[test]
fn every_route() {
    let Some(curl) = Tool::Curl.find() else {
        return skip::missing_tool("curl");
    };
    let mut site = Site::new(1);
    let ports = Ports::open(&mut site, curl);
    for invented in routes::INVENTED {
        assert!(!ports.offers(invented), "{invented} counts as offered");
    }
    ReleaseList::Routes.record(|| {
        // The program describes only its JSON API. The other routes are taken over from the last list.
        let earlier = ReleaseList::Routes.of_last_release().into_iter();
        let earlier = earlier.filter(|line| ports.offers(line));
        earlier.chain(ports.described()).collect()
    });
    let shortened = || description::shortened(ports.description());
    lists::record_file("openapi.json", shortened);
    ReleaseList::Routes.must_be_offered(|line| ports.offers(line));
}

#[test]
fn every_metric() {
    let mut listed = BTreeSet::from_iter(ReleaseList::Metrics.of_last_release());
    let removals = Removals::since_last_release();
    listed.retain(|line| !removals.names(ReleaseList::Metrics, line));
    // Without a list to wait for, it is not known when the last metric has appeared.
    let awaited = (!lists::is_recording()).then_some(&listed);
    let mut offered = metrics::exported(awaited);
    offered.extend(listed.into_iter().filter(|line| metrics::comes_later(line)));
    ReleaseList::Metrics.record(|| offered.clone());
    ReleaseList::Metrics.must_be_offered(|line| offered.contains(line));
}
