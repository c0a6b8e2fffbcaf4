//! Makes a cluster the first site, and changes and removes members.

use bytes::Bytes;
use cairn_api::sites::{Bandwidth, NewSite};
use cairn_boxed::boxed;
use cairn_data::error;
use cairn_data::metadata::CommitError;
use cairn_identity::StoredCaller;
use cairn_model::{limits, typed};
use cairn_objects::S3Error;
use cairn_rpc::quic::PublicKey;
use cairn_wire::metadata::change_sites::Change;
use cairn_wire::metadata::{BeginSite, BucketDefaults, GetSites, Refusal, SharedMember};
use cairn_wire::sites::Token;

use crate::addresses::checked_addresses;
use crate::bandwidth::StoredBandwidth;
use crate::{Exchange, SiteError, documents, entries, invitation, members, secrets, token, tuning};

/// Why a member cannot join once more.
pub(crate) const WAS_A_SITE: &str = "this cluster, or the one whose directory it is a copy of, is a site already; join with a new, empty directory";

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

pub(crate) fn member(
    key: PublicKey,
    name: &str,
    addresses: &[String],
) -> Result<SharedMember, SiteError> {
    Ok(SharedMember {
        member: members::number_of(key),
        name: checked_name(name)?,
        addresses: checked_addresses(addresses)?,
        public_key: Bytes::copy_from_slice(&key.0),
        ..SharedMember::default()
    })
}

fn explained(error: CommitError) -> SiteError {
    let CommitError::Refused { refusal, detail } = &error else {
        return S3Error::from(error).into();
    };
    SiteError::Conflict(match refusal {
        Refusal::TooSoon if detail.is_empty() => return error::still_counting().into(),
        Refusal::BucketNotEmpty => {
            format!("this cluster has just got {detail}; repeat the command")
        }
        Refusal::UserConflict => {
            format!("the account {detail} has just been changed; repeat the command")
        }
        Refusal::BucketExists => {
            format!("a bucket without a name needs the name {detail}, which is taken")
        }
        Refusal::RowChanged => WAS_A_SITE.to_owned(),
        Refusal::NoSuchToken => "the token has been used".to_owned(),
        Refusal::NodeConflict => "another site has this name".to_owned(),
        Refusal::NoSuchNode => "the site has been removed".to_owned(),
        Refusal::InUse => {
            "a site cannot remove itself; use `cairn site leave`, or remove it at one of the others"
                .to_owned()
        }
        Refusal::TooMany => format!(
            "there can be {} sites, and {} joins and restores",
            limits::SITE_PEERS_MAX + 1,
            limits::SITE_NUMBERS_MAX
        ),
        _ => return S3Error::from(error).into(),
    })
}

impl Exchange {
    pub(crate) async fn change_sites(&self, change: Change) -> Result<(), SiteError> {
        let command = entries::of_change(change);
        let session = self.service.enter().await?;
        session.propose(command).await.map_err(explained)?;
        drop(session);
        self.news.notify_one();
        self.offer_news.notify_one();
        self.read_members().await?;
        self.state().await?;
        Ok(())
    }

    pub(crate) async fn require_support(&self) -> Result<(), SiteError> {
        if self
            .service
            .path
            .metadata
            .sites(GetSites {})
            .await?
            .is_leaving
        {
            let why = "this cluster still deletes the rows that it had as a site; try again later";
            return Err(SiteError::Conflict(why.to_owned()));
        }
        self.require_network()
    }

    pub(crate) fn random<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        self.service.entropy.fill(&mut bytes);
        bytes
    }

    /// Returns a token with which one site can join. A cluster that is no site becomes the first one.
    ///
    /// # Errors
    /// See [`SiteError`].
    #[boxed]
    pub async fn token(&self, site: NewSite, creator: StoredCaller) -> Result<String, SiteError> {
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
            let own = member(self.current_key().await?.public(), name, &site.addresses)?;
            invitation::check(&own.addresses, &call)?;
            let begin = BeginSite {
                member: Some(own),
                sponsor: None,
                data: None,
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
        let id: token::TokenId = self.random();
        let end_ms = self.service.clock.wall() + tuning::TOKEN_MS;
        self.register_token(&id, end_ms, creator).await?;
        if !call.is_empty() {
            self.invite(call, id, end_ms).await?;
        }
        let secret = token::secret(&self.seed().await?, end_ms, &id);
        Ok(token::to_text(&Token {
            public_key: Bytes::copy_from_slice(&self.current_key().await?.public().0),
            addresses: own.addresses,
            secret,
        }))
    }

    /// Removes another site. It need not be reachable.
    ///
    /// # Errors
    /// See [`SiteError`].
    #[boxed]
    pub async fn remove(&self, name: &str) -> Result<(), SiteError> {
        let members = self.require_members().await?;
        let member = members.named(name)?.member;
        if members.progress.is_joining && member != members.own.member {
            let why = "this site is still joining, so it cannot remove another site. If that site is lost, remove it at a third site. If there is no third site, `cairn site leave --force` makes this site an ordinary store with the data that it has received";
            return Err(SiteError::Conflict(why.to_owned()));
        }
        self.change_sites(Change::Remove(member)).await
    }

    /// Replaces the addresses of this site or of another one.
    ///
    /// # Errors
    /// See [`SiteError`].
    #[boxed]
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
    #[boxed]
    pub async fn limit(&self, bandwidth: &Bandwidth) -> Result<(), SiteError> {
        let stored = StoredBandwidth::from(bandwidth.clone());
        stored.check().map_err(SiteError::Invalid)?;
        documents::write(&self.service, documents::BANDWIDTH, &stored).await?;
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
