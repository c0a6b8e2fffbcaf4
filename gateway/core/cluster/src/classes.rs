//! The codings of storage classes.

use cairn_api::codings::StorageClass;
use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_model::Coding;
use cairn_objects::storage_class::{self, STANDARD, rank};
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;

use super::CodingChange;
use crate::ClusterControl;

impl ClusterControl<'_> {
    /// Checks that objects can have a class.
    ///
    /// # Errors
    /// `InvalidStorageClass`, `ServiceUnavailable`.
    #[boxed]
    pub async fn check_class(&self, name: &str) -> Result<(), S3Error> {
        if rank(name).is_some() {
            return Ok(());
        }
        let view = self.path.views.get().await?;
        if view.own_classes.iter().any(|own| own == name) {
            Ok(())
        } else {
            Err(storage_class::unknown(name))
        }
    }

    /// Returns the storage classes that have a coding. `STANDARD`, whose coding all other classes share, comes first.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn class_codings(&self) -> Result<Vec<StorageClass>, S3Error> {
        let cluster = self.read_cluster().await?;
        let read = |class: wire::StorageClass| {
            let coding = class.coding.and_then(|coding| coding.read())?.to_string();
            let name = class.name;
            Some(StorageClass { name, coding })
        };
        Ok(cluster.classes.into_iter().filter_map(read).collect())
    }

    /// Gives a storage class a coding of its own, or that of `STANDARD` again. Objects that exist get the coding too.
    ///
    /// # Errors
    /// `InvalidStorageClass`, `InvalidArgument` for a coding that does not fit the cluster, `ServiceUnavailable`.
    #[boxed]
    pub async fn set_class_coding(
        &self,
        name: &str,
        coding: Option<Coding>,
    ) -> Result<StorageClass, S3Error> {
        let name = storage_class::parse(name)?;
        // A class that is gone can lose its coding.
        if coding.is_some() {
            self.check_class(&name).await?;
        }
        let cluster = self.read_cluster().await?;
        let standard = cluster
            .pool_set()
            .of_class(STANDARD)
            .ok_or_else(not_initialised)?
            .coding;
        check(&name, coding, standard)?;
        let command = if cluster.pools.is_empty() {
            if let Some(coding) = coding
                && self.list_followers(&name).await?.class_bytes > 0
            {
                // The existing objects have to fit.
                self.plan_coding(&CodingChange::new(&name, coding)).await?;
            }
            let class = wire::StorageClass {
                name: name.clone(),
                coding: coding.map(Into::into),
                ..wire::StorageClass::default()
            };
            Command::PutStorageClass(wire::PutStorageClass {
                origin: None,
                storage_class: Some(class),
            })
        } else if let Some(coding) = coding {
            let plan = self.plan_coding(&CodingChange::new(&name, coding)).await?;
            Command::SetCoding(plan.command.unwrap_or_default())
        } else {
            Command::SetCoding(wire::SetCoding {
                storage_class: name.clone(),
                ..wire::SetCoding::default()
            })
        };
        self.commit_coding(command).await?;
        let coding = coding.unwrap_or(standard).to_string();
        Ok(StorageClass { name, coding })
    }

    /// Commits a command that changes a coding.
    pub(super) async fn commit_coding(&self, command: Command) -> Result<(), S3Error> {
        let session = self.enter().await?;
        let outcome = session.propose(command).await;
        outcome.map_err(|error| match error {
            CommitError::Refused {
                refusal: Refusal::TooMany,
                ..
            } => invalid(
                "too many storage classes have an erasure-coding scheme, or wait to be re-encoded"
                    .to_owned(),
            ),
            CommitError::Refused {
                refusal: Refusal::RowChanged | Refusal::TooSoon | Refusal::DeletionFrozen,
                ..
            } => S3Error::because(
                Code::ServiceUnavailable,
                "the cluster has just changed, or is being checked after a restore",
            ),
            error => error.into(),
        })?;
        // This gateway need not wait until it reads the cluster again.
        let views = &self.path.views;
        let view = views.get().await?;
        views.newer_than(Some(&view)).await?;
        Ok(())
    }
}

/// Checks that the partitions of the cluster have a disk for each shard, and that a class keeps some protection.
fn check(name: &str, coding: Option<Coding>, standard: Coding) -> Result<(), S3Error> {
    if name == STANDARD {
        let message = "`cairn admin coding set` changes the erasure-coding scheme of STANDARD";
        return Err(invalid(message.to_owned()));
    }
    let Some(coding) = coding else {
        return Ok(());
    };
    if coding.shards() > standard.shards() {
        let most = standard.shards();
        return Err(invalid(format!(
            "{coding} needs {} disks for each chunk, and STANDARD places each chunk on at most {most}. `cairn admin coding set {coding} --class {name}` takes any width",
            coding.shards()
        )));
    }
    if coding.parity() == 0 && standard.parity() > 0 {
        return Err(invalid(format!(
            "{coding} has no parity: the failure of one disk would lose data"
        )));
    }
    Ok(())
}

pub(super) fn invalid(message: String) -> S3Error {
    S3Error::because(Code::InvalidArgument, message)
}

fn not_initialised() -> S3Error {
    let message = "the cluster is not initialised";
    S3Error::because(Code::ServiceUnavailable, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_coding_fits_the_partitions() {
        let coding = |text| Coding::parse(text).unwrap();
        let is_valid = |name, text| check(name, Some(coding(text)), coding("4+2")).is_ok();
        assert!(is_valid("GLACIER", "5+1"));
        assert!(is_valid("GLACIER", "1+2"));
        assert!(!is_valid("GLACIER", "5+2"));
        assert!(!is_valid("GLACIER", "6+0"));
        assert!(!is_valid("STANDARD", "5+1"));
        assert!(check("GLACIER", Some(coding("1+0")), coding("1+0")).is_ok());
        assert!(check("GLACIER", None, coding("4+2")).is_ok());
    }
}
