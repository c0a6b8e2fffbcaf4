//! The routes for long-running work.

use cairn_model::limits::JOB_SUBMISSION_LEN_MAX;

use super::RECORDS_LEN_MAX;
use crate::route::{Raw, TokenScope};
use crate::{imports, jobs};

routes! {
    tag "jobs" as JOBS_ROUTES;

    /// Lists jobs, the newest first
    ListJobs: Get "/v1/jobs" -> 200 jobs::JobList;
        access PoliciesOr(ReadJobs), or_token(TokenScope::Jobs), body_len_max(JOB_SUBMISSION_LEN_MAX);
        query system: bool = true, about("Lists the jobs without a submitter, and adds `tasks`. Needs cairn.admin:ReadJobs.");

    /// Submits a job
    SubmitJob: Post "/v1/jobs" -> 201 jobs::Job;
        access Policies, or_token(TokenScope::Jobs), body_len_max(JOB_SUBMISSION_LEN_MAX);
        request jobs::NewJob = {"kind": "delete", "name": "old-photos", "specification": {"objects": {"bucket": "photos", "prefix": "2019/"}}};

    /// Shows a part of what a job would do, without changing anything
    DryRunJob: Post "/v1/dry-runs" -> 200 jobs::DryRunPage;
        access Policies, or_token(TokenScope::Jobs), body_len_max(JOB_SUBMISSION_LEN_MAX);
        request jobs::DryRun = {"kind": "delete", "specification": {"objects": {"bucket": "photos", "prefix": "2019/"}}};

    /// Shows a job
    ShowJob: Get "/v1/jobs/{name}" -> 200 jobs::Job;
        access PoliciesOr(ReadJobs), or_token(TokenScope::Jobs), body_len_max(JOB_SUBMISSION_LEN_MAX);
        path name = "old-photos";

    /// Lists the objects for which a job has failed, and those that it has kept or healed
    JobFailures: Get "/v1/jobs/{name}/failures" -> 200 Raw, media_type("text/csv");
        access PoliciesOr(ReadJobs), or_token(TokenScope::Jobs), body_len_max(JOB_SUBMISSION_LEN_MAX);
        path name = "old-photos";

    /// Pauses, resumes or cancels a job
    SteerJob: Post "/v1/jobs/{name}/{change}" -> 200 jobs::Job;
        access PoliciesOr(ManageJobs), or_token(TokenScope::Jobs), body_len_max(JOB_SUBMISSION_LEN_MAX);
        path name = "old-photos";
        path change = "pause", about("`pause`, `resume` or `cancel`.");
        query force: bool, about("Cancels a live import although its uncopied objects disappear.");

    /// Lists the buckets of another store, which can be imported
    OtherBuckets: Post "/v1/import/buckets" -> 200 imports::OtherBuckets;
        access Operator(ControlImports);
        query all: bool, about("Also look for the buckets of other accounts.");
        request imports::OtherStore;

    /// Lists what moves have left behind
    Omissions: Get "/v1/import/omissions" -> 200 imports::OmissionList;
        access Operator(ControlImports);

    /// Replaces the omissions of a part of a move, and returns them with their IDs and states
    RecordOmissions: Post "/v1/import/omissions" -> 200 imports::OmissionList;
        access Operator(ControlImports), body_len_max(RECORDS_LEN_MAX);
        request imports::FoundOmissions = {
            "source": "iam-export", "scope": "iam/root/", "omissions": [{"kind": "user", "name": "app"}]
        };

    /// Accepts omissions, which then fail no import and no health check
    AcceptOmissions: Post "/v1/import/omissions/accept" -> 200 imports::OmissionList;
        access Operator(ControlImports);
        request imports::AcceptedOmissions = {"ids": []};
}
