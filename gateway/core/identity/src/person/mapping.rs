//! Maps the claims of an OpenID provider to policies.
//!
//! A provider maps claims if its record in the account `root` says so, or if it is in the settings of this gateway. A person
//! remembers the ID of the rule that admitted it, so sessions and personal keys stop when the rule is changed or removed.

use std::sync::{Arc, OnceLock};

use cairn_boxed::boxed;
use cairn_policy::split_issuer;

use super::digest;
use crate::caller::Origin;
use crate::iam::documents::{ClaimRule, ProviderDocument};
use crate::iam::{Account, Directory, IamError, Request, Target};
use crate::users::ROOT;
use crate::{Identities, trail};

/// The maximum length of the name of a claim, and of a prefix.
const NAME_LEN_MAX: usize = 128;

/// The provider in the settings of this gateway.
pub(crate) type ConfiguredProvider = OnceLock<Arc<ProviderDocument>>;

/// The settings with which a provider gives policies to persons.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClaimMapping {
    /// The URL of the provider.
    pub issuer: String,
    /// The client IDs that are accepted in addition to those of a registered provider.
    pub clients: Vec<String>,
    /// The claim that names policies.
    pub claim: String,
    /// Only names that begin with this text count.
    pub prefix: String,
    /// The names of the policies of everybody. If there are any, the claim is not read.
    pub policies: Vec<String>,
}

impl ClaimMapping {
    /// Returns a provider with these settings. `known` is its present record.
    ///
    /// # Errors
    /// `ValidationError`, `LimitExceeded`.
    pub fn provider(&self, known: Option<&ProviderDocument>) -> Result<ProviderDocument, IamError> {
        let (address, is_plain) = split_issuer(&self.issuer).ok_or_else(|| {
            IamError::invalid("The URL of a provider begins with https:// or http://.")
        })?;
        let is_name = |text: &str| text.len() <= NAME_LEN_MAX && !text.contains(char::is_control);
        if self.claim.is_empty() || !is_name(&self.claim) || !is_name(&self.prefix) {
            return Err(IamError::invalid(format!(
                "The name of a claim has 1 to {NAME_LEN_MAX} characters, and a prefix at most as many."
            )));
        }
        let mut provider = known.cloned().unwrap_or_else(|| ProviderDocument {
            address: address.to_owned(),
            is_plain,
            ..ProviderDocument::default()
        });
        for client in &self.clients {
            if !provider.client_ids.contains(client) {
                provider.client_ids.push(client.clone());
            }
        }
        if provider.client_ids.is_empty() {
            let message = "The provider has no client ID, so none of its tokens would be accepted.";
            return Err(IamError::invalid(message));
        }
        provider.maps_claims = true;
        provider.claim_rules = vec![ClaimRule {
            id: digest(&[&self.claim, &self.prefix, &self.policies.join(",")]),
            claim: self.claim.clone(),
            prefix: self.prefix.clone(),
            policies: self.policies.clone(),
        }];
        crate::iam::check_provider(&provider)?;
        Ok(provider)
    }
}

impl ProviderDocument {
    /// Returns the URL.
    #[must_use]
    pub fn issuer(&self) -> String {
        let scheme = if self.is_plain { "http" } else { "https" };
        format!("{scheme}://{}", self.address)
    }

    /// Returns whether the provider signs tokens in the name of an issuer. The letter case counts, because the path of an
    /// issuer can name a tenant.
    pub fn signs_for(&self, issuer: &str) -> bool {
        split_issuer(issuer) == Some((self.address.as_str(), self.is_plain))
    }

    /// Returns the rule that maps claims to policies. There is none if two sites have set different rules at the same time.
    #[must_use]
    pub fn claim_rule(&self) -> Option<&ClaimRule> {
        match self.claim_rules.as_slice() {
            [rule] if self.maps_claims => Some(rule),
            _ => None,
        }
    }

    /// Returns what a person remembers of the rule that admits the person.
    pub(crate) fn admission(&self, rule: &ClaimRule) -> String {
        match self.mapped_ms {
            Some(mapped_ms) => format!("{}:{mapped_ms}", rule.id),
            None => rule.id.clone(),
        }
    }
}

