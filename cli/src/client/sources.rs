//! Decides where a command takes its endpoint and its credentials from. The decision reads no file and no variable.
//!
//! The object commands follow aws-cli. The other commands often run beside AWS settings for another store, so they use those
//! settings only if the alternative is to fail.

/// How readily a command uses the settings of aws-cli. `--profile` always selects them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AwsUse {
    /// Unless a data directory is named: the object commands.
    ByDefault,
    /// If no other credentials are given: the administrative commands.
    WithoutCredentials,
    /// Only with `--profile`: `health`, which needs no credentials, and `profile`, which writes such settings.
    OnRequest,
}

/// What the options and Cairn's own variables provide.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Given {
    pub(super) profile: bool,
    pub(super) endpoint: bool,
    pub(super) dir: bool,
    /// The root variables, or `AWS_ACCESS_KEY_ID` with its secret.
    pub(super) key_variables: bool,
    /// The identity in the AWS variables, if the directory comes from `CAIRN_DIR` and not from `--dir`.
    pub(super) beside_dir_variable: Option<AwsIdentity>,
}

/// How the variables of AWS name an identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AwsIdentity {
    AccessKey,
    Profile,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EndpointFrom {
    Option,
    /// The address that the server wrote to its data directory.
    Directory,
    /// The variables of AWS or the profile. If they name no endpoint, the data directory or the default applies.
    Aws,
    /// The default address, although the settings of AWS may name another store.
    Default,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeysFrom {
    /// The profile of `--profile` or `AWS_PROFILE`.
    Profile,
    Directory,
    /// `AWS_ACCESS_KEY_ID` with its secret, although the root variables may be set.
    AwsVariables,
    /// The root variables, or `AWS_ACCESS_KEY_ID` with its secret.
    KeyVariables,
    /// The key variables, a web identity, or the profile that the environment selects.
    AwsChain,
}

/// Which settings of AWS provide the region, the certificates and the limit of attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AwsSettings {
    Ignored,
    /// A data directory has all that is needed, so it works whatever the files of aws-cli contain.
    Variables,
    VariablesAndFiles,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sources {
    pub(super) endpoint: EndpointFrom,
    pub(super) keys: KeysFrom,
    pub(super) aws: AwsSettings,
}

pub(super) fn choose(aws_use: AwsUse, given: Given) -> Sources {
    let (keys, aws) = match aws_use {
        _ if given.profile => (KeysFrom::Profile, AwsSettings::VariablesAndFiles),
        AwsUse::ByDefault if given.dir => (KeysFrom::Directory, AwsSettings::Variables),
        _ if given.dir => (KeysFrom::Directory, AwsSettings::Ignored),
        AwsUse::WithoutCredentials if given.key_variables => {
            (KeysFrom::KeyVariables, AwsSettings::Ignored)
        }
        AwsUse::OnRequest => (KeysFrom::KeyVariables, AwsSettings::Ignored),
        AwsUse::ByDefault | AwsUse::WithoutCredentials => {
            (KeysFrom::AwsChain, AwsSettings::VariablesAndFiles)
        }
    };
    let endpoint = if given.endpoint {
        EndpointFrom::Option
    } else if aws == AwsSettings::VariablesAndFiles {
        EndpointFrom::Aws
    } else if given.dir {
        EndpointFrom::Directory
    } else {
        EndpointFrom::Default
    };
    // A user who names an identity must not act as root because of a variable that was exported earlier.
    let (keys, aws) = match given.beside_dir_variable {
        Some(AwsIdentity::AccessKey) if keys == KeysFrom::Directory => {
            (KeysFrom::AwsVariables, aws)
        }
        Some(AwsIdentity::Profile)
            if keys == KeysFrom::Directory && aws_use != AwsUse::OnRequest =>
        {
            (KeysFrom::Profile, AwsSettings::VariablesAndFiles)
        }
        Some(_) | None => (keys, aws),
    };
    Sources {
        endpoint,
        keys,
        aws,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is given, and the sources for `ls`, for `admin` and for `health`.
    const TABLE: &str = "
        nothing           | Aws AwsChain VariablesAndFiles    | Aws AwsChain VariablesAndFiles    | Default KeyVariables Ignored
        keys              | Aws AwsChain VariablesAndFiles    | Default KeyVariables Ignored      | Default KeyVariables Ignored
        endpoint          | Option AwsChain VariablesAndFiles | Option AwsChain VariablesAndFiles | Option KeyVariables Ignored
        endpoint keys     | Option AwsChain VariablesAndFiles | Option KeyVariables Ignored       | Option KeyVariables Ignored
        dir               | Directory Directory Variables     | Directory Directory Ignored       | Directory Directory Ignored
        dir keys          | Directory Directory Variables     | Directory Directory Ignored       | Directory Directory Ignored
        dir AWS_KEY       | Directory AwsVariables Variables  | Directory AwsVariables Ignored    | Directory AwsVariables Ignored
        dir AWS_PROFILE   | Directory Profile VariablesAndFiles | Directory Profile VariablesAndFiles | Directory Directory Ignored
        dir endpoint      | Option Directory Variables        | Option Directory Ignored          | Option Directory Ignored
        profile           | Aws Profile VariablesAndFiles     | Aws Profile VariablesAndFiles     | Aws Profile VariablesAndFiles
        profile dir keys  | Aws Profile VariablesAndFiles     | Aws Profile VariablesAndFiles     | Aws Profile VariablesAndFiles
        profile endpoint  | Option Profile VariablesAndFiles  | Option Profile VariablesAndFiles  | Option Profile VariablesAndFiles";

    #[test]
    fn each_kind_of_command_has_its_sources() {
        for row in TABLE.trim().lines() {
            let cells: Vec<&str> = row.split('|').map(str::trim).collect();
            let given = Given {
                profile: cells[0].contains("profile"),
                endpoint: cells[0].contains("endpoint"),
                dir: cells[0].contains("dir"),
                key_variables: cells[0].contains("keys"),
                beside_dir_variable: match cells[0] {
                    "dir AWS_KEY" => Some(AwsIdentity::AccessKey),
                    "dir AWS_PROFILE" => Some(AwsIdentity::Profile),
                    _ => None,
                },
            };
            let uses = [
                AwsUse::ByDefault,
                AwsUse::WithoutCredentials,
                AwsUse::OnRequest,
            ];
            let chosen = uses.map(|aws_use| {
                let sources = choose(aws_use, given);
                format!(
                    "{:?} {:?} {:?}",
                    sources.endpoint, sources.keys, sources.aws
                )
            });
            assert_eq!(chosen, cells[1..], "{}", cells[0]);
        }
    }
}
