//! The routes for clusters in several places that keep each other equal.

use super::NEXT_PAGE;
use crate::route::NoContent;
use crate::sites;

routes! {
    tag "sites" as SITES_ROUTES;

    /// Shows the sites, and what each lacks of this one
    Sites: Get "/v1/sites" -> 200 sites::Report;
        access Operator(ReadReplication);

    /// Replaces the addresses of a site
    ///
    /// The request needs only `addresses`.
    RelocateSite: Put "/v1/sites/{name}" -> 200 sites::Report;
        access Operator(ManageReplication);
        path name = "east";
        request sites::NewSite = {"addresses": ["s3.east.example:9200"]};

    /// Removes another site permanently
    ///
    /// The site need not be reachable. The removal is refused while one of the two sites is known to need the other's data.
    RemoveSite: Delete "/v1/sites/{name}" -> 200 sites::Report;
        access Operator(ControlSites);
        path name = "west";
        query force: bool, about("Removes the site although data can be lost.");

    /// Makes this site and another one fetch what they lack of each other
    ///
    /// The repair continues in the background.
    RepairSite: Post "/v1/sites/{name}/repair" -> 200 sites::Report;
        access Operator(ManageReplication);
        path name = "west";
        request sites::RepairRequest = {"buckets": ["photos"]};

    /// Returns a token with which one cluster can join within an hour
    ///
    /// The first token needs a name, and `addresses` or `call`. It makes the cluster a site.
    SiteToken: Post "/v1/site/token" -> 200 sites::SiteToken;
        access Operator(ControlSites);
        request sites::NewSite = {"name": "east", "addresses": ["s3.east.example:9200"], "versioning": true};

    /// Lists the tokens of this site that can still be used
    SiteTokens: Get "/v1/site/token" -> 200 sites::TokenList;
        access Operator(ControlSites);

    /// Revokes tokens of this site, and lists the remaining tokens
    RevokeSiteToken: Delete "/v1/site/token" -> 200 sites::TokenList;
        access Operator(ControlSites);
        query id: &str, about("The ID of one token. Without it, all tokens are revoked.");

    /// Joins other sites: empty, with data, or after a removal
    JoinSites: Post "/v1/site/join" -> 200 sites::Report;
        access Operator(ControlSites);
        request sites::Joining = {"token": "cairn-site-1.…", "name": "west", "addresses": ["s3.west.example:9200"]};

    /// Replaces the limits for what this site receives
    LimitSite: Put "/v1/site/bandwidth" -> 200 sites::Bandwidth;
        access Operator(ManageReplication);
        request sites::Bandwidth = {"limit": "10MB", "schedule": ["mon-fri 08:00-18:00 1MB"]};

    /// Changes the defaults for the new buckets of this site
    ChangeSiteDefaults: Put "/v1/site/defaults" -> 200 sites::Report;
        access Operator(ControlSites);
        request sites::DefaultsChange = {"versioning": false};

    /// Shows what keeps this cluster from joining, and changes nothing
    CheckJoin: Post "/v1/site/join-check" -> 200 sites::JoinCheck;
        access Operator(ControlSites);
        request sites::Joining = {"token": "cairn-site-1.…", "name": "west", "addresses": ["s3.west.example:9200"]};

    /// Makes this site an ordinary store
    LeaveSites: Post "/v1/site/leave" -> 200 sites::SiteDeparture;
        access Operator(ControlSites);
        request sites::LeaveRequest = {"force": false};

    /// Shares a local bucket with all other sites, permanently
    ShareBucket: Post "/v1/site/share" -> 200 sites::Report;
        access Operator(ControlSites);
        request sites::ShareRequest = {"bucket": "photos"};

    /// Returns what is equal at all sites that have the same bucket
    ///
    /// The policies must allow s3:ListBucketVersions on the bucket.
    BucketDigest: Get "/v1/buckets/{bucket}/digest" -> 200 sites::Digest;
        access PoliciesOr(ReadReplication);
        path bucket = "photos";

    /// Compares a bucket with that of another site for a few seconds
    ///
    /// The policies must allow s3:ListBucketVersions on the bucket.
    BucketDifferences: Get "/v1/buckets/{bucket}/differences/{site}" -> 200 sites::Comparison;
        access PoliciesOr(ReadReplication);
        path bucket = "photos";
        path site = "west";
        query after: &str, about(NEXT_PAGE);

    /// Lists the keys that two sites have written concurrently
    ///
    /// The policies must allow s3:ListBucketVersions on the bucket.
    BucketConflicts: Get "/v1/buckets/{bucket}/conflicts" -> 200 sites::ConflictPage;
        access PoliciesOr(ReadReplication);
        path bucket = "photos";
        query after: &str, about(NEXT_PAGE);

    /// Shows how sites treat the changes of a bucket
    ///
    /// The policies must allow s3:GetReplicationConfiguration on the bucket.
    SiteOptions: Get "/v1/buckets/{bucket}/site-options" -> 200 sites::BucketOptions;
        access PoliciesOr(ReadReplication);
        path bucket = "photos";

    /// Changes the multi-site options that the request names
    ///
    /// The policies must allow s3:PutReplicationConfiguration on the bucket.
    ChangeSiteOptions: Put "/v1/buckets/{bucket}/site-options" -> 200 sites::BucketOptions;
        access PoliciesOr(ManageReplication);
        path bucket = "photos";
        request sites::OptionsChange = {"preferred_site": "east"};

    /// Carries the connection of another site in a WebSocket
    ///
    /// Other sites prove their keys inside the WebSocket. The gateway needs `--sites`.
    SiteTunnel: Get "/v1/site/tunnel" -> 101 NoContent;
        access Public;
}
