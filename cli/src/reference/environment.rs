//! Generates `docs/reference/environment.md` from the options that have a variable, and from a list of the other
//! variables. A test compares the page with the names in the source code.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Arg, Command};

use super::commands::{default_value, help};
use super::markdown::{code_list, table};
use super::{files, full_name, path, program, with_subcommands};
use crate::variables;

const INTRODUCTION: &str = "\
# Environment variables

This page lists the environment variables that `cairn` reads. [Configuration](../deployment/configure.md) explains
how to set them and how to write sizes, durations and addresses.

- A command-line option takes precedence over its variable.
- An empty variable counts as unset. Empty variables for TLS, CA certificates, keys, credentials and tokens are rejected.
- An unknown variable that begins with `CAIRN_` causes a warning that suggests the closest valid name.

## Variables for options

The [command reference](commands.md) describes each option in the context of its command.
";

/// Variables that no option has.
struct Group {
    title: &'static str,
    introduction: &'static str,
    /// Names separated by spaces, and their description.
    variables: &'static [(&'static str, &'static str)],
}

const GROUPS: [Group; 7] = [
    Group {
        title: "Secrets",
        introduction: "Secrets have no options, because other users of a machine can see command lines.",
        variables: &[
            (
                "CAIRN_ROOT_ACCESS_KEY CAIRN_ROOT_SECRET_KEY",
                "Root credentials. A standalone server applies them at every start, and a cluster when it is created. Client commands sign requests with them.",
            ),
            (
                "CAIRN_ROOT_ACCESS_KEY_FILE CAIRN_ROOT_SECRET_KEY_FILE",
                "Files that contain the root credentials.",
            ),
            (
                "CAIRN_MASTER_KEY",
                "The master key, as an alternative to `--master-key-file`.",
            ),
            (
                "CAIRN_METRICS_TOKEN",
                "The token for `/metrics`, as an alternative to `--metrics-token-file`.",
            ),
            (
                "CAIRN_NOTIFY_CREDENTIALS",
                "Credentials of notification targets, as an alternative to `--notify-credentials-file`.",
            ),
            (
                "CAIRN_LDAP_BIND_PASSWORD",
                "The password of the LDAP lookup account, as an alternative to `--ldap-bind-password-file`.",
            ),
            (
                "CAIRN_VAULT_CREDENTIALS",
                "Vault credentials, as an alternative to `--vault-credentials-file`.",
            ),
            (
                "CAIRN_CONSOLE_OIDC_SECRET",
                "The console's OpenID Connect client secret, as an alternative to `--console-oidc-secret-file`.",
            ),
            (
                "CAIRN_SOURCE_ACCESS_KEY CAIRN_SOURCE_SECRET_KEY CAIRN_SOURCE_SESSION_TOKEN",
                "Credentials for the source store of `cairn admin import`. Only temporary credentials have a session token.",
            ),
            (
                "CAIRN_TARGET_ACCESS_KEY CAIRN_TARGET_SECRET_KEY CAIRN_TARGET_SESSION_TOKEN",
                "Credentials for the replication target of `cairn admin target add`, and for the bucket of `cairn backup` and `cairn export`.",
            ),
        ],
    },
    Group {
        title: "Logging and runtime",
        introduction: "These variables apply to the whole process.",
        variables: &[
            (
                "CAIRN_LOG",
                "Log filter: `error`, `warn`, `info` (the default), `debug`, `trace` or `off`. Levels can be set per module, as in `info,cairn_gateway=debug`.",
            ),
            (
                "CAIRN_OUTPUT",
                "The form of reports: `table` for people, or `plain` for the tab-separated lines that scripts read. By default, only a terminal gets tables. Set NO_COLOR to turn off their colours.",
            ),
            ("CAIRN_LOG_FORMAT", "`text` (the default) or `json`."),
            (
                "CAIRN_CLOCK_SYNCHRONISED",
                "`true` or `false`: whether to treat the system clock as synchronised. By default, Cairn asks the operating system.",
            ),
            (
                "CAIRN_DEV_RESTARTED",
                "Set by `cairn dev server` for itself during a reset.",
            ),
            (
                "CAIRN_PARENT_PID",
                "Set by `cairn dev cluster` and the pytest plugin, so that their child processes exit with them.",
            ),
            (
                "TOKIO_WORKER_THREADS",
                "Number of worker threads. Defaults to one per CPU, at least two.",
            ),
        ],
    },
    Group {
        title: "AWS client settings",
        introduction: "Client commands read the same settings as aws-cli. [Command-line conventions](command-line.md#how-a-command-finds-its-store) explains when each command uses them.",
        variables: &[
            (
                "AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY",
                "Credentials. They take precedence over `CAIRN_DIR`, and are otherwise used if no root credentials are set.",
            ),
            (
                "AWS_SESSION_TOKEN AWS_SECURITY_TOKEN",
                "Session token of temporary credentials.",
            ),
            (
                "AWS_WEB_IDENTITY_TOKEN_FILE AWS_ROLE_ARN AWS_ROLE_SESSION_NAME",
                "Assume a role with a web identity token.",
            ),
            ("AWS_PROFILE AWS_DEFAULT_PROFILE", "Profile to use."),
            (
                "AWS_CONFIG_FILE AWS_SHARED_CREDENTIALS_FILE",
                "Files with the profiles. Default to `~/.aws/config` and `~/.aws/credentials`.",
            ),
            ("AWS_ENDPOINT_URL_S3 AWS_ENDPOINT_URL", "URL of the store."),
            (
                "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS",
                "If `true`, ignore the endpoints in these variables and in profiles.",
            ),
            (
                "AWS_REGION AWS_DEFAULT_REGION",
                "Region used to sign requests.",
            ),
            (
                "AWS_CA_BUNDLE REQUESTS_CA_BUNDLE",
                "CA certificates for HTTPS (PEM).",
            ),
            (
                "AWS_MAX_ATTEMPTS",
                "Maximum number of attempts per request.",
            ),
        ],
    },
    Group {
        title: "MinIO compatibility",
        introduction: "These variables let `cairn server` replace MinIO in an existing container setup. All except the credentials require `CAIRN_MINIO_VARIABLES`.",
        variables: &[
            (
                "CAIRN_MINIO_VARIABLES",
                "If `on`, read MinIO's settings. The container image turns this on.",
            ),
            (
                "MINIO_ROOT_USER MINIO_ROOT_PASSWORD MINIO_ACCESS_KEY MINIO_SECRET_KEY",
                "Root credentials for a new store, if Cairn's own variables are unset. Each also has a `_FILE` variant.",
            ),
            (
                "MINIO_VOLUMES",
                "Data directories, if the command line has none.",
            ),
            ("MINIO_ADDRESS", "Sets `--listen`."),
            ("MINIO_CONSOLE_ADDRESS", "Sets `--console`."),
            (
                "MINIO_BROWSER_REDIRECT_URL",
                "The default of `--console-url`. `CAIRN_MINIO_IDENTITY` enables it too, if the console uses MinIO's OpenID provider.",
            ),
            ("MINIO_DEFAULT_BUCKETS", "Sets `--buckets`."),
            ("MINIO_DOMAIN", "Sets `--domain`."),
            (
                "MINIO_API_CORS_ALLOW_ORIGIN",
                "The CORS origins of a takeover, and of a new store with MinIO's root credentials. The default is `*`. Needs no `CAIRN_MINIO_VARIABLES`.",
            ),
        ],
    },
    Group {
        title: "MinIO's restrictions",
        introduction: "These variables count with `CAIRN_MINIO_VARIABLES` or `--from-minio`, and if MinIO's variables set the root credentials. A takeover also reads their stored values, which the variables override. A feature that is off has no effect.",
        variables: &[
            ("MINIO_BROWSER", "If `off`, there is no console."),
            ("MINIO_KMS_AUTO_ENCRYPTION", "If `on`, sets `--encrypt`."),
            (
                "MINIO_API_ROOT_ACCESS MINIO_KMS_SECRET_KEY MINIO_KMS_SECRET_KEY_FILE MINIO_KMS_KES_ENDPOINT MINIO_KMS_SERVER MINIO_POLICY_PLUGIN_URL MINIO_POLICY_OPA_URL MINIO_IAM_OPA_URL MINIO_AUDIT_WEBHOOK_ENABLE MINIO_AUDIT_KAFKA_ENABLE MINIO_AUDIT_LOGGER_HTTP_ENDPOINT MINIO_WORM",
                "Stop a first start. An existing store lists them as omissions.",
            ),
            (
                "MINIO_IDENTITY_OPENID_VENDOR MINIO_IDENTITY_TLS_ENABLE MINIO_IDENTITY_PLUGIN_URL MINIO_ETCD_ENDPOINTS MINIO_STS_DURATION MINIO_BROWSER_SESSION_DURATION MINIO_BROWSER_HSTS_SECONDS MINIO_API_REQUESTS_MAX MINIO_API_OBJECT_MAX_VERSIONS MINIO_STORAGE_CLASS_STANDARD MINIO_CONFIG",
                "Listed as omissions, as is an identity provider that Cairn does not use. The storage class counts only if Cairn has less parity.",
            ),
            (
                "MINIO_CONFIG_ENV_FILE",
                "A file with variables. Only these restrictions and the CORS origins are read from it.",
            ),
        ],
    },
    Group {
        title: "MinIO's identity providers",
        introduction: "These variables require `CAIRN_MINIO_IDENTITY`, and must be the same on every server and gateway.",
        variables: &[
            (
                "CAIRN_MINIO_IDENTITY",
                "If `on`, read MinIO's settings for sign-in. The container image leaves this off.",
            ),
            (
                "MINIO_IDENTITY_OPENID_CONFIG_URL MINIO_IDENTITY_OPENID_CLIENT_ID MINIO_IDENTITY_OPENID_CLIENT_SECRET",
                "The discovery document of an OpenID Connect provider, and the client of the store.",
            ),
            (
                "MINIO_IDENTITY_OPENID_ENABLE",
                "If `off`, ignore the provider.",
            ),
            (
                "MINIO_IDENTITY_OPENID_CLAIM_NAME MINIO_IDENTITY_OPENID_CLAIM_PREFIX",
                "The claim that names policies, by default `policy`, and a text that precedes the name of that claim.",
            ),
            (
                "CAIRN_MINIO_POLICY_PREFIX",
                "The claim can name only policies that begin with this text.",
            ),
            (
                "MINIO_IDENTITY_OPENID_ROLE_POLICY",
                "Policies for everybody who signs in, instead of a claim.",
            ),
            (
                "MINIO_IDENTITY_OPENID_SCOPES",
                "The scopes that the console requests, separated by commas.",
            ),
            (
                "MINIO_IDENTITY_OPENID_REDIRECT_URI",
                "The default of `--console-url`, if the console uses this provider.",
            ),
            (
                "MINIO_IDENTITY_LDAP_SERVER_ADDR MINIO_IDENTITY_LDAP_SERVER_STARTTLS MINIO_IDENTITY_LDAP_SERVER_INSECURE",
                "Set `--ldap-url` and `--ldap-plaintext directory`. If `--ldap-url` is set, MinIO's LDAP variables are ignored.",
            ),
            (
                "MINIO_IDENTITY_LDAP_ENABLE",
                "If `off`, ignore the directory.",
            ),
            (
                "MINIO_IDENTITY_LDAP_TLS_SKIP_VERIFY",
                "If `on`, the server refuses to start. Use `--ldap-cacert`.",
            ),
            (
                "MINIO_IDENTITY_LDAP_LOOKUP_BIND_DN MINIO_IDENTITY_LDAP_LOOKUP_BIND_PASSWORD",
                "Set `--ldap-bind-dn` and its password.",
            ),
            (
                "MINIO_IDENTITY_LDAP_USER_DN_SEARCH_BASE_DN MINIO_IDENTITY_LDAP_USER_DN_SEARCH_FILTER",
                "Set `--ldap-user-base` and `--ldap-user-filter`.",
            ),
            (
                "MINIO_IDENTITY_LDAP_GROUP_SEARCH_BASE_DN MINIO_IDENTITY_LDAP_GROUP_SEARCH_FILTER",
                "Set `--ldap-group-base` and `--ldap-group-filter`.",
            ),
        ],
    },
    Group {
        title: "System",
        introduction: "Cairn follows these conventions of the operating system.",
        variables: &[
            (
                "https_proxy http_proxy all_proxy no_proxy",
                "Proxy settings, also in upper case. Client commands use them by default, and servers only with `--outbound-proxy env`.",
            ),
            (
                "SSL_CERT_FILE SSL_CERT_DIR",
                "Replace the system's trusted certificates. Client commands read only `SSL_CERT_FILE`.",
            ),
            (
                "HOME XDG_CACHE_HOME",
                "Locate `~/.aws`, `~/.minio/certs` and the cache of `cairn sync`.",
            ),
            (
                "NOTIFY_SOCKET",
                "Set by systemd. Cairn reports readiness on this socket.",
            ),
            (
                "STATE_DIRECTORY",
                "Set by systemd. A server or storage node remembers its data directories in the file `cairn-service.toml` there.",
            ),
            (
                "INVOCATION_ID ADJTIMEX_ALLOWED",
                "Under systemd (`INVOCATION_ID`) with a system call filter, Cairn asks the kernel about clock synchronization only if the unit sets `ADJTIMEX_ALLOWED`.",
            ),
        ],
    },
];