impl ClaimRule {
    /// Returns the policies for the values of the claim. Returns no
    /// policies if one is missing that everybody shall have, because it may deny something.
    pub(crate) fn policies<'v>(
        &self,
        all: &Directory,
        values: impl Iterator<Item = &'v str>,
    ) -> Vec<String> {
        let mut policies: Vec<String> = if self.policies.is_empty() {
            let names = values.filter(|name| name.starts_with(&self.prefix));
            names.filter_map(|name| all.policy_named(name)).collect()
        } else {
            let found = self.policies.iter().map(|name| all.policy_named(name));
            found.collect::<Option<_>>().unwrap_or_default()
        };
        policies.sort_unstable();
        policies.dedup();
        policies
    }
}

/// Returns the provider of an account that signs tokens in the name of an issuer.
pub(crate) fn provider_of<'d>(
    directory: &'d Directory,
    issuer: &str,
) -> Option<&'d Arc<ProviderDocument>> {
    let mut all = directory.named::<ProviderDocument>();
    all.find(|provider| provider.signs_for(issuer))
}

impl Identities {
    /// Lets a provider that has no record map claims to policies at this gateway. Only the first call counts.
    pub fn configure_provider(&self, provider: ProviderDocument) {
        self.configured_provider.get_or_init(|| Arc::new(provider));
    }

    /// Returns the provider in the settings of this gateway.
    #[must_use]
    pub fn configured_provider(&self) -> Option<&Arc<ProviderDocument>> {
        self.configured_provider.get()
    }

    /// Returns the provider of an issuer, if it maps claims to policies. `all` has the records of the account `root`, which
    /// take precedence over the settings of the gateway.
    #[must_use]
    pub fn mapped_provider(&self, all: &Directory, issuer: &str) -> Option<Arc<ProviderDocument>> {
        let stored = provider_of(all, issuer).filter(|provider| provider.maps_claims);
        let configured = self.configured_provider();
        let configured = configured.filter(|provider| provider.signs_for(issuer));
        stored.or(configured).cloned()
    }

    /// Returns all providers that map claims to policies at this gateway. `all` has the records of the account `root`.
    #[must_use]
    pub fn mapped_providers(&self, all: &Directory) -> Vec<Arc<ProviderDocument>> {
        let stored = all.named::<ProviderDocument>();
        let mut mapped: Vec<_> = stored.filter(|one| one.maps_claims).cloned().collect();
        if let Some(configured) = self.configured_provider()
            && !mapped.iter().any(|one| one.signs_for(&configured.issuer()))
        {
            mapped.push(Arc::clone(configured));
        }
        mapped
    }

    /// Lets a provider map claims to policies. A provider that the account `root` lacks is registered.
    ///
    /// # Errors
    /// `AccessDenied`, `ValidationError`, `EntityAlreadyExists`, `LimitExceeded`.
    #[boxed]
    pub async fn map_claims(
        &self,
        origin: &Origin,
        mapping: &ClaimMapping,
    ) -> Result<(), IamError> {
        trail::target("claim", &mapping.claim);
        trail::target("policy-prefix", &mapping.prefix);
        let (now_ms, request) = (self.clock.wall(), change_of_provider());
        let changed = self.administer(origin, Account::Named(ROOT), &request, |all| {
            let known = provider_of(all, &mapping.issuer).cloned();
            let mut provider = mapping.provider(known.as_deref())?;
            if known.as_ref().and_then(|known| known.claim_rule()) != provider.claim_rule() {
                let after_last = provider.mapped_ms.map_or(0, |last| last.saturating_add(1));
                provider.mapped_ms = Some(now_ms.max(after_last));
            }
            if known.is_none() {
                return all.add(ProviderDocument {
                    created_ms: now_ms,
                    ..provider
                });
            }
            all.edit::<ProviderDocument>(&provider.address)?
                .clone_from(&provider);
            Ok(())
        });
        changed.await
    }

    /// Stops a provider from mapping claims to policies. It stays registered for roles.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchEntity`.
    #[boxed]
    pub async fn unmap_claims(&self, origin: &Origin, issuer: &str) -> Result<(), IamError> {
        let configured = self.configured_provider();
        if configured.is_some_and(|provider| provider.signs_for(issuer)) {
            let message = "MINIO_IDENTITY_OPENID_CONFIG_URL names this provider. Remove the variable on every gateway first.";
            return Err(IamError::invalid(message));
        }
        let request = change_of_provider();
        let changed = self.administer(origin, Account::Named(ROOT), &request, |all| {
            let address = provider_of(all, issuer).map(|provider| provider.address.clone());
            let address = address.ok_or_else(|| IamError::missing("provider", issuer))?;
            let provider = all.edit::<ProviderDocument>(&address)?;
            provider.maps_claims = false;
            provider.claim_rules.clear();
            Ok(())
        });
        changed.await
    }
}

