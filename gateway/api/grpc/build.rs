//! Compiles the `.proto` files with protox, so that `protoc` need not be installed.

const FILES: [&str; 5] = [
    "cairn/v1/catalog.proto",
    "cairn/v1/changes.proto",
    "cairn/v1/chunks.proto",
    "cairn/v1/jobs.proto",
    "grpc/health/v1/health.proto",
];

/// The messages that are parsed from JSON answers.
const PARSED: [&str; 12] = [
    "CatalogEntry",
    "CatalogFolder",
    "CatalogPage",
    "Change",
    "ConfirmedUpload",
    "DownloadPlan",
    "Extent",
    "Job",
    "JobList",
    "Lock",
    "Quota",
    "UploadPlan",
];

/// Tests fail if an answer gets a member for which its message has no field. A release leaves the member out.
const SERDE: &str = "#[derive(serde::Deserialize)] #[serde(default)]
    #[cfg_attr(debug_assertions, serde(deny_unknown_fields))]";

fn main() {
    println!("cargo:rerun-if-changed=proto");
    let mut compiler = protox::Compiler::new(["proto"]).expect("the folder exists");
    // Reflection shows the comments.
    compiler.include_source_info(true);
    compiler
        .open_files(FILES)
        .expect("the .proto files compile");
    let out = std::env::var("OUT_DIR").expect("cargo names the folder");
    let descriptors = compiler.encode_file_descriptor_set();
    std::fs::write(format!("{out}/descriptors.bin"), descriptors).expect("the file is written");

    let mut config = prost_build::Config::new();
    for message in PARSED {
        config.message_attribute(format!(".cairn.v1.{message}"), SERDE);
    }
    config
        .bytes(["."])
        .btree_map(["."])
        .field_attribute(
            ".cairn.v1.Extent.data",
            r#"#[serde(deserialize_with = "crate::documents::base64")]"#,
        )
        .field_attribute(
            ".cairn.v1.Job.details",
            r#"#[serde(deserialize_with = "crate::documents::text")]"#,
        )
        .field_attribute(
            ".cairn.v1.Job.specification",
            r#"#[serde(deserialize_with = "crate::documents::text")]"#,
        )
        .compile_fds(compiler.file_descriptor_set())
        .expect("Rust is generated");
}
