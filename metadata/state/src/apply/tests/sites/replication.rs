//! Replication rules that sites share.

use cairn_model::format_version::LEVEL_OF_FAILOVER;
use cairn_sites::settings::SHARED_REPLICATION;
use cairn_wire::metadata::{Destination, PutReplication};

use super::*;
use crate::keyspace::replication::DestinationKey;

const LOCAL: u32 = 15;

/// Stores a rule with this destination, or deletes the rules.
fn put_rule(site: &mut Site, kind: u32, name: Option<&str>) -> Reply {
    let arn = name.map(|name| format!("arn:aws:s3:::{name}"));
    let rule =
        |arn| format!(r#"{{"Rule":[{{"Status":"Enabled","Destination":{{"Bucket":"{arn}"}}}}]}}"#);
    let document = arn.as_ref().map(rule).unwrap_or_default().into();
    let destination = |arn| Destination {
        arn,
        ..Destination::default()
    };
    site.run(Command::PutReplication(PutReplication {
        bucket: site.id(PHOTOS),
        setting: Some(BucketSetting { kind, document }),
        destinations: arn.into_iter().map(destination).collect(),
        ..PutReplication::default()
    }))
}

fn destination(site: &Site) -> Option<Destination> {
    let mut rows = site.state.rows_of::<DestinationKey>();
    rows.retain(|(_, row)| !row.removed);
    assert!(rows.len() <= 1);
    rows.pop().map(|(_, row)| row)
}

#[test]
fn shared_rules_come_and_go_at_all_sites_even_without_their_target() {
    let mut all = joined::<2>();
    let stamp = put_rule(&mut all[0], SHARED_REPLICATION, Some("far/copy")).version;
    converge(&mut all);
    for site in &all {
        let row = destination(site).unwrap();
        assert!(row.target == "far" && row.shared_since == stamp);
    }
    put_rule(&mut all[1], LOCAL, None);
    converge(&mut all);
    assert!(all.iter().all(|site| destination(site).is_none()));
}

#[test]
fn a_site_keeps_its_own_rules_until_they_are_deleted_there() {
    let mut all = joined::<2>();
    put_rule(&mut all[1], LOCAL, Some("own"));
    let own = destination(&all[1]);
    put_rule(&mut all[0], SHARED_REPLICATION, Some("far/copy"));
    converge(&mut all);
    assert_eq!(destination(&all[1]), own);
    put_rule(&mut all[1], LOCAL, None);
    converge(&mut all);
    assert!(
        all.iter()
            .all(|site| destination(site).unwrap().target == "far")
    );
}

#[test]
fn a_destination_keeps_its_position_when_its_rule_is_shared_and_taken_back() {
    let mut all = joined::<2>();
    put_rule(&mut all[0], LOCAL, Some("copy"));
    let before = destination(&all[0]).unwrap();
    for kind in [SHARED_REPLICATION, LOCAL] {
        put_rule(&mut all[0], kind, Some("copy"));
        converge(&mut all);
        let row = destination(&all[0]).unwrap();
        assert!(row.id == before.id && row.reading == before.reading);
        assert_eq!(row.shared_since.is_empty(), kind == LOCAL);
        assert_eq!(destination(&all[1]).is_none(), kind == LOCAL);
    }
}

#[test]
fn rules_are_shared_only_when_all_sites_can_read_them() {
    let mut all = joined_at([FEATURE_LEVEL, LEVEL_OF_FAILOVER - 1]);
    let share = |site: &mut Site| put_rule(site, SHARED_REPLICATION, Some("far/copy")).refusal();
    assert_eq!(share(&mut all[0]), Refusal::TooSoon);
    all[1].upgrade();
    converge(&mut all);
    assert_eq!(share(&mut all[0]), Refusal::None);
}
