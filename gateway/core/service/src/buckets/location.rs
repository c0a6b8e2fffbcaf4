//! The locations of buckets.
//!
//! All buckets are stored in this cluster. The location constraint with which a bucket was created is its region in
//! every answer, and has no other effect. Without one, a bucket is in the region of the server.

use cairn_data::view::View;
use cairn_objects::{BucketName, Code, S3Error};
use cairn_wire::metadata as wire;

use crate::{BucketAccess, Service};

/// The default region of AWS. Its buckets have no location constraint.
pub(super) const US_EAST_1: &str = "us-east-1";

/// The location constraint that creates a bucket which its site does not share. It is no region.
pub(super) const LOCAL: &str = "cairn-local";

/// The location constraints in the API of AWS. `EU` is an older name of eu-west-1.
const LOCATIONS_OF_AWS: [&str; 38] = [
    "EU",
    "af-south-1",
    "ap-east-1",
    "ap-east-2",
    "ap-northeast-1",
    "ap-northeast-2",
    "ap-northeast-3",
    "ap-south-1",
    "ap-south-2",
    "ap-southeast-1",
    "ap-southeast-2",
    "ap-southeast-3",
    "ap-southeast-4",
    "ap-southeast-5",
    "ap-southeast-6",
    "ap-southeast-7",
    "ca-central-1",
    "ca-west-1",
    "cn-north-1",
    "cn-northwest-1",
    "eu-central-1",
    "eu-central-2",
    "eu-north-1",
    "eu-south-1",
    "eu-south-2",
    "eu-west-1",
    "eu-west-2",
    "eu-west-3",
    "il-central-1",
    "me-central-1",
    "me-south-1",
    "mx-central-1",
    "sa-east-1",
    "us-east-2",
    "us-gov-east-1",
    "us-gov-west-1",
    "us-west-1",
    "us-west-2",
];

/// The older name of a region, and the region.
const EUROPE: [&str; 2] = ["EU", "eu-west-1"];

impl Service {
    /// Returns the region of a bucket.
    #[must_use]
    pub fn region_of<'a>(&'a self, bucket: &'a wire::Bucket) -> &'a str {
        let [old_name, europe] = EUROPE;
        match bucket.location.as_str() {
            "" => &self.region,
            name if name == old_name => europe,
            constraint => constraint,
        }
    }

    /// Returns the region of a bucket whose row was read within the last second, and otherwise that of the server.
    /// Errors contain it, and must not cost another query.
    #[must_use]
    pub fn region_if_known(&self, bucket: &BucketName) -> String {
        let known = self.buckets.get(bucket.as_str(), self.clock.monotonic());
        let region = known.as_ref().map(|row| self.region_of(row).to_owned());
        region.unwrap_or_else(|| self.region.clone())
    }

    /// Returns the location constraint of a bucket, or the region of the server for a bucket that
    /// was created without one.
    #[must_use]
    pub fn bucket_location<'a>(&'a self, access: &'a BucketAccess) -> &'a str {
        match access.bucket().location.as_str() {
            "" => &self.region,
            constraint => constraint,
        }
    }

    /// Checks the location constraint of a new bucket, which is empty if there is none.
    ///
    /// The constraints of AWS are accepted, because scripts that were written for AWS contain one.
    /// So is the region for which the request was signed: SDKs send it as the constraint. The
    /// settings of the cluster can allow others.
    ///
    /// # Errors
    /// `InvalidLocationConstraint` and `ServiceUnavailable`.
    pub(super) async fn check_location(
        &self,
        location: &str,
        signed_region: Option<&str>,
    ) -> Result<(), S3Error> {
        if ["", &self.region, US_EAST_1].contains(&location)
            || signed_region == Some(location)
            || LOCATIONS_OF_AWS.contains(&location)
        {
            return Ok(());
        }
        let is_allowed = |view: &View| view.location_constraints.iter().any(|one| one == location);
        let views = &self.path.views;
        let mut view = views.get().await?;
        if !is_allowed(&view) {
            // The settings may have changed since the view was read.
            let newer = views.newer_than(Some(&view)).await;
            view = newer?;
        }
        if is_allowed(&view) {
            return Ok(());
        }
        let message = format!(
            "The specified location-constraint is not valid: {location:?} is neither a region of AWS nor in \
             the cluster's location_constraints"
        );
        let error = S3Error::because(Code::InvalidLocationConstraint, message);
        Err(error.with("LocationConstraint", location))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_are_those_of_aws() {
        assert!(LOCATIONS_OF_AWS.contains(&"eu-central-1") && LOCATIONS_OF_AWS.contains(&"EU"));
        assert!(!LOCATIONS_OF_AWS.contains(&"eu") && !LOCATIONS_OF_AWS.contains(&"nowhere-7"));
    }
}
