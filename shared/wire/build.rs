//! Compiles the `.proto` files with protox, so that `protoc` need not be installed.

/// Imported files are compiled too, and `metadata/calls.proto` leads to all others in its folder.
const FILES: [&str; 6] = [
    "proto/control.proto",
    "proto/metadata/calls.proto",
    "proto/raft.proto",
    "proto/sites.proto",
    "proto/storage.proto",
    "proto/traces.proto",
];

fn main() {
    println!("cargo:rerun-if-changed=proto");
    let files = protox::compile(FILES, ["proto"]).expect("the .proto files compile");
    prost_build::Config::new()
        .bytes(["."])
        // Every answer is moved through several functions, and these would be three times as large as the others.
        .boxed(".cairn.metadata.v1.FoundAnswer.object")
        .boxed(".cairn.metadata.v1.FoundAnswer.incomplete")
        .boxed(".cairn.metadata.v1.ListAnswer.incomplete")
        .boxed(".cairn.metadata.v1.CatalogAnswer.incomplete")
        .boxed(".cairn.metadata.v1.ObjectAnswer.object")
        .boxed(".cairn.metadata.v1.Reply.commit")
        .boxed(".cairn.metadata.v1.Conditions.if_unchanged")
        .boxed(".cairn.metadata.v1.CommitOperation.operation.put")
        .boxed(".cairn.metadata.v1.CommitOperation.operation.complete")
        .boxed(".cairn.metadata.v1.FindObjects.from")
        .boxed(".cairn.metadata.v1.FindObjects.filter")
        .boxed(".cairn.metadata.v1.FindObjects.after")
        .boxed(".cairn.metadata.v1.FindObjects.before")
        .boxed(".cairn.metadata.v1.FindObjects.snapshot")
        .boxed(".cairn.metadata.v1.ListObjects.snapshot")
        .boxed(".cairn.metadata.v1.DescribeObjects.snapshot")
        .boxed(".cairn.metadata.v1.FindVersion.which.snapshot")
        .boxed(".cairn.metadata.v1.DiffBucketSnapshot.from")
        .boxed(".cairn.metadata.v1.DiffBucketSnapshot.to")
        .boxed(".cairn.metadata.v1.SharedRow.row.bucket_snapshot")
        .boxed(".cairn.metadata.v1.CatalogAnswer.next")
        .boxed(".cairn.metadata.v1.SharedRow.row.version")
        .boxed(".cairn.metadata.v1.ChangeSites.change.begin")
        .boxed(".cairn.metadata.v1.ChangeSites.change.rejoin")
        .boxed(".cairn.metadata.v1.SiteProgress.returning")
        .boxed(".cairn.sites.v1.Response.outcome.welcome")
        .boxed(".cairn.metadata.v1.BroughtData.again")
        .boxed(".cairn.sites.v1.Join.returning")
        .boxed(".cairn.sites.v1.Inspect.join")
        .boxed(".cairn.sites.v1.Welcome.returned")
        .boxed(".cairn.sites.v1.Inspected.head")
        .boxed(".cairn.metadata.v1.GetDelta.annotations")
        .boxed(".cairn.metadata.v1.GetDelta.version")
        .boxed(".cairn.metadata.v1.ChangeRounds.step.receive")
        .boxed(".cairn.metadata.v1.ChangeRounds.step.attach")
        .boxed(".cairn.metadata.v1.QueuesAnswer.inbox")
        .boxed(".cairn.metadata.v1.RoundAnswer.queue")
        .boxed(".cairn.metadata.v1.SitesAnswer.progress")
        .boxed(".cairn.metadata.v1.SharedRow.row.annotation")
        .boxed(".cairn.metadata.v1.Stamps.acl_history")
        .boxed(".cairn.metadata.v1.Stamps.tags_history")
        .boxed(".cairn.metadata.v1.Stamps.defeat")
        .boxed(".cairn.metadata.v1.SharedAccount.history")
        .boxed(".cairn.metadata.v1.SharedRecord.history")
        .boxed(".cairn.metadata.v1.SharedAccessKey.history")
        .include_file("messages.rs")
        .compile_fds(files)
        .expect("Rust is generated");
}
