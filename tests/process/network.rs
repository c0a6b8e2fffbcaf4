//! IPv6, proxies and the addresses of the machine. Each test has a network of its own, which no packet leaves.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc;

use cairn_compat_suite::{Call, Client};
use cairn_harness::ServerProcess;
use cairn_tests::network::on_island;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Site, give_credentials};
use cairn_tests::tools::{Tool, command, must_fail, must_run};
use cairn_tests::{binary, skip};

/// Runs a test on a machine with the addresses 10.7.0.1 and fd07::1. The test gets a directory.
fn on_machine(test: impl FnOnce(&Path) + Send) {
    if !Path::new("/proc/net/if_inet6").exists() {
        return skip::machine("the kernel has no IPv6");
    }
    let home = tempfile::tempdir().expect("the directory is created");
    let visited = on_island(|| {
        for address in ["10.7.0.1/32", "fd07::1/128"] {
            must_run(Command::new("ip").args(["address", "add", address, "dev", "lo"]));
        }
        test(home.path());
    });
    if let Err(why) = visited {
        skip::machine(&why);
    }
}

fn cairn(home: &Path, line: &str) -> Command {
    let mut command = Command::new(binary::cairn());
    give_credentials(&mut command);
    command.args(line.split(' ')).current_dir(home);
    command
}

fn start(home: &Path, line: &str) -> ServerProcess {
    ServerProcess::start(&mut cairn(home, line), &home.join("servers.log"))
        .expect("the process starts")
}

fn succeeds_soon(command: &mut Command) {
    eventually(&format!("{command:?}"), HANG_LIMIT, || {
        let output = command.output().expect("the program starts");
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        output.status.success().then_some(()).ok_or(said)
    });
}

#[test]
fn the_advised_options_serve_https_at_the_name_and_all_addresses_of_the_machine() {
    let Some(curl) = Tool::Curl.find() else {
        return skip::missing_tool("curl");
    };
    on_machine(|home| {
        let line = "server data --listen :9000 --tls-self-signed --console 0.0.0.0:9001";
        let _server = start(home, line);
        succeeds_soon(&mut cairn(home, "health --dir data"));
        let name = must_run(Command::new("uname").arg("-n"));
        let by_name = format!("{}:9000", name.trim());
        let get = |server: &str| {
            let mut get = command(&curl, home);
            get.args([
                "-sSg",
                "--noproxy",
                "*",
                "--cacert",
                "data/tls/certificate.pem",
            ]);
            get.args(["--resolve", &format!("{by_name}:10.7.0.1")]);
            get.arg(format!("https://{server}/"));
            get
        };
        for server in [&by_name, "10.7.0.1:9000", "[fd07::1]:9000", "10.7.0.1:9001"] {
            must_run(&mut get(server));
        }
        must_fail(&mut get("[fd07::1]:9001"));
    });
}

#[test]
fn members_call_each_other_over_both_families() {
    on_machine(|home| {
        let lines = [
            "storage-node a --listen :9100 --advertise [fd07::1]:9100 --init --coding 1+1 --issue storage=b.token --issue gateway=g.token",
            "storage-node b --listen :9101 --advertise 10.7.0.1:9101 --token-file b.token",
            "gateway g --listen :9000 --token-file g.token --outbound-proxy http://127.0.0.1:1",
        ];
        let _members = lines.map(|line| start(home, line));
        succeeds_soon(&mut cairn(home, "health --dir g --writes"));
        let client = Client::new("http://127.0.0.1:9000", ACCESS_KEY, SECRET_KEY);
        let client = client.expect("the endpoint is valid");
        let content = vec![7; 2 << 20];
        make_bucket(&client, "both");
        must_put(&client, "both/key", &content);
        let read = client.send(&Call::new("GET", "both/key"));
        assert!(read.expect("the gateway answers").body == content);
        succeeds_soon(&mut cairn(home, "health --node a"));
        must_run(&mut cairn(home, "token a --roles gateway"));
    });
}

/// Starts a server that reports the first line of each request. It plays a proxy too, and the store behind it.
fn recorder(address: &str) -> mpsc::Receiver<String> {
    let listener = TcpListener::bind(address).expect("the port is free");
    let (report, reports) = mpsc::channel();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let mut lines = BufReader::new(&socket).lines().map_while(Result::ok);
            while let Some(first) = lines.next() {
                lines.find(String::is_empty);
                let answer = if first.starts_with("CONNECT") {
                    "HTTP/1.1 200 OK\r\n\r\n"
                } else {
                    "HTTP/1.1 403 No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"
                };
                let _ = report.send(first);
                let _ = (&socket).write_all(answer.as_bytes());
            }
        }
    });
    reports
}

#[test]
fn only_the_option_sends_requests_to_a_proxy_and_never_those_for_loopback() {
    on_machine(|home| {
        let proxy = recorder("127.0.0.1:3128");
        let store = recorder("0.0.0.0:8000");
        let import = |options: &str, host: &str| {
            let mut site = Site::new(1);
            site.wrapper = ["env", "no_proxy=", "NO_PROXY=", "http_proxy=127.0.0.1:3128"]
                .map(str::to_owned)
                .into();
            site.arguments = options.split(' ').map(str::to_owned).collect();
            let server = site.start();
            let line = format!(
                "admin --endpoint {} import --bucket old --from http://{host}:8000",
                server.endpoint
            );
            let mut import = cairn(home, &line);
            import.env("CAIRN_SOURCE_ACCESS_KEY", ACCESS_KEY);
            must_fail(import.env("CAIRN_SOURCE_SECRET_KEY", SECRET_KEY))
        };
        let counts = || [&proxy, &store].map(|server| server.try_iter().count().min(1));
        let said = import("--import-private-addresses", "10.7.0.1");
        assert_eq!(counts(), [0, 1], "{said}");
        let said = import("--outbound-proxy env", "10.7.0.1");
        assert!(said.contains("--import-private-addresses"), "{said}");
        assert_eq!(counts(), [0, 0]);
        let both = "--import-private-addresses --outbound-proxy env";
        import(both, "127.0.0.1");
        assert_eq!(counts(), [0, 1]);
        import(both, "10.7.0.1");
        assert_eq!(
            proxy.try_recv().as_deref(),
            Ok("CONNECT 10.7.0.1:8000 HTTP/1.1")
        );
        assert_eq!(counts(), [1, 0]);
    });
}

#[test]
fn commands_call_the_server_of_a_directory_directly_and_name_a_proxy_that_fails() {
    on_machine(|home| {
        let _server = start(home, "server data --listen 10.7.0.1:9000");
        succeeds_soon(&mut cairn(home, "health --dir data"));
        let list = |place: &str| {
            let mut list = cairn(home, &format!("admin {place} user list"));
            list.env_remove("no_proxy").env_remove("NO_PROXY");
            list.env("ALL_PROXY", "http://127.0.0.1:3128");
            list
        };
        must_run(&mut list("--dir data"));
        let said = must_fail(&mut list("--endpoint http://10.7.0.1:9000"));
        assert!(said.contains("the proxy 127.0.0.1:3128"), "{said}");
    });
}
