//! The routes for proofs of changes, and witnesses.

use crate::receipts;
use crate::route::Raw;

routes! {
    tag "receipts" as RECEIPTS_ROUTES;

    /// Begins the log of a bucket, or changes its settings
    ///
    /// Policies must allow `cairn:ManageReceipts`.
    /// The bucket for the files needs `cairn:ManageReceipts` too, and belongs to the same account.
    EnableReceipts: Put "/v1/buckets/{bucket}/receipts" -> 200 receipts::ReceiptLogs;
        access Policies;
        path bucket = "photos";
        request receipts::LogSettings = {"to": "logs"};

    /// Shows the logs of a bucket
    ///
    /// Policies must allow `cairn:GetReceipt`.
    ReceiptLogs: Get "/v1/buckets/{bucket}/receipts" -> 200 receipts::ReceiptLogs;
        access Policies;
        path bucket = "photos";

    /// Removes all entries about an object from the logs
    ///
    /// Policies must allow `cairn:ManageReceipts`.
    EraseEntries: Post "/v1/buckets/{bucket}/receipts/erase" -> 200 receipts::ReceiptLogs;
        access Policies;
        path bucket = "photos";
        request receipts::EraseEntries = {"key": "a.jpg"};

    /// Begins the next log of a bucket after a restore
    ///
    /// Policies must allow `cairn:ManageReceipts`.
    ResumeReceipts: Post "/v1/buckets/{bucket}/receipts/resume" -> 200 receipts::ReceiptLogs;
        access Policies;
        path bucket = "photos";
        request receipts::ResumeLog = {};

    /// Ends the log of a bucket
    ///
    /// Policies must allow `cairn:ManageReceipts`.
    DisableReceipts: Delete "/v1/buckets/{bucket}/receipts" -> 200 receipts::ReceiptLogs;
        access Policies;
        path bucket = "photos";

    /// Begins the log of the cluster, or changes its settings
    ///
    /// The bucket for the files needs `cairn:ManageReceipts` too, and belongs to the same account.
    EnableReceiptsOfCluster: Put "/v1/cluster/receipts" -> 200 receipts::ReceiptLogs;
        access Operator(ManageReceipts);
        request receipts::LogSettings = {"to": "cluster-logs"};

    /// Shows the logs of the cluster
    ReceiptLogsOfCluster: Get "/v1/cluster/receipts" -> 200 receipts::ReceiptLogs;
        access Operator(ReadReceipts);

    /// Begins the next log of the cluster after a restore
    ResumeReceiptsOfCluster: Post "/v1/cluster/receipts/resume" -> 200 receipts::ReceiptLogs;
        access Operator(ManageReceipts);
        request receipts::ResumeLog = {};

    /// Ends the log of the cluster
    DisableReceiptsOfCluster: Delete "/v1/cluster/receipts" -> 200 receipts::ReceiptLogs;
        access Operator(ManageReceipts);

    /// Returns a receipt in the format C2SP tlog-proof
    ///
    /// Policies must allow `cairn:GetReceipt` on the bucket, and the log of the cluster needs the operator action. The request
    /// names one of `position`, `key` and `extends`. A receipt that is not there yet is a conflict with the code `ReceiptPending`.
    Receipt: Get "/v1/receipts" -> 200 Raw;
        access PoliciesOr(ReadReceipts);
        query bucket: &str = "photos", about("The bucket.");
        query cluster: bool, about("Selects the log of the cluster instead.");
        query position: &str = "ffffffffffffffffffffffff", about("The position of a change.");
        query key: &str, about("The object whose writing is to be proven.");
        query version: &str, about("Its version. By default the current one.");
        query extends: u64, about("The size of an earlier checkpoint.");
        query log: &str, about("The origin of that checkpoint. By default the current log.");
        query wait: u64, about("The seconds to wait, at most 60.");

    /// Lists the logs of all buckets
    AllReceiptLogs: Get "/v1/receipts/logs" -> 200 receipts::AllReceiptLogs;
        access Operator(ReadReceipts);

    /// Replaces the witnesses of all logs
    ChooseWitnesses: Put "/v1/receipts/witnesses" -> 200 receipts::Witnesses;
        access Operator(ManageReceipts);
        request receipts::Witnesses = {"policy": "quorum none"};

    /// Shows the witnesses of all logs
    Witnesses: Get "/v1/receipts/witnesses" -> 200 receipts::Witnesses;
        access Operator(ReadReceipts);

    /// Gives the cluster a key as a witness, unless it has one that may sign
    EnableWitness: Put "/v1/witness" -> 200 receipts::WitnessReport;
        access Operator(ManageReceipts);
        request receipts::NewWitness = {"name": "east.example.com"};

    /// Adds a log to the witness, or removes it
    TrustLog: Post "/v1/witness/logs" -> 200 receipts::WitnessedLog;
        access Operator(ManageReceipts);
        request receipts::TrustLog = {
            "key": "cairn/0123456789abcdef/photos/0-0123456789ab+8cb49a5c+AVDYWOCYXsx/YEGKrwzFq1h/QsJXCohAlanozKzQ9lRc",
            "trusted": true
        };

    /// Shows the key and the logs of the witness
    Witness: Get "/v1/witness" -> 200 receipts::WitnessReport;
        access Operator(ReadReceipts);

    /// Signs a checkpoint if it extends the last one
    ///
    /// This is the call of C2SP tlog-witness. The signature of the checkpoint is the only authentication.
    AddCheckpoint: Post "/v1/witness/add-checkpoint" -> 200 Raw, about("The signature of the witness.");
        access Public;
        request Raw, media_type("text/plain");
        response 400 Raw, about("The request cannot be read.");
        response 403 Raw, about("The log has not signed the checkpoint.");
        response 404 Raw, about("The log is unknown.");
        response 409 Raw, media_type("text/x.tlog.size"), about("The size of the last checkpoint.");
        response 422 Raw, about("It does not extend the last one.");

    /// Returns the last checkpoint that the witness has signed for a log
    WitnessedCheckpoint: Get "/v1/witness/{origin}/checkpoint" -> 200 Raw;
        access Public;
        path origin = "003971fdaab629bf7e290994354578c571a4d4bfd135eca1239b4d208dd9dbb4", about("The SHA-256 of the origin.");
}
