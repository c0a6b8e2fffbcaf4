//! HTTPS with different clients, and the change of the certificate after SIGHUP while connections are open.

use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_api::status::ProblemKind;
use cairn_compat_suite::{Call, Client, Signing, runner};
use cairn_tests::content::Piece;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{self, make_bucket, must_put};
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Server, Site};
use cairn_tests::skip;
use cairn_tests::tools::{Tool, aws, command, must_fail, must_run};

use crate::advice::Operator;

fn self_signed() -> Site {
    let mut site = Site::new(1);
    site.arguments = vec!["--tls-self-signed".to_owned()];
    site
}

#[test]
fn curl_speaks_both_http_versions_to_a_self_signed_server() {
    let Some(program) = Tool::Curl.find() else {
        return skip::missing_tool("curl");
    };
    let site = self_signed();
    let server = site.start();
    let trusted = site.certificate().expect("the certificate is valid");
    make_bucket(&server.client, "secure");
    let bytes = Piece {
        seed: 11,
        length: 9 << 20,
    }
    .bytes();
    std::fs::write(site.home().join("up"), &bytes).expect("the file is accessible");
    let url = format!("{}/secure/key", server.endpoint);
    for (option, version) in [("--http1.1", "1.1"), ("--http2", "2")] {
        let curl = |arguments: &[&str]| {
            let mut command = command(&program, site.home());
            command.args(["--silent", "--show-error", "--fail", option, "--cacert"]);
            command
                .arg(&trusted)
                .args(["--aws-sigv4", "aws:amz:us-east-1:s3"]);
            command.args(["--user", &format!("{ACCESS_KEY}:{SECRET_KEY}")]);
            command.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
            command.args(["--write-out", "%{http_version} %{http_code}"]);
            must_run(command.args(arguments).arg(&url))
        };
        let put = curl(&["--upload-file", "up", "--output", "out"]);
        assert_eq!(put, format!("{version} 200"));
        assert_eq!(curl(&["--output", "down"]), format!("{version} 200"));
        assert!(std::fs::read(site.home().join("down")).expect("the file is accessible") == bytes);
        assert_eq!(curl(&["--request", "DELETE"]), format!("{version} 204"));
    }
    let mut untrusting = command(&program, site.home());
    let said = must_fail(untrusting.args(["--silent", "--show-error", &url]));
    assert!(said.contains("self-signed certificate"), "{said}");
    site.wait_for_output(&format!("cairn is ready on {}", server.endpoint));
    site.wait_for_output("tls/certificate.pem\n  SHA-256 ");
    server.stop();
}

#[test]
fn a_client_below_the_minimum_version_is_refused() {
    let Some(program) = Tool::Curl.find() else {
        return skip::missing_tool("curl");
    };
    let mut site = self_signed();
    site.arguments.push("--tls-min-version=1.3".to_owned());
    let server = site.start();
    let curl = |version: &str| {
        let mut curl = command(&program, site.home());
        curl.args(["--silent", "--insecure", "--tls-max", version]);
        curl.arg(format!("{}/health/live", server.endpoint));
        curl
    };
    assert_eq!(must_run(&mut curl("1.3")).trim(), "live");
    must_fail(&mut curl("1.2"));
    server.stop();
}

#[test]
fn the_benchmark_uploads_signed_chunks_to_a_self_signed_server() {
    let site = self_signed();
    let _server = site.start();
    let mut bench = Command::new(cairn_tests::binary::cairn());
    bench.args(
        "bench range --size 1200KiB --signed-chunks --objects 2 --clients 1 --seconds 2 --warm-up 0 --json --dir"
            .split(' '),
    );
    cairn_tests::server::give_credentials(bench.args(&site.directories));
    let shown: serde_json::Value = serde_json::from_str(&must_run(&mut bench)).unwrap();
    assert!(shown["per_second"].as_f64().unwrap() > 0.0, "{shown}");
}

