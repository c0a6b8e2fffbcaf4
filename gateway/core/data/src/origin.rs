//! The cause of a command: its caller, and the request or job. The change log contains both.
//!
//! The cause belongs to the task that handles the request or does the work of the job, so that no operation has to pass
//! it on or can forget it.

use std::any::Any;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use cairn_digest::Salts;
use cairn_model::{RowVersion, limits};
use cairn_rpc::trace;
use cairn_telemetry::RequestId;
use cairn_wire::commands;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_world::{Entropy, lock};

use crate::metadata::CommitError;

/// The principal of requests without a signature.
const ANONYMOUS: &str = "anonymous";

/// An identity that sends requests.
pub trait Principal: Send + Sync {
    /// Returns the ARN of the identity.
    fn arn(&self) -> String;

    /// Returns the store that replicates as this identity, if one does. Its name is empty if it is not known.
    fn replica_of(&self) -> Option<String> {
        None
    }

    /// Returns whether the identity may learn the usage and the quotas of the account with this domain.
    fn sees_usage_of(&self, _domain: u64) -> bool {
        false
    }
}

/// The session of a command, and its number in that session.
pub type CommandId = (u64, u64);

/// Learns the commands of a task and their outcomes.
pub trait Observer: Any + Send + Sync {
    /// Learns a command before it is sent. If the task ends first, no outcome follows.
    fn sending(&self, id: CommandId, command: &Command);

    /// Learns the outcome of a command.
    fn answered(
        &self,
        id: CommandId,
        command: &Command,
        outcome: &Result<wire::Reply, CommitError>,
    );
}

/// What a rate limit still allows after it has admitted a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateAllowance {
    /// The requests per second that all gateways grant together.
    pub limit: u64,
    /// The requests that this gateway would admit at once.
    pub remaining: u64,
    /// The time after which this gateway admits further requests.
    pub reset_secs: u64,
}

/// The cause of the commands of a task. It is shared, so that the futures of all requests stay small.
pub struct Cause {
    request: RequestId,
    /// The name of the job that is the cause instead of a request.
    job: Option<String>,
    /// The caller, once its signature or token has been verified.
    caller: OnceLock<Arc<dyn Principal>>,
    /// The state of the caller's rate limit, if the caller has a limit.
    allowance: OnceLock<RateAllowance>,
    /// The position of the last change that the commands have made.
    position: Mutex<Option<RowVersion>>,
    observer: OnceLock<Arc<dyn Observer>>,
    /// The name of the operation, once it is known.
    operation: OnceLock<&'static str>,
    /// The buckets that have passed the change on, if replication has sent the request.
    route: OnceLock<String>,
    /// Whether the metrics of buckets and accounts have yet to count the request.
    is_uncounted: AtomicBool,
}

impl Cause {
    /// Creates the cause of what a request does.
    #[must_use]
    pub fn new(request: RequestId) -> Arc<Self> {
        Arc::new(Self {
            request,
            job: None,
            is_uncounted: AtomicBool::new(true),
            allowance: OnceLock::new(),
            caller: OnceLock::new(),
            operation: OnceLock::new(),
            position: Mutex::default(),
            observer: OnceLock::new(),
            route: OnceLock::new(),
        })
    }

