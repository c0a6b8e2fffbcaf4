//! The timing of notifications.

use std::time::Duration;

/// The time between two looks for events that a target is notified of.
pub(crate) const NOTIFY_EVERY: Duration = Duration::from_millis(500);
/// The shortest time between two looks that changes of the same gateway cause. A busy store is thus still read in pages.
pub(crate) const NOTIFY_SPACING: Duration = Duration::from_millis(20);
/// The time between two looks whether another gateway still delivers the events of a target.
pub(crate) const NOTIFY_STANDBY: Duration = Duration::from_secs(5);
/// The pause after the change log could not be read.
pub(crate) const NOTIFY_TROUBLE: Duration = Duration::from_secs(5);
/// The time between two renewals of the position of a target. After a crash, the events of this time arrive twice.
pub(crate) const NOTIFY_RENEW: Duration = Duration::from_secs(5);
/// How long a gateway waits for further events before another one may deliver them.
pub(crate) const NOTIFY_LINGER: Duration = Duration::from_secs(5);
/// The time after which a position is stored even if no event was for the target. The change log must still have it.
pub(crate) const NOTIFY_STORE_EVERY: Duration = Duration::from_secs(3_600);
/// The pause after the first failure of a target. It doubles with each further one.
pub(crate) const NOTIFY_PAUSE: Duration = Duration::from_secs(1);
/// The maximum pause after a failure of a target.
pub(crate) const NOTIFY_PAUSE_MAX: Duration = Duration::from_secs(60);
/// The maximum time for messages that are on their way when the gateway stops.
pub(crate) const NOTIFY_STOP: Duration = Duration::from_secs(2);