/// An option with a variable, and the commands in which the option has this name and this help text.
struct OptionUse<'c> {
    option: &'c Arg,
    commands: Vec<&'c str>,
}

fn option_uses(program: &Command) -> BTreeMap<String, Vec<OptionUse<'_>>> {
    let mut variables: BTreeMap<String, Vec<OptionUse<'_>>> = BTreeMap::new();
    for command in with_subcommands(program).into_iter().skip(1) {
        let name = full_name(command).trim_start_matches("cairn ");
        let is_subcommand = name.contains(' ');
        for option in command.get_arguments() {
            let Some(variable) = option.get_env() else {
                continue;
            };
            if is_subcommand && option.is_global_set() {
                continue;
            }
            let uses = variables.entry(variable.display().to_string()).or_default();
            let is_same = |known: &&mut OptionUse<'_>| {
                known.option.get_long() == option.get_long() && help(known.option) == help(option)
            };
            match uses.iter_mut().find(is_same) {
                Some(known) => known.commands.push(name),
                None => uses.push(OptionUse {
                    option,
                    commands: vec![name],
                }),
            }
        }
    }
    variables
}

pub(super) fn page(program: &Command) -> String {
    let mut rows = Vec::new();
    for (variable, uses) in option_uses(program) {
        for OptionUse { option, commands } in uses {
            let long = option.get_long().expect("only options have variables");
            let mut description = help(option);
            if let Some(value) = default_value(option) {
                description += &format!(" Default: `{value}`.");
            }
            let place = format!("`--{long}` of {}", code_list(commands));
            rows.push([format!("`{variable}`"), place, description]);
        }
    }
    let mut page = INTRODUCTION.to_owned() + &table(["Variable", "Option", "Description"], rows);
    for group in GROUPS {
        page += &format!("\n## {}\n\n{}\n", group.title, group.introduction);
        let rows = group.variables.iter();
        let rows = rows.map(|(names, text)| [code_list(names.split(' ')), (*text).to_owned()]);
        page += &table(["Variable", "Description"], rows);
    }
    page
}