#[test]
fn curl_speaks_http_2_without_tls_by_prior_knowledge() {
    let Some(program) = Tool::Curl.find() else {
        return skip::missing_tool("curl");
    };
    let site = Site::new(1);
    let server = site.start();
    let mut curl = command(&program, site.home());
    curl.args([
        "--silent",
        "--http2-prior-knowledge",
        "--write-out",
        "%{http_version}",
    ]);
    let said = must_run(curl.arg(format!("{}/health/live", server.endpoint)));
    assert_eq!(said, "live\n2");
    server.stop();
}

#[test]
fn aws_cli_and_the_admin_client_speak_https() {
    if Tool::AwsNewest.find().is_none() {
        return skip::missing_tool("aws-cli");
    }
    let site = self_signed();
    let server = site.start();
    let trusted = site.certificate().expect("the certificate is valid");
    let aws = |arguments: &[&str]| {
        let mut command = aws(Tool::AwsNewest, &server, site.home(), arguments);
        must_run(command.env("AWS_CA_BUNDLE", &trusted))
    };
    let bytes = Piece {
        seed: 12,
        length: 20 << 20,
    }
    .bytes();
    std::fs::write(site.home().join("up"), &bytes).expect("the file is accessible");
    aws(&["s3", "mb", "s3://first"]);
    aws(&["s3", "cp", "up", "s3://first/in-parts"]);
    aws(&["s3", "cp", "s3://first/in-parts", "down"]);
    assert!(std::fs::read(site.home().join("down")).expect("the file is accessible") == bytes);
    let made = server
        .client
        .send(&Call::new("POST", "first/k").query("uploads", ""));
    let id = s3::upload_id(&made.expect("the server answers")).expect("the upload exists");
    let part = Call::new("PUT", "first/k").query("partNumber", "1");
    let part = part.query("uploadId", &id).body(b"part".to_vec());
    let part = server.client.send(&part).expect("the server answers");
    let etag = part
        .header("etag")
        .expect("the response has an ETag")
        .to_owned();
    let complete = Call::new("POST", "first/k").query("uploadId", &id);
    let complete = complete.body(s3::completion(&[etag]).into_bytes());
    let said = server
        .client
        .send(&complete)
        .expect("the server answers")
        .text();
    let location = format!("<Location>{}/first/k</Location>", server.endpoint);
    assert!(said.contains(&location), "{said}");

    let mut admin = server.admin(&["--cacert"]);
    admin.arg(&trusted).args(["user", "list"]);
    assert!(must_run(&mut admin).contains(ACCESS_KEY));
    let mut admin = server.admin(&["user", "list"]);
    assert!(must_fail(&mut admin).contains("--cacert"));
    // The certificate is also accepted if the system trusts it.
    must_run(admin.env("SSL_CERT_FILE", &trusted));
    server.stop();
}

#[test]
#[ignore = "long: repeats the cases of suite/compat; serve::tests::secure and the other tests here check HTTPS"]
fn the_compat_suite_passes_over_https() {
    let site = self_signed();
    let server = site.start();
    let mut said = Vec::new();
    let score = runner::run(&server.client, "", &mut said).expect("the runner succeeds");
    let said = String::from_utf8_lossy(&said);
    assert!(score.ran > 0 && score.passed == score.ran, "{said}");
    server.stop();
}

