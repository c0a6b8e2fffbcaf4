//! Makes a cluster a site, and lets others join and leave.
//!
//! ```text
//!   joining site                                   sponsor
//!   is it empty? ───── Join, with the token ─────> is the token valid?
//!                <──── Probe ───────────────────── can the addresses be reached?
//!   begins       <──── Welcome, with the keys ──── adds the member
//! ```

use bytes::Bytes;
use cairn_data::error;
use cairn_data::metadata::CommitError;
use cairn_model::format_version::{LEVEL_OF_SITE_ROUTES, LEVEL_OF_SITES};
use cairn_model::{limits, typed};
use cairn_rpc::quic::PublicKey;
use cairn_wire::metadata::change_sites::Change;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    BeginSite, BucketDefaults, ChangeSites, GetSites, Refusal, SharedMember,
};
use cairn_wire::sites::request::Call;
use cairn_wire::sites::response::Outcome;
use cairn_wire::sites::{Join, Probe, Token, Welcome};
use serde::Deserialize;

use crate::addresses::{checked_addresses, need_routes};
use crate::exchange::{PeerAnswer, UNEXPECTED};
use crate::secrets::{self, SiteKeys};
use crate::{Bandwidth, Exchange, SiteError, documents, invitation, members, token, tuning};

/// The name and the addresses of a site.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NewSite {
    /// The name.
    pub name: Option<String>,
    /// Where the other sites reach its gateways, as `HOST:PORT` or as a URL. A site without any calls the others.
    pub addresses: Vec<String>,
    /// For the token of a site without an address: where it calls the joining cluster.
    pub call: Vec<String>,
    /// The buckets that the first site does not share.
    pub local: Vec<String>,
    /// Whether the new buckets of the first site get versioning. By default they do not.
    pub versioning: Option<bool>,
}

/// A request to join the site that has made a token.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Joining {
    /// The token.
    pub token: String,
    /// The name of the joining site.
    pub name: String,
    /// As in [`NewSite`].
    #[serde(default)]
    pub addresses: Vec<String>,
}

impl std::fmt::Debug for Joining {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Joining({}, {:?}, ..)", self.name, self.addresses)
    }
}

fn checked_name(name: &str) -> Result<String, SiteError> {
    let name = typed::unquoted(name).to_ascii_lowercase();
    let most = limits::SITE_NAME_LEN_MAX;
    let is_allowed = |one: char| one.is_ascii_alphanumeric() || one == '-';
    if name.len() <= most
        && name.starts_with(|one: char| one.is_ascii_alphanumeric())
        && name.chars().all(is_allowed)
    {
        Ok(name)
    } else {
        Err(SiteError::Invalid(format!(
            "the name of a site has 1 to {most} letters, digits and hyphens, and no hyphen at its start"
        )))
    }
}

fn member(key: PublicKey, name: &str, addresses: &[String]) -> Result<SharedMember, SiteError> {
    Ok(SharedMember {
        member: members::number_of(key),
        name: checked_name(name)?,
        addresses: checked_addresses(addresses)?,
        public_key: Bytes::copy_from_slice(&key.0),
        ..SharedMember::default()
    })
}

fn not_empty(content: &str) -> SiteError {
    SiteError::Conflict(format!(
        "a cluster must be empty to join other sites, but this one has {content}"
    ))
}

