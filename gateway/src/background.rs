//! The background tasks of a gateway, with their start and their stop.

use std::sync::Arc;

use cairn_boxed::boxed;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use tokio::task::JoinSet;

use crate::{Gateway, health, metrics_watch, tuning};

/// When a task may begin.
#[derive(Clone, Copy)]
enum Start {
    AtOnce,
    /// The task contacts other servers in the name of the store. A store that was restored from a complete backup must not do
    /// that before its release, because the original may still run.
    AfterRelease,
}

/// Neither future does anything before it is polled.
struct BackgroundTask<'a> {
    start: Start,
    run: BoxFuture<'a, ()>,
    /// Ends the work in order. Other tasks end when `run` is dropped.
    stop: Option<BoxFuture<'a, ()>>,
}

impl<'a> BackgroundTask<'a> {
    fn new(start: Start, run: impl Future<Output = ()> + Send + 'a) -> Self {
        Self {
            start,
            run: run.boxed(),
            stop: None,
        }
    }

    fn stopped_by(self, stop: impl Future<Output = ()> + Send + 'a) -> Self {
        Self {
            stop: Some(stop.boxed()),
            ..self
        }
    }
}

impl Gateway {
    /// Lists the tasks in the order in which they stop. The sessions come last, because the other tasks use them.
    fn background_tasks(&self) -> Vec<BackgroundTask<'_>> {
        let (inner, registry) = (&self.inner, self.registry());
        let (service, board) = (&inner.service, &inner.service.tasks);
        let admin = &inner.admin;
        vec![
            BackgroundTask::new(Start::AfterRelease, admin.notifications.keep(service))
                .stopped_by(admin.notifications.stop()),
            BackgroundTask::new(
                Start::AfterRelease,
                admin.replicator.keep(Arc::clone(&inner.loopback), registry),
            )
            .stopped_by(admin.replicator.stop()),
            BackgroundTask::new(Start::AfterRelease, inner.exchange.keep(registry))
                .stopped_by(inner.exchange.stop()),
            BackgroundTask::new(Start::AfterRelease, admin.import.watch_blocked(service)),
            BackgroundTask::new(
                Start::AfterRelease,
                admin.backups.keep(&inner.jobs, registry),
            ),
            BackgroundTask::new(Start::AtOnce, self.keep_jobs()).stopped_by(inner.jobs.stop()),
            BackgroundTask::new(Start::AtOnce, inner.access_logs.keep(service))
                .stopped_by(self.finish_access_logs()),
            BackgroundTask::new(Start::AtOnce, self.keep_audit_log()),
            BackgroundTask::new(Start::AtOnce, self.keep_vault()),
            BackgroundTask::new(Start::AtOnce, service.keep_encrypt_option()),
            BackgroundTask::new(Start::AtOnce, metrics_watch::watch_status(inner)),
            BackgroundTask::new(Start::AtOnce, metrics_watch::watch_usage(inner)),
            BackgroundTask::new(Start::AtOnce, health::keep_checking(&self.health)),
            BackgroundTask::new(Start::AtOnce, health::watch_providers(inner)),
            BackgroundTask::new(Start::AtOnce, service.identities.keep_uses(board))
                .stopped_by(self.finish_key_uses()),
            BackgroundTask::new(Start::AtOnce, service.identities.keep_limits(board)),
            BackgroundTask::new(Start::AtOnce, service.identities.keep_ldap_owners(board)),
            BackgroundTask::new(Start::AtOnce, service.path.views.keep(board)),
            BackgroundTask::new(Start::AtOnce, service.path.follow_unresponsive_disks()),
            BackgroundTask::new(Start::AtOnce, service.sessions.keep(board))
                .stopped_by(service.sessions.close()),
        ]
    }

    /// Runs all background tasks for as long as the future is polled.
    #[boxed]
    pub async fn keep(&self) {
        let (mut at_once, mut after_release) = (Vec::new(), Vec::new());
        for task in self.background_tasks() {
            match task.start {
                Start::AtOnce => at_once.push(task.run),
                Start::AfterRelease => after_release.push(task.run),
            }
        }
        let released = async {
            self.inner.service.path.views.until_released().await;
            join_all(after_release).await
        };
        tokio::join!(join_all(at_once), released);
    }

    /// Stops the background tasks, refuses new uploads and reads, and ends each session after its last request. It waits as
    /// long as these requests take, so the caller must limit the time.
    #[boxed]
    pub async fn close(&self) {
        for task in self.background_tasks() {
            if let Some(stop) = task.stop {
                stop.await;
            }
        }
    }

    /// Works on jobs in a task of its own. They compute digests, and must not delay the keep-alives of sessions.
    async fn keep_jobs(&self) {
        let inner = Arc::clone(&self.inner);
        let mut tasks = JoinSet::new();
        tasks.spawn(async move { inner.jobs.keep().await });
        // The task is aborted when this future is dropped.
        tasks.join_next().await;
    }

    async fn keep_vault(&self) {
        if let Some(vault) = &self.inner.vault {
            vault.keep(&self.inner.service.tasks).await;
        }
    }

    async fn keep_audit_log(&self) {
        if let Some(audit) = self.inner.audit.get() {
            let service = &self.inner.service;
            tokio::join!(audit.keep(&service.tasks), audit.keep_store_events(service));
        }
    }

    async fn finish_access_logs(&self) {
        tokio::select! {
            () = self.inner.access_logs.finish(&self.inner.service) => {}
            () = self.inner.clock.sleep(tuning::ACCESS_LOGS_END) => {
                tracing::warn!("the last lines of access logs could not be written in time");
            }
        }
    }

    async fn finish_key_uses(&self) {
        let is_recorded = tokio::select! {
            recorded = self.inner.service.identities.record_uses() => recorded.is_ok(),
            () = self.inner.clock.sleep(tuning::KEY_USES_END) => false,
        };
        if !is_recorded {
            tracing::info!("the last uses of access keys could not be recorded");
        }
    }

    /// Writes the last lines of the audit log.
    pub(crate) async fn finish_audit_log(&self) {
        let Some(audit) = self.inner.audit.get() else {
            return;
        };
        tokio::select! {
            () = audit.finish() => {}
            () = self.inner.clock.sleep(tuning::AUDIT_END) => {
                tracing::warn!("the last lines of the audit log could not be written in time");
            }
        }
    }
}
