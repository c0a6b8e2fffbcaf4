//! Takes renewed certificates, and warns before the one in use expires.
//!
//! The contents of the files are compared, because times of change and notifications miss a switched link or a network
//! file system.

use std::convert::Infallible;
use std::time::Duration;

use cairn_gateway::Gateway;
use cairn_gateway::tls::ValidityPeriod;
use cairn_telemetry::catalog;
use cairn_world::Clock;
use tokio::task::spawn_blocking;

use super::{Certificate, FilesDigest, PemFiles};

const LOOK_EVERY: Duration = Duration::from_secs(2);
const DAY: Duration = Duration::from_secs(86_400);
/// Automatic renewals come earlier than this before the end.
const WARN_BEFORE_SECS: u64 = 14 * DAY.as_secs();

impl Certificate {
    /// Keeps the certificate and its metric up to date.
    pub(crate) async fn watch(&self, gateway: &Gateway, clock: &dyn Clock) -> Infallible {
        // Files that hang must not hold up the warning.
        tokio::select! {
            never = self.follow_files(clock) => never,
            never = self.report_end(gateway, clock) => never,
        }
    }

    async fn follow_files(&self, clock: &dyn Clock) -> Infallible {
        if self.is_from_pipe {
            std::future::pending::<!>().await;
        }
        let mut changes = Changes::since(self.first_read);
        loop {
            clock.tick(LOOK_EVERY).await;
            let own = self.clone();
            let reading = spawn_blocking(move || PemFiles::read(&own.certificate, &own.key));
            let Ok(files) = reading.await else {
                continue;
            };
            if changes.has_settled(files.as_ref().ok().map(PemFiles::digest)) {
                self.log_reload(files.and_then(|files| self.serve(&files)));
            }
        }
    }

    async fn report_end(&self, gateway: &Gateway, clock: &dyn Clock) -> Infallible {
        let metric =
            catalog::TLS_CERTIFICATE_EXPIRY_TIMESTAMP_SECONDS.series(gateway.registry(), []);
        let remedy = if self.is_self_signed {
            "delete the file, restart the server and give the new one to the clients"
        } else {
            "replace the files, which needs no restart"
        };
        let mut said = None;
        let mut repeat_at = Duration::ZERO;
        loop {
            let validity = self.tls.validity();
            metric.set(i64::try_from(validity.end.seconds()).unwrap_or(i64::MAX));
            let warning = warning(validity, clock.wall() / 1_000);
            if let Some(text) = &warning
                && (warning != said || clock.monotonic() >= repeat_at)
            {
                tracing::warn!(path = %self.certificate.display(), "{text}: {remedy}");
                repeat_at = clock.monotonic() + DAY;
            }
            let path = self.certificate.display();
            gateway.warn_of_certificate(
                warning
                    .as_ref()
                    .map(|text| format!("{text}. This server reads it from {path}: {remedy}")),
            );
            said = warning;
            clock.tick(LOOK_EVERY).await;
        }
    }
}

fn warning(ValidityPeriod { start, end }: ValidityPeriod, now_secs: u64) -> Option<String> {
    if now_secs > end.seconds() {
        let end = end.to_iso8601();
        Some(format!(
            "the certificate has expired at {end}, and clients refuse it"
        ))
    } else if now_secs < start.seconds() {
        let start = start.to_iso8601();
        Some(format!(
            "the certificate is not valid before {start}, which is in the future by the clock of this machine"
        ))
    } else if end.seconds() - now_secs < WARN_BEFORE_SECS {
        Some(format!(
            "the certificate expires soon, at {}",
            end.to_iso8601()
        ))
    } else {
        None
    }
}

/// What the files contained. `None` stands for files that cannot be read.
struct Changes {
    handled: Option<FilesDigest>,
    last_look: Option<FilesDigest>,
}

impl Changes {
    fn since(read: FilesDigest) -> Self {
        Self {
            handled: Some(read),
            last_look: Some(read),
        }
    }

    /// Returns true once for each change, when two looks agree. A renewal writes one file after the other.
    fn has_settled(&mut self, seen: Option<FilesDigest>) -> bool {
        let has_settled = seen == self.last_look && seen != self.handled;
        self.last_look = seen;
        if has_settled {
            self.handled = seen;
        }
        has_settled
    }
}

#[cfg(test)]
mod tests {
    use cairn_gateway::tls::{Tls, self_signed};

    use super::*;

    #[test]
    fn a_change_is_handled_once_and_not_while_it_is_written() {
        let mut changes = Changes::since([1; 32]);
        let looks = [
            Some(1),
            Some(2),
            Some(3),
            Some(3),
            Some(3),
            None,
            None,
            None,
        ];
        let handled = looks.map(|seen| changes.has_settled(seen.map(|byte| [byte; 32])));
        assert_eq!(handled.map(u8::from), [0, 0, 0, 1, 0, 0, 1, 0]);
    }

    #[test]
    fn the_warning_begins_two_weeks_before_the_end() {
        // In 2046, so that the two dates have different encodings.
        let made_at = 2_400_000_000;
        let made = self_signed(&["a".to_owned()], None, made_at * 1_000).unwrap();
        let tls = Tls::new(made.certificate.as_bytes(), made.key.as_bytes()).unwrap();
        let after = |days: u64| warning(tls.validity(), made_at + days * DAY.as_secs());
        assert_eq!((after(0), after(3_636)), (None, None));
        assert!(after(3_637).unwrap().contains("expires soon, at 2056-"));
        assert!(after(3_651).unwrap().contains("has expired"));
        assert!(warning(tls.validity(), 0).unwrap().contains("before 2046-"));
    }
}
