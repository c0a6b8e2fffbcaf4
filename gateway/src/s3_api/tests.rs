//! Tests of the S3 operations. They send requests to [`Gateway::respond`](crate::Gateway::respond),
//! and the gateway uses the fakes.

mod access_logs;
mod acls;
mod annotations;
mod attributes;
mod bucket_settings;
mod buckets;
mod compression;
mod condition_keys;
mod configuration;
mod copies;
mod encryption;
mod etags;
mod forms;
mod get_part;
mod inventories;
mod known_attacks;
mod lifecycle;
mod listing;
mod locks;
mod long_copies;
mod losses;
mod multipart;
mod notifications;
mod objects;
mod part_copies;
mod past;
mod policies;
mod ranges;
mod refusals;
mod renames;
mod shares;
mod slow;
mod tags;
mod vault;
mod versions;