fn explained(error: CommitError) -> SiteError {
    let CommitError::Refused { refusal, detail } = &error else {
        return error::of_commit(error).into();
    };
    SiteError::Conflict(match refusal {
        Refusal::BucketState => format!("until all nodes are upgraded, all buckets of a site need versioning, and the bucket {detail} does not have it enabled"),
        Refusal::TooSoon if detail.is_empty() => return error::still_counting().into(),
        Refusal::BucketNotEmpty => return not_empty(detail),
        Refusal::RowChanged => "this cluster, or the one whose directory it is a copy of, is or was a site already; join with a new, empty directory".to_owned(),
        Refusal::NoSuchToken => "the token has been used".to_owned(),
        Refusal::NodeConflict => "another site has this name".to_owned(),
        Refusal::NoSuchNode => "the site has been removed".to_owned(),
        Refusal::InUse => "a site cannot remove itself; remove it at one of the others".to_owned(),
        Refusal::TooMany => format!("there can be {} sites, and {} joins and restores", limits::SITE_PEERS_MAX + 1, limits::SITE_NUMBERS_MAX),
        _ => return error::of_commit(error).into(),
    })
}

impl Exchange {
    async fn change_sites(&self, change: Change) -> Result<(), SiteError> {
        let command = Command::ChangeSites(ChangeSites {
            change: Some(change),
            origin: None,
        });
        self.service
            .enter()
            .await?
            .propose(command)
            .await
            .map_err(explained)?;
        self.news.notify_one();
        self.offer_news.notify_one();
        self.read_members().await?;
        self.state().await?;
        Ok(())
    }

    async fn require_support(&self) -> Result<(), SiteError> {
        self.service
            .path
            .views
            .require_level(LEVEL_OF_SITES, "Sites", "joining")
            .await?;
        self.require_network()
    }

