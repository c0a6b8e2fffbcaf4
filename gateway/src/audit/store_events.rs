//! Moves the events of changes without an HTTP request from the metadata to the audit log.
//!
//! An event is deleted only after it was written. So it reaches at least one log, and two gateways may both write it.

use std::sync::Arc;

use cairn_data::reader_row;
use cairn_requests::trail::Target;
use cairn_s3::Timestamp;
use cairn_service::Service;
use cairn_wire::Codec as _;
use cairn_wire::audit_events::AUDIT_EVENTS;
use cairn_wire::metadata::{AuditEvent, Header, ListReaders};
use cairn_world::lock;

use super::{Audit, Event, Kind};
use crate::tuning;

impl Audit {
    /// Writes the events of the metadata for as long as the future is polled.
    pub(crate) async fn keep_store_events(&self, service: &Service) {
        loop {
            if let Err(error) = self.move_store_events(service).await {
                tracing::debug!(%error, "events still wait for the audit log");
            }
            self.clock.next_round(tuning::AUDIT_STORE_EVERY).await;
        }
    }

    async fn move_store_events(
        &self,
        service: &Service,
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let query = ListReaders {
            prefix: AUDIT_EVENTS.to_owned(),
            after: String::new(),
        };
        for row in service.path.metadata.readers(query).await?.readers {
            let stored = AuditEvent::from_bytes(row.document)?;
            let target = |target: &Header| Target::new(&target.name, &target.value);
            let event = Event {
                time: Timestamp::from_millis(stored.time_ms).to_iso8601(),
                request_id: Some(hex::encode_upper(&row.revision)),
                operation: Some(stored.operation),
                targets: stored.targets.iter().map(target).collect(),
                ..Event::new(Kind::Change)
            };
            let file = Arc::clone(&self.file);
            let writing = tokio::task::spawn_blocking(move || {
                let mut file = lock(&file);
                file.write_all(event.to_line().as_bytes())?;
                file.flush()
            });
            writing.await??;
            reader_row::delete(&service.sessions, &row.name, &row.revision).await?;
        }
        Ok(())
    }
}