/// Creates three certificates with openssl, each with another type of key file.
fn pairs(home: &Path) -> Option<Vec<(PathBuf, PathBuf)>> {
    let kinds = [
        "openssl ecparam -name prime256v1 -genkey -noout -out 0.key",
        "openssl genrsa -traditional -out 1.key 2048",
        "openssl genpkey -algorithm ed25519 -out 2.key",
    ];
    let begins = ["EC PRIVATE", "RSA PRIVATE", "PRIVATE"];
    let mut pairs = Vec::new();
    for (at, (kind, begin)) in kinds.iter().zip(begins).enumerate() {
        let certificate = format!(
            "{kind} && openssl req -x509 -key {at}.key -out {at}.pem -days 2 -subj /CN=test \
             -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE"
        );
        let mut shell = Command::new("sh");
        let made = shell.args(["-c", &certificate]).current_dir(home).output();
        if !made.is_ok_and(|output| output.status.success()) {
            return None;
        }
        let path = |kind: &str| home.join(format!("{at}.{kind}"));
        let key = std::fs::read_to_string(path("key")).expect("the key is readable");
        assert!(key.starts_with(&format!("-----BEGIN {begin} KEY")), "{key}");
        pairs.push((path("pem"), path("key")));
    }
    Some(pairs)
}

/// Waits until the server uses this certificate for new connections.
fn must_show(server: &Server<'_>, certificate: &Path) {
    let trusted = std::fs::read(certificate).expect("the certificate is valid");
    let client = Client::over_tls(&server.endpoint, ACCESS_KEY, SECRET_KEY, &trusted);
    let client = client.expect("the certificate is accepted");
    eventually("the certificate is used", HANG_LIMIT, || {
        client.connect().map(drop).map_err(|why| why.to_string())
    });
}

#[test]
fn sighup_loads_a_new_certificate_but_not_an_invalid_one() {
    let mut site = Site::new(1);
    let Some(pairs) = pairs(site.home()) else {
        return skip::machine("openssl is not installed");
    };
    let (chain, key) = (site.home().join("chain.pem"), site.home().join("key.pem"));
    let install = |(certificate, private): &(PathBuf, PathBuf)| {
        std::fs::copy(certificate, &chain).expect("the copy succeeds");
        std::fs::copy(private, &key).expect("the copy succeeds");
    };
    install(&pairs[0]);
    let path = |path: &Path| path.display().to_string();
    site.arguments = vec![
        "--tls-cert".into(),
        path(&chain),
        "--tls-key".into(),
        path(&key),
    ];
    let server = site.start();
    make_bucket(&server.client, "kept");
    must_put(&server.client, "kept/key", b"kept");

    // This upload continues during all changes of the certificate.
    let content = vec![7; 4 << 20];
    let encoded = server.client.encode(&s3::put("kept/slow", content));
    let (first, second) = encoded.body.split_at(1 << 20);
    let mut open = server
        .client
        .connect()
        .expect("the server accepts a connection");
    open.send(&encoded.head).expect("the server reads the head");
    open.send(first).expect("the server reads the first half");

    for pair in &pairs[1..] {
        install(pair);
        server.hang_up();
        must_show(&server, &pair.0);
    }
    std::fs::copy(&pairs[0].1, &key).expect("the copy succeeds");
    server.hang_up();
    let printed = site.wait_for_output("the new certificate cannot be used, and the previous one is still served: correct the files");
    must_show(&server, &pairs[2].0);
    assert!(!printed.contains("PRIVATE KEY"), "{printed}");

    open.send(second)
        .expect("the server reads the rest of the body");
    assert_eq!(open.receive("PUT").expect("the server answers").status, 200);
    server.terminate();
    assert!(server.wait_exit().success());
}

fn shell(home: &Path, script: &str) -> String {
    must_run(Command::new("sh").args(["-ec", script]).current_dir(home))
}

fn use_files(site: &mut Site, certificate: &str, key: &str) {
    let option = |name: &str, file| {
        [
            name.to_owned(),
            site.home().join(file).display().to_string(),
        ]
    };
    site.arguments = [option("--tls-cert", certificate), option("--tls-key", key)].concat();
}