fn documented() -> BTreeSet<String> {
    let rows = GROUPS.iter().flat_map(|group| group.variables);
    let names = rows.flat_map(|(names, _)| names.split(' ').map(str::to_owned));
    names.chain(option_uses(&program()).into_keys()).collect()
}

#[test]
fn the_page_has_exactly_the_variables_that_cause_no_warning() {
    let mut own = documented();
    own.retain(|name| name.starts_with("CAIRN_"));
    assert_eq!(own, variables::known());
}

/// The string literals in a source file, without its tests, that look like the name of a variable.
fn names_in(source: &str) -> impl Iterator<Item = &str> {
    let product = source.split("#[cfg(test)]\nmod tests").next();
    let literals = product.unwrap_or_default().split('"');
    literals.filter(|text| {
        let has_prefix = ["CAIRN_", "AWS_", "MINIO_"]
            .iter()
            .any(|prefix| text.starts_with(prefix));
        let is_name = text.chars().all(|c| c.is_ascii_uppercase() || c == '_');
        has_prefix && is_name && !text.ends_with('_')
    })
}

#[test]
fn the_page_has_the_variables_that_the_code_names() {
    let documented = documented();
    let folders = [
        "src",
        "../gateway/features/import/src",
        "../node/declarations/src",
        "../node/dirs/src",
        "../node/membership/src",
        "../node/recovery/src",
        "../node/src",
        "../shared/host/src",
        "../shared/world/src",
    ];
    for file in folders.iter().flat_map(|folder| files(&path(folder), "rs")) {
        // The first file also lists variables of other programs, and the second file is a test.
        if file == path("src/variables.rs") || file == path("src/reference.rs") {
            continue;
        }
        let source = std::fs::read_to_string(&file).unwrap();
        for name in names_in(&source) {
            assert!(documented.contains(name), "{}: {name}", file.display());
        }
    }
}
