//! The credentials of notification targets, which must not be on the command line.

use cairn_dirs::master_key;
use cairn_gateway::Settings;
use cairn_host::{Fatal, text};
use cairn_model::typed;

use crate::settings::ServeSettings;

/// The environment variable with the credentials.
const VARIABLE: &str = "CAIRN_NOTIFY_CREDENTIALS";
/// Marks a line with the signing secret of a webhook. The name of a target cannot contain a dot.
const SIGNING_SUFFIX: &str = ".signing-secret";

/// Returns the settings of the gateway, in which the targets have the credentials of the operator: from the file in the
/// settings, or from `CAIRN_NOTIFY_CREDENTIALS`.
///
/// # Errors
/// Both are set, the file cannot be read, or a line names no target.
pub(crate) fn with_credentials(serve: &ServeSettings) -> Result<Settings, Fatal> {
    let mut settings = serve.gateway.clone();
    let file = serve.notify_credentials_file.as_deref();
    match (file, text::setting(VARIABLE)?) {
        (Some(_), Some(_)) => {
            return Err(Fatal::new(
                VARIABLE,
                "set it or --notify-credentials-file (CAIRN_NOTIFY_CREDENTIALS_FILE), not both",
            ));
        }
        (Some(file), None) => {
            let lines = text::read(file)?;
            master_key::warn_if_shared(file, "the credentials of notification targets");
            add(&mut settings, &lines).map_err(|why| Fatal::new(file.display(), why))?;
        }
        (None, Some(lines)) => {
            add(&mut settings, &lines).map_err(|why| Fatal::new(VARIABLE, why))?;
        }
        (None, None) => {}
    }
    Ok(settings)
}

/// Adds the credentials in lines such as `NAME=CREDENTIALS`. Empty lines and comments have no effect.
fn add(settings: &mut Settings, lines: &str) -> Result<(), String> {
    for (number, line) in (1..).zip(lines.lines()) {
        let line = typed::trim(line);
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let Some((name, credentials)) = line.split_once('=').filter(|(_, one)| !one.is_empty())
        else {
            return Err(format!("line {number} is not written NAME=CREDENTIALS"));
        };
        let name = typed::trim(name);
        if text::before_comment(credentials).is_some() {
            tracing::warn!(
                "the credentials of {name} seem to end with a comment, which is sent with them: put it on a line of its own"
            );
        }
        let signed_target = name.strip_suffix(SIGNING_SUFFIX);
        let name = signed_target.unwrap_or(name);
        let mut targets = settings.notification_targets.iter_mut();
        match targets.find(|target| target.name() == name) {
            Some(target) if signed_target.is_some() => target
                .add_signing_secret(typed::unquoted(credentials))
                .map_err(|why| format!("line {number}: {why}"))?,
            Some(target) => target.set_credentials(typed::unquoted(credentials)),
            None => {
                return Err(format!(
                    "line {number} is about {name:?}, and --notify names no such target"
                ));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use cairn_gateway::NotificationTarget;

    use super::*;

    #[test]
    fn credentials_belong_to_the_target_with_their_name() {
        let targets = || NotificationTarget::parse_all("a=http://a b=http://b").unwrap();
        let mut settings = Settings {
            notification_targets: targets(),
            ..Settings::default()
        };
        add(&mut settings, "# tokens\r\n\r\n b=x=y \r\n").unwrap();
        let mut expected = targets();
        expected[1].set_credentials("x=y");
        assert_eq!(settings.notification_targets, expected);
        add(&mut settings, "b = 'x=y'").unwrap();
        assert_eq!(settings.notification_targets, expected);
        for (lines, why) in [
            ("a", "line 1"),
            ("\na=", "line 2"),
            ("c=secret", "no such target"),
        ] {
            let refused = add(&mut settings, lines).unwrap_err();
            assert!(refused.contains(why) && !refused.contains("secret"));
        }
    }

    #[test]
    fn a_webhook_has_up_to_two_signing_secrets_besides_its_credentials() {
        let mut expected = NotificationTarget::parse("a=http://a").unwrap();
        let mut settings = Settings {
            notification_targets: vec![expected.clone()],
            ..Settings::default()
        };
        let secret = format!("whsec_{}=", "A".repeat(43));
        let line = format!("a.signing-secret = '{secret}'\r\n");
        add(&mut settings, &format!("a=token\n{line}")).unwrap();
        expected.set_credentials("token");
        expected.add_signing_secret(&secret).unwrap();
        assert_eq!(settings.notification_targets, [expected]);
        let refused = add(&mut settings, &line.repeat(2)).unwrap_err();
        assert_eq!(refused, "line 2: a webhook has at most 2 signing secrets");
    }
}