#[test]
fn a_certificate_near_its_end_is_reported_and_its_renewal_needs_no_signal() {
    let mut site = Site::new(1);
    if pairs(site.home()).is_none() {
        return skip::machine("openssl is not installed");
    }
    shell(site.home(), "cat 0.pem 0.key > old; ln -s old current");
    use_files(&mut site, "current", "current");
    let server = site.start();
    site.wait_for_output("the certificate expires soon");
    let trust = format!("CAIRN_CACERT={}", site.home().join("current").display());
    let operator = Operator::of(&server).with(&trust);
    let problem = operator.sees(ProblemKind::Certificate);
    assert!(problem.text.contains("replace the files"), "{problem:?}");
    let renew = "openssl x509 -in 1.pem -signkey 1.key -days 90 -out new.pem
                 cat new.pem 1.key > new; ln -sf new current
                 date +%s -d \"$(openssl x509 -in new.pem -noout -enddate | cut -d= -f2)\"";
    let end = shell(site.home(), renew);
    let metric = format!(
        "cairn_tls_certificate_expiry_timestamp_seconds {}",
        end.trim()
    );
    let trusted = std::fs::read(site.home().join("new.pem")).expect("the file exists");
    let client = Client::over_tls(&server.endpoint, ACCESS_KEY, SECRET_KEY, &trusted);
    let client = client.expect("the certificate is accepted");
    eventually(&metric, HANG_LIMIT, || {
        let read = client.send(&Call::new("GET", "metrics").signing(Signing::None));
        let read = read.map_err(|error| error.to_string())?;
        read.text()
            .contains(&metric)
            .then_some(())
            .ok_or_else(|| site.printed())
    });
    operator.sees_the_end_of(ProblemKind::Certificate);
    server.stop();
}

#[test]
fn commands_name_a_port_that_expects_https() {
    let site = self_signed();
    let server = site.start();
    let plain = server.endpoint.replace("https://", "http://");
    for line in [
        "status",
        "health",
        "admin cluster",
        "admin user list",
        "admin trace",
        "backup schedule",
        "site list",
    ] {
        let mut command = Command::new(cairn_tests::binary::cairn());
        cairn_tests::server::give_credentials(&mut command);
        let output = command
            .args(line.split(' '))
            .env("CAIRN_ENDPOINT", &plain)
            .output()
            .unwrap();
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(!output.status.success(), "{line}: {said}");
        assert!(
            said.contains("expects HTTPS") && said.contains(&server.endpoint),
            "{line}: {said}"
        );
    }
}

#[test]
fn commands_accept_the_usual_certificate_of_openssl_only_if_it_is_named_and_fits() {
    let mut site = Site::new(1);
    if pairs(site.home()).is_none() {
        return skip::machine("openssl is not installed");
    }
    let create = "for n in 0 1; do openssl req -x509 -key $n.key -subj /CN=store -addext subjectAltName=IP:127.0.0.1 -out $n.pem; done";
    shell(site.home(), create);
    use_files(&mut site, "0.pem", "0.key");
    let server = site.launch();
    let health = |host: &str, trusted: &str| {
        let mut command = Command::new(cairn_tests::binary::cairn());
        let endpoint = server.endpoint.replace("127.0.0.1", host);
        command.args(["health", "--endpoint", &endpoint, "--cacert"]);
        command.arg(site.home().join(trusted));
        command
    };
    eventually("the server is ready", HANG_LIMIT, || {
        let done = health("127.0.0.1", "0.pem").output().unwrap();
        done.status
            .success()
            .then_some(())
            .ok_or(format!("{done:?}"))
    });
    must_run(
        server
            .admin(&["cluster", "--cacert"])
            .arg(site.home().join("0.pem")),
    );
    assert!(must_fail(&mut health("127.0.0.1", "1.pem")).contains("certificate"));
    assert!(must_fail(&mut health("localhost", "0.pem")).contains("not valid for name"));
}

