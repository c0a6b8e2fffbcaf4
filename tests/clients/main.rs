//! Tests with S3 clients, one file per client.

mod curl_cas;
mod restic;
mod s3_model;
mod terraform;
