//! Connects the jobs of a gateway with its access logs and its audit log.

use std::sync::{Arc, Weak};

use cairn_boxed::boxed;
use cairn_service::accesses::{Accesses, JobLogs};

use crate::state::AppState;

/// The reference is weak, because the gateway owns the service that holds it.
#[derive(Debug)]
struct OfGateway(Weak<AppState>);

/// Makes the jobs of a gateway write to its logs.
pub(crate) fn connect(gateway: &Arc<AppState>) {
    let logs = Arc::new(OfGateway(Arc::downgrade(gateway)));
    gateway.service.logs.connect(logs);
}

#[boxed]
impl JobLogs for OfGateway {
    fn add(&self, job: &str, accesses: &Accesses) {
        let Some(gateway) = self.0.upgrade() else {
            return;
        };
        gateway.access_logs.add_job(job, accesses);
        if let Some(audit) = gateway.audit.get() {
            audit.record_job(job, accesses);
            if gateway.service.logs.audits_reads() {
                audit.record_job_reads(job, accesses);
            }
        }
    }

    async fn room(&self) {
        // The audit log counts the repeated refusals of a job, so a job cannot fill it.
        if let Some(gateway) = self.0.upgrade() {
            gateway.access_logs.room().await;
        }
    }
}
