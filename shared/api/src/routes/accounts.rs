//! The routes for accounts, users and their limits.

use super::{NEXT_PAGE, RECORDS_LEN_MAX};
use crate::route::{AnyObject, AnyValue, NoContent};
use crate::{accounts, imports, providers};

routes! {
    tag "accounts" as ACCOUNTS_ROUTES;

    /// Carries out an operation of IAM on the account of the caller
    ///
    /// The parameters and the result have the names that AWS gives them. An operation without a result returns null.
    /// For a change, the operator action is `cairn.admin:ControlAccounts`.
    Iam: Post "/v1/iam/{operation}" -> 200 AnyValue;
        access PoliciesOr(ReadAccounts), no_user_sessions();
        path operation = "ListUsers", about("An operation of IAM.");
        request AnyObject = {"MaxItems": 100}, optional();

    /// Carries out an operation of IAM on an account
    ///
    /// The parameters and the result have the names that AWS gives them. An operation without a result returns null.
    /// A change also needs `cairn.admin:ControlAccounts`.
    IamOfAccount: Post "/v1/accounts/{account}/{operation}" -> 200 AnyValue;
        access Operator(ReadAccounts);
        path account = "alice";
        path operation = "ListUsers", about("An operation of IAM.");
        request AnyObject = {"MaxItems": 100}, optional();

    /// Lists the access keys of the accounts
    ListUsers: Get "/v1/users" -> 200 accounts::Users;
        access Operator(ReadAccounts);
        query keys_of: &str, about("Lists all access keys of the account with this ID instead, with their last use.");
        query after: &str, about(NEXT_PAGE);

    /// Creates an account with its root user, or changes it
    PutUser: Post "/v1/users" -> 200 accounts::User;
        access Operator(ControlAccounts);
        request accounts::NewUser = {
            "id": "carol", "display_name": "Carol", "access_key": "carolkey", "secret_key": "correct-horse"
        };

    /// Removes an access key of an account
    RemoveUser: Delete "/v1/users/{access_key}" -> 204 NoContent;
        access Operator(ControlAccounts);
        path access_key = "carolkey";

    /// Lists the identity providers whose claims name policies
    ClaimMappings: Get "/v1/claim-mappings" -> 200 providers::ClaimMappings;
        access Operator(ReadAccounts);

    /// Lets a claim of a provider name policies, and registers the provider if necessary
    MapClaim: Put "/v1/claim-mappings" -> 200 providers::ClaimMappings;
        access Operator(ControlAdministrators);
        request providers::NewClaimMapping = {
            "issuer": "https://id.example.com", "claim": "groups", "prefix": "s3-", "client_ids": ["cairn"]
        };

    /// Stops sign-in without a role at a provider
    UnmapClaim: Delete "/v1/claim-mappings" -> 200 providers::ClaimMappings;
        access Operator(ControlAdministrators);
        query issuer: &str = "https://id.example.com", required();

    /// Lists personal access keys
    ///
    /// A person gets its own keys. The keys of everybody need `iam:GetAccountAuthorizationDetails` or the operator action.
    PersonalKeys: Get "/v1/personal-keys" -> 200 providers::PersonalKeys;
        access PoliciesOr(ReadAccounts), no_user_sessions();
        query all: bool, about("Whether a person asks for the keys of everybody.");

    /// Creates a personal access key
    ///
    /// Needs the session of a person without a session policy, and no Deny of `iam:CreateAccessKey`.
    CreatePersonalKey: Post "/v1/personal-keys" -> 200 providers::CreatedPersonalKey;
        access Policies, no_user_sessions();
        request providers::NewPersonalKey = {"name": "laptop", "days": 30};

    /// Deletes a personal access key
    ///
    /// The owner of the key needs no permission, and others need `iam:DeleteAccessKey`.
    DeletePersonalKey: Delete "/v1/personal-keys/{access_key}" -> 200 providers::DeletedPersonalKey;
        access PoliciesOr(ControlAccounts), no_user_sessions();
        path access_key = "AKIAEXAMPLE";

    /// Ends the sessions of a person, and suspends the person's access keys
    ///
    /// A sign-in works again after a minute.
    RevokePerson: Post "/v1/revocations" -> 200 providers::Revoked;
        access Operator(ControlAdministrators);
        request providers::Revocation = {"subject": "5f0c9e2a-41d7"};

    /// Shows the rate limits of an account and its access keys
    RateLimits: Get "/v1/limits/{account}" -> 200 accounts::RateLimits;
        access Operator(ReadUsage);
        path account = "alice";

    /// Sets a rate limit, or removes it if there is no number
    SetRateLimit: Put "/v1/limits/{account}" -> 200 accounts::RateLimit;
        access Operator(ManageQuotas);
        path account = "alice";
        request accounts::NewRateLimit = {"requests_per_second": 1000};

    /// Lists the imported IAM records that were removed from the account
    RemovedIam: Get "/v1/import/iam/{account}" -> 200 imports::RemovedIam;
        access Operator(ControlAccounts), body_len_max(RECORDS_LEN_MAX);
        path account = "alice";

    /// Marks IAM records as imported, and lists the other records of the account
    RecordImportedIam: Post "/v1/import/iam/{account}" -> 200 imports::IamDifferences;
        access Operator(ControlAccounts), body_len_max(RECORDS_LEN_MAX);
        path account = "alice";
        request imports::ImportedIam = {"records": [{"kind": "user", "name": "app"}]};
}
