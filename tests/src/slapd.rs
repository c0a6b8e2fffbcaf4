//! An OpenLDAP server on loopback, with the users anna, bert and carl. Each has the password `NAME-secret`.

use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use cairn_harness::ServerProcess;

use crate::patience::{HANG_LIMIT, eventually};
use crate::server::free_port;
use crate::skip;
use crate::tools::{clients, must_run};

/// The search base of the users.
pub const PEOPLE: &str = "ou=people,dc=example,dc=org";
/// The search base of the groups.
pub const GROUPS: &str = "ou=groups,dc=example,dc=org";
/// The group of bert, whose name needs an escape.
pub const TEAM: &str = r"cn=Team\, A,ou=groups,dc=example,dc=org";
/// An account that sees all entries.
pub const LOOKUP_DN: &str = "cn=admin,dc=example,dc=org";
/// Its password.
pub const LOOKUP_PASSWORD: &str = "lookup-secret";

/// Other accounts see only themselves and the search bases. An empty password is an anonymous bind, as in Active Directory.
const RULES: &str = "allow bind_anon_dn
database ldif
suffix dc=example,dc=org
access to filter=(objectClass=organizationalUnit) by * read
access to * by self read by * auth";

/// A directory. Its process ends when the value is dropped.
#[derive(Debug)]
pub struct Slapd {
    /// The port for `ldap://`.
    pub port: u16,
    /// The port for `ldaps://`, if the server has a certificate.
    pub tls_port: Option<u16>,
    home: PathBuf,
    process: Option<ServerProcess>,
}

fn installed() -> PathBuf {
    clients().join("slapd")
}

fn entries(port: u16) -> String {
    let mut all = vec!["dn: dc=example,dc=org\nobjectClass: domain\ndc: example\n".to_owned()];
    for (dn, name) in [(PEOPLE, "people"), (GROUPS, "groups")] {
        all.push(format!(
            "dn: {dn}\nobjectClass: organizationalUnit\nou: {name}\n"
        ));
    }
    for name in ["anna", "bert", "carl"] {
        all.push(format!(
            "dn: uid={name},{PEOPLE}\nobjectClass: inetOrgPerson\nuid: {name}\ncn: {name}\nsn: {name}\nuserPassword: {name}-secret\n"
        ));
    }
    all.push(format!(
        "dn: {TEAM}\nobjectClass: groupOfNames\ncn: Team, A\nmember: uid=bert,{PEOPLE}\n"
    ));
    // Every search of the users returns this referral, as in Active Directory.
    all.push(format!(
        "dn: ou=abroad,{PEOPLE}\nobjectClass: referral\nobjectClass: extensibleObject\nou: abroad\nref: ldap://127.0.0.1:{port}/ou=abroad,{PEOPLE}\n"
    ));
    all.join("\n")
}

impl Slapd {
    /// Starts a directory in a new folder of `home`. `tls` has the files of a certificate and its key. Returns `None` if
    /// the server is not installed.
    ///
    /// # Panics
    /// The server does not start.
    #[must_use]
    pub fn start(home: &Path, tls: Option<[&Path; 2]>) -> Option<Self> {
        if !installed().join("usr/sbin/slapd").exists() {
            skip::missing_tool("slapd");
            return None;
        }
        let home = home.join("slapd");
        std::fs::create_dir_all(home.join("entries")).expect("a new folder");
        let schemas = installed().join("etc/ldap/schema");
        let include = |name| format!("include {}/{name}.schema", schemas.display());
        let mut lines = ["core", "cosine", "inetorgperson"].map(include).to_vec();
        if let Some([certificate, key]) = tls {
            lines.push(format!("TLSCertificateFile {}", certificate.display()));
            lines.push(format!("TLSCertificateKeyFile {}", key.display()));
            lines.push("security simple_bind=128".to_owned());
        }
        lines.push(format!(
            "{RULES}\nrootdn {LOOKUP_DN}\nrootpw {LOOKUP_PASSWORD}"
        ));
        lines.push(format!("directory {}/entries\n", home.display()));
        std::fs::write(home.join("slapd.conf"), lines.join("\n")).expect("a file");
        let mut slapd = Self {
            port: free_port(),
            tls_port: tls.map(|_| free_port()),
            home,
            process: None,
        };
        std::fs::write(slapd.home.join("all.ldif"), entries(slapd.port)).expect("a file");
        must_run(slapd.command(&["-T", "add"]).args(["-l", "all.ldif"]));
        slapd.resume();
        Some(slapd)
    }

    fn command(&self, first: &[&str]) -> Command {
        let libraries = format!("usr/lib/{}-linux-gnu", std::env::consts::ARCH);
        let mut command = Command::new(installed().join("usr/sbin/slapd"));
        command.env("LD_LIBRARY_PATH", installed().join(libraries));
        command.args(first).args(["-f", "slapd.conf"]);
        command.current_dir(&self.home).stdin(Stdio::null());
        command
    }

    /// Starts the stopped server again.
    ///
    /// # Panics
    /// The server does not start.
    pub fn resume(&mut self) {
        let mut urls = vec![format!("ldap://127.0.0.1:{}", self.port)];
        urls.extend(
            self.tls_port
                .map(|port| format!("ldaps://127.0.0.1:{port}")),
        );
        let mut command = self.command(&["-d", "0", "-h", &urls.join(" ")]);
        let process = ServerProcess::start(&mut command, &self.home.join("slapd.log"));
        self.process = Some(process.expect("slapd starts"));
        eventually("slapd accepts connections", HANG_LIMIT, || {
            TcpStream::connect(("127.0.0.1", self.port)).map_err(|why| why.to_string())
        });
    }

    /// Stops the server.
    pub fn stop(&mut self) {
        self.process = None;
    }

    /// Deletes a user.
    ///
    /// # Panics
    /// There is no such user.
    pub fn remove_user(&mut self, name: &str) {
        self.stop();
        let file = format!("entries/dc=example,dc=org/ou=people/uid={name}.ldif");
        std::fs::remove_file(self.home.join(file)).expect("each entry is a file");
        self.resume();
    }
}
