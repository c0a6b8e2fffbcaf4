//! A command that reports success has had its whole effect. Each test acts on what a command claims.

mod anonymous;
mod declarations;
mod lifecycle;

use std::process::Command;

use cairn_compat_suite::{Call, Response, Signing};
use cairn_tests::binary;
use cairn_tests::server::{Server, Site, give_credentials};
use serde_json::Value;

/// A server and its commands.
struct Store<'s> {
    site: &'s Site,
    server: Server<'s>,
}

impl<'s> Store<'s> {
    fn start(site: &'s Site) -> Self {
        Self {
            site,
            server: site.start(),
        }
    }

    fn cairn(&self, words: &str) -> Command {
        let mut command = Command::new(binary::cairn());
        give_credentials(&mut command);
        command
            .args(words.split(' '))
            .args(["--endpoint", &self.server.endpoint]);
        command
    }

    fn apply(&self, declaration: &Value) -> Command {
        let file = self.site.home().join("declared.json");
        std::fs::write(&file, declaration.to_string()).expect("a file");
        self.server
            .admin(&["apply", file.to_str().expect("a path in UTF-8")])
    }

    fn send(&self, call: &Call) -> Response {
        self.server.client.send(call).expect("a response")
    }

    fn allows_anonymous(&self, call: Call) -> bool {
        let response = self.send(&call.signing(Signing::None));
        assert!(
            [200, 204, 403].contains(&response.status),
            "{}",
            response.text()
        );
        response.status != 403
    }

    fn setting(&self, bucket: &str, name: &str) -> Option<String> {
        let response = self.send(&Call::new("GET", bucket).query(name, ""));
        assert!([200, 404].contains(&response.status), "{}", response.text());
        (response.status == 200).then(|| response.text())
    }

    /// Returns whether the S3 API has accepted the setting.
    fn try_to_set(&self, bucket: &str, name: &str, document: &str) -> bool {
        let call = Call::new("PUT", bucket).query(name, "").body(document);
        self.send(&call).status < 300
    }
}

/// Returns what a command has printed, as the error if the command has failed.
fn outcome(command: &mut Command) -> Result<String, String> {
    let output = command.output().expect("the command starts");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(text(&output.stderr))
    }
}
