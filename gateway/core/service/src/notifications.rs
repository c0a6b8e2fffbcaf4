//! The changes that are events of notifications. `cairn-jobs` reads and delivers them.

use cairn_objects::settings::ObjectEvent;
use cairn_wire::metadata::ChangeEvent;

/// Returns the event that targets can be notified of.
#[must_use]
pub fn event_of(event: ChangeEvent) -> Option<ObjectEvent> {
    match event {
        ChangeEvent::ObjectPut => Some(ObjectEvent::Put),
        ChangeEvent::ObjectPosted => Some(ObjectEvent::Post),
        ChangeEvent::ObjectCopied => Some(ObjectEvent::Copied),
        ChangeEvent::UploadCompleted => Some(ObjectEvent::UploadCompleted),
        ChangeEvent::ObjectDeleted => Some(ObjectEvent::Deleted),
        ChangeEvent::MarkerCreated => Some(ObjectEvent::MarkerCreated),
        ChangeEvent::TagsChanged => Some(ObjectEvent::Tagged),
        ChangeEvent::TagsRemoved => Some(ObjectEvent::Untagged),
        ChangeEvent::AclChanged => Some(ObjectEvent::AclPut),
        ChangeEvent::AnnotationPut => Some(ObjectEvent::Annotated),
        ChangeEvent::AnnotationDeleted => Some(ObjectEvent::AnnotationDeleted),
        ChangeEvent::LifecycleDeleted => Some(ObjectEvent::Expired),
        ChangeEvent::LifecycleMarked => Some(ObjectEvent::ExpiredMarker),
        ChangeEvent::LifecycleMoved => Some(ObjectEvent::Moved),
        ChangeEvent::ReplicationFailed => Some(ObjectEvent::ReplicationFailed),
        ChangeEvent::ReplicationMissedThreshold => Some(ObjectEvent::ReplicationDelayed),
        ChangeEvent::ReplicatedAfterThreshold => Some(ObjectEvent::ReplicatedLate),
        _ => None,
    }
}
