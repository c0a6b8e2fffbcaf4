//! Policy files and keys.

use cairn_tlog::{Policy, Purpose, Verifier};

use crate::memory::{Memory, cosigned, log_key, policy, policy_file, witness_key};

#[test]
fn a_quorum_counts_each_witness_once() {
    let (signed, policy) = (Memory::of(1).signed(), policy());
    assert_eq!(
        policy
            .verify(&cosigned(signed.clone(), &[0, 1, 3]))
            .unwrap()
            .len(),
        3
    );
    let refused = policy
        .verify(&cosigned(signed, &[0, 1, 1, 1, 9]))
        .unwrap_err();
    assert!(refused.0.ends_with("these have not: w2, w3"), "{refused}");
}

#[test]
fn groups_can_be_members_of_groups() {
    let groups = "group x any w0 w1\ngroup y all w2 w3\ngroup sites 2 x y";
    let policy =
        Policy::parse(&policy_file().replace("group sites 3 w0 w1 w2 w3", groups)).unwrap();
    let holds = |witnesses: &[u8]| {
        policy
            .verify(&cosigned(Memory::of(1).signed(), witnesses))
            .is_ok()
    };
    assert!(holds(&[1, 2, 3]) && !holds(&[0, 1, 2]) && !holds(&[2, 3]));
}

#[test]
fn a_typed_policy_is_read_like_a_clean_one() {
    let typed = policy_file()
        .replace("group", "\tGroup ")
        .replace('\n', " \r\n\r\n # why\r\n");
    assert_eq!(Policy::parse(&format!("\u{feff}{typed}")), Ok(policy()));
}

#[test]
fn a_wrong_policy_is_refused_with_its_line() {
    let twice = format!("witness again {}\ngroup", witness_key(0).verifier());
    for (old, new, why) in [
        ("quorum sites", "", "lacks the line"),
        (
            "quorum sites",
            "quorum others",
            "line 7: no earlier line defines others",
        ),
        (
            "quorum sites",
            "quorum sites\nquorum none",
            "line 8: the policy has a quorum",
        ),
        ("sites 3", "sites 5", "line 6: a group needs"),
        ("sites 3", "sites 0", "line 6: a group needs"),
        ("w2 w3", "w2 w2", "line 6: w2 is a member twice"),
        ("witness w1", "witness w0", "line 3: the name w0 is taken"),
        ("group", &twice, "line 6: another witness has the same key"),
        (
            "log ",
            "witness w ",
            "line 1: this is not the ML-DSA-44 or Ed25519 key of a witness",
        ),
        ("log ", "logs ", "line 1: a line is"),
    ] {
        let refused = Policy::parse(&policy_file().replacen(old, new, 1)).unwrap_err();
        assert!(refused.0.contains(why), "{refused}");
    }
}

#[test]
fn a_key_with_another_name_is_refused() {
    let text = log_key().verifier().to_string();
    assert_eq!(
        Verifier::parse(&format!(" {text}\r\n"), Purpose::Log).as_ref(),
        Ok(log_key().verifier())
    );
    let renamed = Verifier::parse(&text.replace("east", "west"), Purpose::Log);
    assert!(renamed.unwrap_err().0.contains("does not fit"));
}