fn change_of_provider() -> Request {
    Request::plain("iam:CreateOpenIDConnectProvider", Target::Account)
}

#[cfg(test)]
mod tests {
    use cairn_sites::parts::{self, PROVIDER};

    use super::*;
    use crate::iam::documents::ManagedPolicy;

    fn mapping(prefix: &str) -> ClaimMapping {
        ClaimMapping {
            issuer: "https://id.example.com/acme/".to_owned(),
            clients: vec!["app".to_owned()],
            claim: "groups".to_owned(),
            prefix: prefix.to_owned(),
            policies: Vec::new(),
        }
    }

    fn policies(mapping: &ClaimMapping, values: &[&str]) -> Vec<String> {
        let mut all = Directory::default();
        for name in ["s3-red", "s3-blue"] {
            let policy = ManagedPolicy {
                id: format!("ID-{name}"),
                name: name.to_owned(),
                ..ManagedPolicy::default()
            };
            all.add(policy).unwrap();
        }
        let provider = mapping.provider(None).unwrap();
        let rule = provider.claim_rule().unwrap();
        rule.policies(&all, values.iter().copied())
    }

    #[test]
    fn a_token_names_its_provider_exactly() {
        let mut all = Directory::default();
        all.add(mapping("").provider(None).unwrap()).unwrap();
        for (issuer, is_known) in [
            ("https://id.example.com/acme", true),
            ("https://id.example.com/acme/", true),
            ("https://id.example.com/ACME", false),
            ("http://id.example.com/acme", false),
            ("id.example.com/acme", false),
        ] {
            assert_eq!(provider_of(&all, issuer).is_some(), is_known, "{issuer}");
        }
    }

    #[test]
    fn only_exact_names_with_the_prefix_give_policies() {
        let values = [
            "staff,s3-blue",
            "S3-BLUE",
            "*",
            "s3-*",
            "consoleAdmin",
            "AdministratorAccess",
            "s3-red",
        ];
        assert_eq!(
            policies(&mapping(""), &values),
            ["ID-s3-red", "minio:consoleAdmin"]
        );
        assert_eq!(policies(&mapping("s3-"), &values), ["ID-s3-red"]);
        assert!(policies(&mapping("s3-"), &["s3-consoleAdmin"]).is_empty());
    }

    #[test]
    fn the_policies_of_everybody_apply_together_or_not_at_all() {
        let of_everybody = |names: [&str; 2]| ClaimMapping {
            policies: names.map(str::to_owned).into(),
            ..mapping("")
        };
        let found = policies(&of_everybody(["readonly", "s3-blue"]), &["s3-red"]);
        assert_eq!(found, ["ID-s3-blue", "minio:readonly"]);
        assert!(policies(&of_everybody(["readonly", "missing"]), &["s3-red"]).is_empty());
    }

    /// Sites merge a record part by part: they keep the parts that either has added, and drop those that either has removed.
    #[test]
    fn concurrent_changes_of_a_mapping_admit_nobody() {
        let split = |provider: &ProviderDocument| {
            parts::split(PROVIDER, &serde_json::to_vec(provider).unwrap())
        };
        let base = mapping("").provider(None).unwrap();
        let merged = |one: &ProviderDocument, other: &ProviderDocument| {
            let (base, one, other) = (split(&base), split(one), split(other));
            let mut both = one.clone();
            both.extend(other.clone());
            both.retain(|name, _| {
                !base.contains_key(name) || one.contains_key(name) && other.contains_key(name)
            });
            serde_json::from_slice::<ProviderDocument>(&parts::join(&both)).unwrap()
        };
        let changed = |prefix: &str| mapping(prefix).provider(Some(&base)).unwrap();
        let off = ProviderDocument {
            maps_claims: false,
            claim_rules: Vec::new(),
            ..base.clone()
        };
        assert_eq!(merged(&changed("a-"), &base), changed("a-"));
        assert_eq!(merged(&changed("a-"), &changed("a-")), changed("a-"));
        assert_eq!(merged(&changed("a-"), &changed("b-")).claim_rule(), None);
        assert_eq!(merged(&changed("a-"), &off).claim_rule(), None);
    }
}
