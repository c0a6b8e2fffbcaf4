//! MinIO's variables for an LDAP directory.

use cairn_model::typed;
use cairn_remote::Secret;
use cairn_remote::ldap::{LdapBases, LdapFilter, LdapUrl};

use crate::Fatal;
use crate::args::ldap::{LdapArgs, Plaintext};

const ENABLE: &str = "MINIO_IDENTITY_LDAP_ENABLE";
const ADDRESS: &str = "MINIO_IDENTITY_LDAP_SERVER_ADDR";
const START_TLS: &str = "MINIO_IDENTITY_LDAP_SERVER_STARTTLS";
const INSECURE: &str = "MINIO_IDENTITY_LDAP_SERVER_INSECURE";
const SKIP_VERIFY: &str = "MINIO_IDENTITY_LDAP_TLS_SKIP_VERIFY";
const BIND_DN: &str = "MINIO_IDENTITY_LDAP_LOOKUP_BIND_DN";
const BIND_PASSWORD: &str = "MINIO_IDENTITY_LDAP_LOOKUP_BIND_PASSWORD";
const USER_BASE: &str = "MINIO_IDENTITY_LDAP_USER_DN_SEARCH_BASE_DN";
const USER_FILTER: &str = "MINIO_IDENTITY_LDAP_USER_DN_SEARCH_FILTER";
const GROUP_BASE: &str = "MINIO_IDENTITY_LDAP_GROUP_SEARCH_BASE_DN";
const GROUP_FILTER: &str = "MINIO_IDENTITY_LDAP_GROUP_SEARCH_FILTER";

/// The variables of MinIO that this module reads.
pub(super) const VARIABLES: [&str; 11] = [
    ENABLE,
    ADDRESS,
    START_TLS,
    INSECURE,
    SKIP_VERIFY,
    BIND_DN,
    BIND_PASSWORD,
    USER_BASE,
    USER_FILTER,
    GROUP_BASE,
    GROUP_FILTER,
];

/// Reads a variable.
type Lookup<'a> = &'a dyn Fn(&str) -> Result<Option<String>, Fatal>;

fn parsed<T>(
    variable: Lookup<'_>,
    name: &str,
    parse: fn(&str) -> Result<T, String>,
) -> Result<Option<T>, Fatal> {
    let value = variable(name)?.map(|text| parse(&text));
    value.transpose().map_err(|why| Fatal::new(name, why))
}

/// Fills the options that are not set. With `--ldap-url`, the variables describe another directory and do not count.
pub(super) fn fill(args: &mut LdapArgs, variable: Lookup<'_>) -> Result<(), Fatal> {
    let switch = |name: &str| parsed(variable, name, typed::switch);
    let Some(address) = variable(ADDRESS)? else {
        return Ok(());
    };
    if args.ldap_url.is_some() || switch(ENABLE)? == Some(false) {
        return Ok(());
    }
    let starts_tls = switch(START_TLS)? == Some(true);
    let is_plain = !starts_tls && switch(INSECURE)? == Some(true);
    if !is_plain && switch(SKIP_VERIFY)? == Some(true) {
        let why = "Cairn always verifies the certificate of the directory. Remove the variable, and name the certificate or its CA with --ldap-cacert";
        return Err(Fatal::new(SKIP_VERIFY, why));
    }
    let scheme = if starts_tls || is_plain {
        "ldap"
    } else {
        "ldaps"
    };
    let url = LdapUrl::parse(&format!("{scheme}://{address}"));
    let wrong = |_| {
        Fatal::new(
            ADDRESS,
            "this is not an address such as ldap.example.com:636",
        )
    };
    args.ldap_url = Some(url.map_err(wrong)?);
    if is_plain {
        args.ldap_plaintext.push(Plaintext::Directory);
    }
    args.password = variable(BIND_PASSWORD)?.as_deref().map(Secret::new);
    args.ldap_bind_dn = args.ldap_bind_dn.take().or(variable(BIND_DN)?);
    for (option, name) in [
        (&mut args.ldap_user_base, USER_BASE),
        (&mut args.ldap_group_base, GROUP_BASE),
    ] {
        *option = option.take().or(parsed(variable, name, LdapBases::parse)?);
    }
    let filter = parsed(variable, USER_FILTER, LdapFilter::for_users)?;
    args.ldap_user_filter = args.ldap_user_filter.take().or(filter);
    let filter = parsed(variable, GROUP_FILTER, LdapFilter::for_groups)?;
    args.ldap_group_filter = args.ldap_group_filter.take().or(filter);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(more: &[(&str, &str)]) -> Result<Option<LdapUrl>, String> {
        let usual = [
            (ADDRESS, "dc:1"),
            (USER_BASE, "o=x"),
            (USER_FILTER, "(uid=%s)"),
        ];
        let variable = |name: &str| {
            let found = more.iter().chain(&usual).find(|(known, _)| *known == name);
            Ok(found.map(|(_, value)| (*value).to_owned()))
        };
        let mut args = LdapArgs::default();
        let settings = fill(&mut args, &variable).and_then(|()| args.settings());
        let settings = settings.map_err(|error| error.to_string())?;
        Ok(settings.map(|settings| settings.url))
    }

    #[test]
    fn the_switches_choose_the_transport() {
        let starting = LdapUrl::parse("ldap://dc:1").unwrap();
        assert_eq!(url(&[]), Ok(LdapUrl::parse("ldaps://dc:1").ok()));
        let both = [(START_TLS, "on"), (INSECURE, "on")];
        assert_eq!(url(&both), Ok(Some(starting.clone())));
        assert_eq!(url(&[(INSECURE, "on")]), Ok(starting.without_tls().ok()));
        assert_eq!(url(&[(ENABLE, "off")]), Ok(None));
        let refused = url(&[(SKIP_VERIFY, "on")]).unwrap_err();
        assert!(refused.contains("--ldap-cacert"), "{refused}");
    }
}
