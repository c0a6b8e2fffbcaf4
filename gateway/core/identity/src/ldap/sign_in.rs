//! `AssumeRoleWithLDAPIdentity`: exchanges a login name and a password for temporary credentials.

use std::net::IpAddr;
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error};
use cairn_world::lock;

use super::attempts::Suspect;
use super::server::{AccountStatus, LdapConnection, LdapFailure};
use super::{Ldap, Member, NO_DIRECTORY, is_login_name, only};
use crate::person::DIRECTORY;
use crate::sts::{PersonSession, SessionParameters, StsCode, StsError, converted};
use crate::{Identities, trail, tuning};

/// The maximum length of a password in bytes.
const PASSWORD_LEN_MAX: usize = 1_024;
/// The same for unknown names and wrong passwords, so that it does not reveal who exists.
const INCORRECT: &str = "The user name or password is incorrect, or the account is disabled.";
const NEEDS_TLS: &str = "LDAP passwords are accepted only over HTTPS. If a proxy ends TLS, start the server with \
    --trusted-proxies. On a trusted network, --ldap-plaintext clients allows HTTP.";

/// How clients on other machines may send their passwords.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientTransport {
    /// Only over TLS.
    Tls,
    /// Also over plain HTTP.
    Any,
}

/// A request to sign in. It has no `Debug`, because of the password.
pub struct LdapSignIn<'a> {
    /// The login name.
    pub name: &'a str,
    /// The password.
    pub password: &'a str,
    /// The address of the client.
    pub address: Option<IpAddr>,
    /// Whether the client has used TLS.
    pub is_secure: bool,
    /// The duration of the session.
    pub seconds: Option<u64>,
    /// The session policies. Only clients of MinIO send them, so they are read with its rules.
    pub parameters: SessionParameters,
}

/// What the directory says about a name and a password.
enum Verdict {
    Confirmed(Box<Member>),
    Incorrect,
    /// The password was not tried, because of earlier failures.
    Wait(Duration),
}

fn denied(message: impl Into<String>) -> StsError {
    S3Error::because(Code::AccessDenied, message.into()).into()
}

fn unusable(failure: LdapFailure) -> StsError {
    tracing::warn!(%failure, "an LDAP user could not sign in");
    let message = format!(
        "The LDAP directory {}. Existing sessions and access keys still work. The server's log has the cause.",
        failure.summary
    );
    StsError::Refused(StsCode::IdpCommunicationError, message)
}

impl Ldap {
    fn check_request(&self, asked: &LdapSignIn<'_>) -> Result<(), StsError> {
        let is_local = |address: IpAddr| address.to_canonical().is_loopback();
        let is_protected = asked.is_secure || asked.address.is_some_and(is_local);
        if !is_protected && self.clients == ClientTransport::Tls {
            return Err(denied(NEEDS_TLS));
        }
        // A bind without a password is anonymous, and succeeds. Some directories end a password at a zero byte.
        let password = asked.password;
        let is_password =
            (1..=PASSWORD_LEN_MAX).contains(&password.len()) && !password.contains('\0');
        if is_password && is_login_name(asked.name) {
            return Ok(());
        }
        let message = "LDAPUsername has 1 to 256 bytes and no asterisk, and LDAPPassword has 1 to 1,024 bytes.";
        let code = StsCode::ValidationError;
        Err(StsError::Refused(code, message.to_owned()))
    }

    fn wait(&self, suspects: &[Suspect]) -> Option<Verdict> {
        let wait = lock(&self.failed).wait(suspects, self.clock.monotonic());
        (!wait.is_zero()).then_some(Verdict::Wait(wait))
    }

    async fn verify(&self, asked: &LdapSignIn<'_>) -> Result<Verdict, LdapFailure> {
        let mut suspects = vec![Suspect::name(asked.name)];
        suspects.extend(asked.address.map(Suspect::client));
        if let Some(wait) = self.wait(&suspects) {
            return Ok(wait);
        }
        let (_slot, mut connection) = self.open().await?;
        let trying = self.try_password(connection.as_mut(), asked, &mut suspects);
        let verdict = self.within(tuning::LDAP_SEARCH_TIMEOUT, trying).await?;
        if matches!(verdict, Verdict::Incorrect) {
            lock(&self.failed).count(&suspects, self.clock.monotonic());
        }
        Ok(verdict)
    }

    async fn try_password(
        &self,
        connection: &mut dyn LdapConnection,
        asked: &LdapSignIn<'_>,
        suspects: &mut Vec<Suspect>,
    ) -> Result<Verdict, LdapFailure> {
        let asked_ms = self.clock.wall();
        let Some(user) = only(connection.users_named(asked.name).await?) else {
            return Ok(Verdict::Incorrect);
        };
        trail::subject(DIRECTORY, user.dn.as_str());
        suspects.push(Suspect::Entry(user.dn.clone()));
        // Attempts that have waited for a connection must see the failures in the meantime.
        if let Some(wait) = self.wait(suspects) {
            return Ok(wait);
        }
        // With an unknown status, the bind decides: Active Directory refuses a disabled account.
        if user.status == AccountStatus::Disabled
            || !connection.accepts(&user, asked.password).await?
        {
            return Ok(Verdict::Incorrect);
        }
        let member = self.member(connection, user, asked_ms).await?;
        Ok(Verdict::Confirmed(Box::new(member)))
    }
}

impl Identities {
    /// Issues credentials to a user of the directory.
    ///
    /// # Errors
    /// `AccessDenied`, `IDPCommunicationError` if the directory cannot be used, and the errors of
    /// [`Identities::begin_person_session`].
    #[boxed]
    pub async fn sign_in_with_ldap(
        &self,
        asked: LdapSignIn<'_>,
    ) -> Result<PersonSession, StsError> {
        let Some(ldap) = self.ldap() else {
            let code = StsCode::InvalidParameterValue;
            return Err(StsError::Refused(code, NO_DIRECTORY.to_owned()));
        };
        ldap.check_request(&asked)?;
        let parameters = SessionParameters {
            policy: converted(&asked.parameters.policy)?,
            ..asked.parameters.clone()
        };
        let member = match ldap.verify(&asked).await.map_err(unusable)? {
            Verdict::Confirmed(member) => member,
            Verdict::Incorrect => return Err(denied(INCORRECT)),
            Verdict::Wait(wait) => {
                let seconds = wait.as_secs() + 1;
                let message = format!("Too many failed sign-ins. Try again in {seconds} seconds.");
                return Err(denied(message));
            }
        };
        let all = self.root_directory().await?;
        let confirmed = ldap.confirm_lost_groups(&all, &member).await;
        confirmed.map_err(unusable)?;
        let person = member.person(&all);
        self.begin_person_session(person, asked.seconds, parameters)
            .await
    }
}
