//! What runs beside the S3 clients: requests about versions, commits, and jobs.

use std::sync::Arc;
use std::time::Duration;

use cairn_tests::simulated::transport::Transport;

use crate::cluster::Cluster;
use crate::commits::{CommitClients, CommitStorm};
use crate::focus::Focus;
use crate::jobs::{self, Jobs};
use crate::versions::{self, Versions};

/// What lasts from storm to storm. A run with a planted bug has only what the bug needs.
pub(crate) struct Beside {
    commits: Option<CommitClients>,
    versions: Option<Versions>,
    pub(crate) jobs: Option<Jobs>,
}

/// What runs in a storm.
pub(crate) struct Storm {
    commits: Option<CommitStorm>,
    versions: Option<versions::Storm>,
    jobs: Option<jobs::Storm>,
}

impl Beside {
    /// The S3 clients must not write yet.
    pub(crate) async fn begin(
        cluster: &Cluster,
        transport: &Arc<dyn Transport>,
        seed: u64,
        focus: Option<&Focus>,
    ) -> Result<Self, String> {
        let has_versions = focus.is_none_or(|focus| focus.versions);
        let has_jobs = focus.is_none_or(|focus| focus.jobs);
        let has_commits = focus.is_none_or(|focus| focus.commits);
        if has_versions || has_jobs || has_commits {
            cluster.until_level().await?;
        }
        Ok(Self {
            commits: has_commits.then(|| CommitClients::new(transport, seed)),
            versions: if has_versions {
                Some(Versions::begin(cluster, seed).await?)
            } else {
                None
            },
            jobs: has_jobs.then(|| Jobs::new(transport, seed)),
        })
    }

    /// Starts everything. There must be no faults yet.
    pub(crate) async fn storm(
        &mut self,
        cluster: &Cluster,
        lasting: Duration,
    ) -> Result<Storm, String> {
        Ok(Storm {
            commits: match &mut self.commits {
                Some(commits) => Some(commits.storm().await?),
                None => None,
            },
            versions: match &mut self.versions {
                Some(versions) => Some(versions.storm(cluster).await?),
                None => None,
            },
            jobs: match &mut self.jobs {
                Some(jobs) => Some(jobs.storm(cluster, lasting).await?),
                None => None,
            },
        })
    }

    /// Waits for everything that a storm has begun, after all faults have ended, and checks it. `has_leapt` is whether an
    /// operator has accepted a jump of the clock.
    pub(crate) async fn settle(
        &mut self,
        cluster: &Cluster,
        storm: Storm,
        has_leapt: bool,
    ) -> Result<Vec<String>, String> {
        let mut wrong = Vec::new();
        if let Some(storm) = storm.commits {
            wrong.extend(storm.settle().await.err());
        }
        if let (Some(versions), Some(storm)) = (&mut self.versions, storm.versions) {
            wrong.extend(versions.settle(cluster, storm, has_leapt).await?);
        }
        if let (Some(jobs), Some(storm)) = (&mut self.jobs, storm.jobs) {
            wrong.extend(jobs.settle(cluster, storm, has_leapt).await?);
        }
        Ok(wrong)
    }

    /// Compares all buckets with their copies from the change log. No client may be running.
    pub(crate) async fn compare(&mut self, cluster: &Cluster) -> Result<Vec<String>, String> {
        match &mut self.versions {
            Some(versions) => versions.compare(cluster).await,
            None => Ok(Vec::new()),
        }
    }
}

impl Storm {
    pub(crate) fn request_end(&self) {
        self.commits.iter().for_each(CommitStorm::request_end);
        self.versions.iter().for_each(versions::Storm::request_end);
        self.jobs.iter().for_each(jobs::Storm::request_end);
    }
}