    /// Creates the cause of the commands of a job.
    #[must_use]
    pub fn of_job<P: Principal + 'static>(name: &str, principal: Arc<P>) -> Arc<Self> {
        let principal: Arc<dyn Principal> = principal;
        Arc::new(Self {
            request: RequestId::new([0; 16]),
            job: Some(name.to_owned()),
            is_uncounted: AtomicBool::new(false),
            allowance: OnceLock::new(),
            caller: OnceLock::from(principal),
            operation: OnceLock::from("job"),
            position: Mutex::default(),
            observer: OnceLock::new(),
            route: OnceLock::new(),
        })
    }

    /// Returns the ID of the request.
    #[must_use]
    pub fn request(&self) -> RequestId {
        self.request
    }

    /// Returns the name of the job, if the cause is one.
    #[must_use]
    pub fn job(&self) -> Option<&str> {
        self.job.as_deref()
    }

    /// Returns what the caller's rate limit still allows.
    #[must_use]
    pub fn allowance(&self) -> Option<&RateAllowance> {
        self.allowance.get()
    }

    /// Returns the observer of the commands, if there is one.
    #[must_use]
    pub fn observer(&self) -> Option<&dyn Observer> {
        self.observer.get().map(Arc::as_ref)
    }

    /// Sets the observer of the commands. A second call has no effect.
    pub fn observe_with(&self, observer: Arc<dyn Observer>) {
        self.observer.get_or_init(|| observer);
    }

    /// Returns the position of the last change that the commands have made so far.
    #[must_use]
    pub fn position(&self) -> Option<RowVersion> {
        *lock(&self.position)
    }

    /// Returns what the change log calls the cause: the ID of the request, or the name of the job.
    fn name(&self) -> String {
        self.job.clone().unwrap_or_else(|| self.request.short())
    }
}

tokio::task_local! {
    static CAUSE: Arc<Cause>;
}

/// Handles a request. Its commands name the cause.
pub fn follow<F: Future>(cause: &Arc<Cause>, work: F) -> impl Future<Output = F::Output> + use<F> {
    CAUSE.scope(Arc::clone(cause), work)
}

/// Returns a future that keeps the cause of the current task, for work that goes on after the response has begun.
pub fn keep<F: Future + Send>(work: F) -> impl Future<Output = F::Output> + Send {
    let cause = CAUSE.try_with(Arc::clone).ok();
    trace::keep(async move {
        match cause {
            Some(cause) => CAUSE.scope(cause, work).await,
            None => work.await,
        }
    })
}

/// Returns the observer of the current task, if it has one.
#[must_use]
pub fn observer() -> Option<Arc<dyn Observer>> {
    CAUSE.try_with(|cause| cause.observer.get().cloned()).ok()?
}

/// Returns the observer of the current task. If the task handles a request and has none, it gets one.
pub fn observer_of_request(create: fn() -> Arc<dyn Observer>) -> Option<Arc<dyn Observer>> {
    let find = |cause: &Arc<Cause>| match cause.job {
        None => Some(Arc::clone(cause.observer.get_or_init(create))),
        Some(_) => cause.observer.get().cloned(),
    };
    CAUSE.try_with(find).ok()?
}

/// Notes what the caller's rate limit still allows.
pub fn note_allowance(allowance: RateAllowance) {
    CAUSE
        .try_with(|cause| cause.allowance.set(allowance).is_ok())
        .ok();
}

/// Notes the caller of the request.
pub fn note_caller<P: Principal + 'static>(caller: &Arc<P>) {
    let caller = Arc::<P>::clone(caller);
    CAUSE
        .try_with(move |cause| cause.caller.set(caller).is_ok())
        .ok();
}

/// Notes the route with which replication has sent the request.
pub fn note_route(route: &str) {
    CAUSE
        .try_with(|cause| cause.route.set(route.to_owned()).is_ok())
        .ok();
}

/// Notes the name of the request's operation. A second call has no effect.
pub fn note_operation(name: &'static str) {
    CAUSE
        .try_with(|cause| cause.operation.set(name).is_ok())
        .ok();
}

/// Returns the name of the current task's operation, which is `job` for all jobs.
#[must_use]
pub fn operation() -> Option<&'static str> {
    CAUSE
        .try_with(|cause| cause.operation.get().copied())
        .ok()?
}

/// Returns true for the first call during a request, so that a request which opens several buckets is counted once.
pub fn take_uncounted_request() -> bool {
    let take = |cause: &Arc<Cause>| cause.is_uncounted.swap(false, Ordering::Relaxed);
    CAUSE.try_with(take).unwrap_or(false)
}

/// As [`Principal::sees_usage_of`], for the caller of the current task.
pub(crate) fn caller_sees_usage_of(domain: u64) -> bool {
    let sees = |cause: &Arc<Cause>| Some(cause.caller.get()?.sees_usage_of(domain));
    CAUSE.try_with(sees) == Ok(Some(true))
}

