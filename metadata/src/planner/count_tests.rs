//! The counting of objects on a cluster with one voter.

use cairn_maintenance::count_objects::CountObjects;
use cairn_maintenance::leader_task::Runner;
use cairn_maintenance::repair::RepairReplica as _;
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_rpc::MetadataService as _;
use cairn_state_testing::{put_inline, raise};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GetUsage, UsageAnswer};

use super::audit_tests::{World, is_busy, world};

async fn usage(world: &World) -> UsageAnswer {
    let query = GetUsage {
        bucket: 1,
        ..GetUsage::default()
    };
    match world.metadata.ask(Asked::GetUsage(query)).await.unwrap() {
        Kind::Usage(answer) => answer,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn older_buckets_are_counted_once_the_level_has_risen() {
    let world = world(true).await;
    let put = put_inline("a", b"12345");
    world.metadata.propose(0, 0, put).await.unwrap();
    let task = CountObjects::new(world.metadata.clone());
    let mut runner = Runner::new(world.metadata.clone(), task);
    assert!(usage(&world).await.counting);
    let raise = raise(FEATURE_LEVEL);
    world.metadata.propose(0, 0, raise).await.unwrap();
    while is_busy(&mut runner).await {}
    let counted = usage(&world).await;
    assert!(!counted.counting);
    assert_eq!(counted.usage.unwrap().bytes, 5);
}