    fn random<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        self.service.entropy.fill(&mut bytes);
        bytes
    }

    /// Returns a token with which one site can join. A cluster that is no site becomes the first one, for good.
    ///
    /// # Errors
    /// See [`SiteError`].
    pub async fn token(&self, site: NewSite) -> Result<String, SiteError> {
        self.require_support().await?;
        let local_buckets = self.local_buckets_of(&site).await?;
        let call = checked_addresses(&site.call)?;
        if self.read_members().await?.is_none() {
            let missing = || {
                SiteError::Invalid(
                    "the first token makes this cluster a site, so it needs a name and addresses"
                        .to_owned(),
                )
            };
            let name = site.name.as_deref().ok_or_else(missing)?;
            let own = member(self.key().await?.public(), name, &site.addresses)?;
            invitation::check(&own.addresses, &call)?;
            self.require_routes(&own.addresses).await?;
            let begin = BeginSite {
                member: Some(own),
                sponsor: None,
                local_buckets,
                defaults: Some(BucketDefaults {
                    without_versioning: site.versioning != Some(true),
                    local: false,
                }),
                sum_key: Bytes::copy_from_slice(&self.random::<16>()),
                sealed_key: secrets::seal_shared_key(&self.service, &self.random::<32>()).await?,
            };
            self.change_sites(Change::Begin(Box::new(begin))).await?;
        }
        let own = self.require_members().await?.own.clone();
        let is_renamed = site
            .name
            .as_deref()
            .map(checked_name)
            .transpose()?
            .is_some_and(|name| name != own.name);
        if is_renamed
            || !site.addresses.is_empty() && checked_addresses(&site.addresses)? != own.addresses
        {
            let name = own.name;
            let addresses = own.addresses.join(", ");
            return Err(SiteError::Conflict(format!(
                "this cluster is the site {name} with the addresses [{addresses}]; `cairn site address` changes its addresses"
            )));
        }
        invitation::check(&own.addresses, &call)?;
        let id = self.random();
        let end_ms = self.service.clock.wall() + tuning::TOKEN_MS;
        if !call.is_empty() {
            self.invite(call, id, end_ms).await?;
        }
        let secret = token::secret(&self.seed().await?, end_ms, &id);
        Ok(token::to_text(&Token {
            public_key: own.public_key,
            addresses: own.addresses,
            secret,
        }))
    }

    /// Makes this empty cluster a site that copies the one which has made the token.
    ///
    /// # Errors
    /// See [`SiteError`]. The request can be repeated with the same token.
    pub async fn join(&self, joining: Joining) -> Result<(), SiteError> {
        self.require_support().await?;
        let invalid = || {
            SiteError::Invalid(
                "the token is incomplete, or was not printed by `cairn site token`".to_owned(),
            )
        };
        let token = token::parse(&joining.token).ok_or_else(invalid)?;
        let own = member(
            self.key().await?.public(),
            &joining.name,
            &joining.addresses,
        )?;
        let state = self.service.path.metadata.sites(GetSites {}).await?;
        if state.progress.is_some() {
            return Err(SiteError::Conflict(
                "this cluster is a site already, or its directory is the copy of one; join with a new, empty directory".to_owned(),
            ));
        }
        if !state.content.is_empty() {
            return Err(not_empty(&state.content));
        }
        self.require_routes(&own.addresses).await?;
        self.require_routes(&token.addresses).await?;
        let call = Call::Join(Join {
            secret: token.secret,
            member: Some(own.clone()),
            knows_routes: self
                .service
                .path
                .views
                .has_level(LEVEL_OF_SITE_ROUTES)
                .await?,
        });
        let sponsor = members::address_of(&token.public_key, &token.addresses);
        if sponsor.addresses.is_empty() {
            self.await_sponsor(sponsor.key, &own.addresses).await?;
        }
        let PeerAnswer::Other(Outcome::Welcome(welcome)) = self.call(&sponsor, call).await? else {
            return Err(UNEXPECTED.into());
        };
        let sealed_key = secrets::seal_shared_key(&self.service, &welcome.key).await?;
        let sponsor = Some(welcome.sponsor.ok_or(UNEXPECTED)?);
        let begin = BeginSite {
            member: Some(own),
            sponsor,
            sum_key: welcome.sum_key,
            local_buckets: Vec::new(),
            defaults: welcome.defaults,
            sealed_key,
        };
        self.change_sites(Change::Begin(Box::new(begin))).await
    }

    /// Adds the caller as a member, or returns why not.
    pub(crate) async fn admit(&self, caller: PublicKey, join: Join) -> Result<Welcome, String> {
        self.welcome(caller, join)
            .await
            .map_err(|error| match error {
                SiteError::Invalid(why)
                | SiteError::NoSuchSite(why)
                | SiteError::Conflict(why)
                | SiteError::OtherSite(why) => why,
                SiteError::Other(error) => error.message().to_owned(),
            })
    }

    async fn welcome(&self, caller: PublicKey, join: Join) -> Result<Welcome, SiteError> {
        let id = token::check(&self.seed().await?, &join.secret, self.service.clock.wall());
        let id = id.map_err(|why| SiteError::Invalid(why.to_owned()))?;
        let members = self.require_members().await?;
        let asked = join.member.unwrap_or_default();
        let row = SharedMember {
            token: Bytes::copy_from_slice(&id),
            ..member(caller, &asked.name, &asked.addresses)?
        };
        let mut all = members.answer.members.iter();
        if !join.knows_routes && all.any(|one| need_routes(&one.addresses)) {
            return Err(SiteError::Conflict(format!(
                "a site has no address, or a URL as its address, so the joining cluster needs feature level {LEVEL_OF_SITE_ROUTES}"
            )));
        }
        self.require_routes(&row.addresses).await?;
        let joining = members::address_of(&row.public_key, &row.addresses);
        if !joining.addresses.is_empty()
            && let Err(fault) = self.call(&joining, Call::Probe(Probe {})).await
        {
            return Err(SiteError::OtherSite(format!(
                "the joining site must answer at its addresses, but {fault}"
            )));
        }
        // The response to an earlier request can have been lost.
        if !members
            .peers()
            .any(|peer| peer.public_key == row.public_key && peer.name == row.name)
        {
            self.change_sites(Change::Add(row)).await?;
        }
        let keys = SiteKeys::open(&self.service, &members.answer.sealed_key).await?;
        Ok(Welcome {
            sponsor: Some(members.own.clone()),
            defaults: Some(members.defaults()),
            sum_key: members.answer.sum_key.clone(),
            key: Bytes::copy_from_slice(keys.shared.as_bytes()),
        })
    }

    /// Removes another site. It need not be reachable.
    ///
    /// # Errors
    /// See [`SiteError`].
    pub async fn remove(&self, name: &str) -> Result<(), SiteError> {
        let member = self.require_members().await?.named(name)?.member;
        self.change_sites(Change::Remove(member)).await
    }

    /// Replaces the addresses of this site or of another one.
    ///
    /// # Errors
    /// See [`SiteError`].
    pub async fn relocate(&self, name: &str, site: NewSite) -> Result<(), SiteError> {
        if site.name.is_some() {
            return Err(SiteError::Invalid("a site keeps its name".to_owned()));
        }
        if !site.local.is_empty() || site.versioning.is_some() {
            return Err(SiteError::Invalid(
                "only a token takes `local` and `versioning`".to_owned(),
            ));
        }
        if !site.call.is_empty() {
            return Err(SiteError::Invalid("only a token takes `call`".to_owned()));
        }
        let members = self.require_members().await?;
        let member = members.named(name)?.member;
        let addresses = checked_addresses(&site.addresses)?;
        let mut others = members
            .peers()
            .chain([&members.own])
            .filter(|one| one.member != member);
        if addresses.is_empty()
            && members.peers().count() > 0
            && others.all(|one| one.addresses.is_empty())
        {
            let why = "no other site has an address, so this one must keep one";
            return Err(SiteError::Conflict(why.to_owned()));
        }
        self.require_routes(&addresses).await?;
        self.change_sites(Change::Relocate(SharedMember {
            member,
            addresses,
            ..SharedMember::default()
        }))
        .await
    }

    /// Replaces the limits for what this site receives. They can be set before it joins.
    ///
    /// # Errors
    /// See [`SiteError`].
    pub async fn limit(&self, bandwidth: &Bandwidth) -> Result<(), SiteError> {
        self.service
            .path
            .views
            .require_level(LEVEL_OF_SITES, "Sites", "a bandwidth limit")
            .await?;
        bandwidth.check().map_err(SiteError::Invalid)?;
        documents::write(&self.service, documents::BANDWIDTH, bandwidth).await?;
        self.news.notify_one();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(all: &[&str]) -> Result<Vec<String>, SiteError> {
        checked_addresses(&all.iter().map(|one| (*one).to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn names_and_addresses_are_read_without_letter_case_blanks_and_empty_entries() {
        assert_eq!(
            checked_name("\u{feff} Berlin-2\r\n"),
            Ok("berlin-2".to_owned())
        );
        assert_eq!(
            addresses(&[" S3.Example:9200\n", "", "[::1]:1"]).unwrap(),
            ["s3.example:9200", "[::1]:1"]
        );
        assert_eq!(
            addresses(&["HTTPS://S3.Example/", "http://[::1]:9000", "https://[::1]"]).unwrap(),
            ["https://s3.example", "http://[::1]:9000", "https://[::1]"]
        );
        assert_eq!(addresses(&["None"]), Ok(Vec::new()));
    }

    #[test]
    fn an_address_must_lead_to_one_port_of_a_host() {
        for wrong in [
            "",
            "host",
            "host:0",
            "host:x",
            ":9200",
            "0.0.0.0:9200",
            "[::]:9200",
            "ftp://host:9200",
            "https://",
            "https://host/path",
            "https://user@host",
            "https://host:0",
            "https://0.0.0.0",
            "a b:1",
        ] {
            assert!(addresses(&[wrong]).is_err(), "{wrong}");
        }
        assert!(addresses(&["a:1"; 9]).is_err());
        assert!(
            ["", "-a", "a/b", &"a".repeat(64)]
                .iter()
                .all(|name| checked_name(name).is_err())
        );
    }
}