/// Notes the position of a change that the request has made. It can be empty.
pub fn note_position(position: &[u8]) {
    let Some(position) = RowVersion::from_bytes(position) else {
        return;
    };
    let note = |cause: &Arc<Cause>| {
        let mut last = lock(&cause.position);
        *last = Some(position).max(*last);
    };
    CAUSE.try_with(note).ok();
}

/// Names the cause in commands, together with a salt.
#[derive(Debug)]
pub(crate) struct Origins(Salts);

impl Origins {
    pub(crate) fn new(entropy: &dyn Entropy) -> Self {
        let mut secret = [0; 32];
        entropy.fill(&mut secret);
        Self(Salts::new(secret))
    }

    /// Adds the origin to a command that makes a change, unless it has one. Outside of a request there is none.
    pub(crate) fn name(&self, command: &mut Command) {
        let Some(origin) = field(command).filter(|origin| origin.is_none()) else {
            return;
        };
        let named = CAUSE.try_with(|cause| {
            let caller = cause.caller.get();
            wire::Origin {
                principal: caller.map_or_else(|| ANONYMOUS.to_owned(), |caller| caller.arn()),
                request: cause.name(),
                replica_of: caller
                    .and_then(|caller| caller.replica_of())
                    .or_else(|| cause.route.get().cloned()),
                salt: Bytes::copy_from_slice(&self.0.next::<{ limits::SALT_LEN }>()),
            }
        });
        *origin = named.ok();
    }
}

/// Returns the field for the origin, if the command has one.
fn field(command: &mut Command) -> Option<&mut Option<wire::Origin>> {
    commands::common_fields(command).origin
}

#[cfg(test)]
mod tests {
    use cairn_world::real::OsEntropy;

    use super::*;

    struct Ann;

    impl Principal for Ann {
        fn arn(&self) -> String {
            "arn:aws:iam::000000000001:user/ann".to_owned()
        }
    }

    fn put() -> Command {
        Command::PutObject(wire::PutObject::default())
    }

    fn named(origins: &Origins) -> Option<wire::Origin> {
        let mut command = put();
        origins.name(&mut command);
        field(&mut command).unwrap().take()
    }

    #[tokio::test]
    async fn the_commands_of_a_request_name_it_and_its_caller() {
        let origins = Origins::new(&OsEntropy);
        let request = RequestId::new([7; 16]);
        assert_eq!(named(&origins), None, "outside of a request");
        let late = follow(&Cause::new(request), async {
            let first = named(&origins).unwrap();
            assert_eq!(first.principal, ANONYMOUS);
            assert_eq!(first.request, request.short());
            note_caller(&Arc::new(Ann));
            let second = named(&origins).unwrap();
            assert_eq!(second.principal, Ann.arn());
            assert_eq!(second.salt.len(), limits::SALT_LEN);
            assert_ne!(first.salt, second.salt);
            (keep(async { named(&origins) }),)
        });
        let (kept,) = late.await;
        let kept = kept.await.unwrap();
        assert_eq!(kept.principal, Ann.arn(), "after the end of the request");
    }

    #[tokio::test]
    async fn the_commands_of_a_job_name_it_and_its_principal() {
        let origins = Origins::new(&OsEntropy);
        let cause = Cause::of_job("copy-1", Arc::new(Ann));
        let named = follow(&cause, async { named(&origins).unwrap() }).await;
        assert_eq!(
            (named.principal, named.request),
            (Ann.arn(), "copy-1".into())
        );
    }

    #[test]
    fn an_origin_that_is_there_stays() {
        let origins = Origins::new(&OsEntropy);
        let own = wire::Origin {
            principal: "somebody".to_owned(),
            ..wire::Origin::default()
        };
        let mut command = put();
        *field(&mut command).unwrap() = Some(own.clone());
        origins.name(&mut command);
        assert_eq!(field(&mut command), Some(&mut Some(own)));
    }
}