#[test]
fn a_file_in_another_format_is_refused_with_its_cause() {
    let site = Site::new(1);
    if pairs(site.home()).is_none() {
        return skip::machine("openssl is not installed");
    }
    let certificates = [
        (
            "openssl pkcs12 -export -in 1.pem -inkey 1.key -passout pass:",
            "PKCS#12",
        ),
        ("openssl x509 -in 1.pem -outform der", "DER"),
        ("openssl crl2pkcs7 -nocrl -certfile 1.pem", "PKCS#7"),
        (
            "openssl crl2pkcs7 -nocrl -certfile 1.pem -outform der",
            "PKCS#7",
        ),
        ("openssl req -new -key 1.key -subj /CN=a", "(CSR)"),
        ("openssl x509 -in 1.pem -trustout", "BEGIN CERTIFICATE"),
        ("iconv -t UTF-16 1.pem", "UTF-16"),
        ("cat 0.pem 1.pem", "wrong order"),
        ("cat 0.pem", "does not match"),
        ("cat 1.key", "not a key"),
    ];
    let keys = [
        ("openssl pkey -in 1.key -outform der", "DER"),
        (
            "openssl pkey -in 1.key -aes128 -passout pass:word",
            "passphrase",
        ),
        (
            "openssl rsa -in 1.key -traditional -aes128 -passout pass:word",
            "passphrase",
        ),
        ("openssl pkey -in 1.key -pubout", "no unencrypted"),
        ("openssl genrsa 1024", "2,048"),
    ];
    let refused = |options: &str, (make, why): (&str, &str)| {
        shell(site.home(), &format!("{make} > other"));
        let mut server = command(cairn_tests::binary::cairn(), site.home());
        server.args([
            "server",
            "disk0",
            "--listen",
            "127.0.0.1:0",
            "--console",
            "off",
        ]);
        let said = must_fail(server.args(options.split(' ')));
        assert!(said.contains(why), "{make}: {said}");
    };
    for case in certificates {
        refused("--tls-cert other --tls-key 1.key", case);
    }
    for case in keys {
        refused("--tls-cert 1.pem --tls-key other", case);
    }
}

#[test]
fn sighup_does_not_end_a_server_without_tls() {
    let site = Site::new(1);
    let server = site.start();
    server.hang_up();
    site.wait_for_output("there is no certificate to reload");
    assert_eq!(server.health("live"), Some(200));
    server.stop();
}

#[test]
fn an_unusable_certificate_prevents_the_start() {
    let mut site = Site::new(1);
    let Some(pairs) = pairs(site.home()) else {
        return skip::machine("openssl is not installed");
    };
    for (chain, key, why) in [
        (&pairs[0].0, &pairs[1].1, "cannot be used"),
        (&pairs[0].1, &pairs[0].1, "the file contains no certificate"),
        (&pairs[0].0, &pairs[0].0, "no unencrypted"),
        (&site.home().join("none"), &pairs[0].1, "No such file"),
    ] {
        let mut server = Command::new(cairn_tests::binary::cairn());
        server
            .arg("server")
            .args(&site.directories)
            .args(["--listen", "127.0.0.1:0"]);
        server
            .arg("--tls-cert")
            .arg(chain)
            .arg("--tls-key")
            .arg(key);
        let said = must_fail(&mut server);
        assert!(said.contains(why), "{said}");
    }
    site.arguments.clear();
}

#[test]
fn the_start_names_a_host_that_the_certificate_covers() {
    let mut site = Site::new(1);
    if pairs(site.home()).is_none() {
        return skip::machine("openssl is not installed");
    }
    let create = "openssl req -x509 -key 0.key -subj /CN=store -addext 'subjectAltName=DNS:*.s3.localhost,DNS:localhost' -out 0.pem";
    shell(site.home(), create);
    use_files(&mut site, "0.pem", "0.key");
    let server = site.launch();
    let url = server.endpoint.replace("127.0.0.1", "localhost");
    site.wait_for_output(&format!("the certificate covers: {url}"));
    site.wait_for_output(&format!(" --endpoint {url}"));
}
