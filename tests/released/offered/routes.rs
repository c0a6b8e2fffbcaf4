//! Asks running processes whether they know a method and a path.
//!
//! | line | is offered if |
//! |---|---|
//! | `GET /v1/jobs/{name}` | the port of S3 knows the route. Its handler may refuse the request |
//! | `POST console:/session` | the port of the console knows it |
//! | `POST witness:/add-checkpoint` | the port of `cairn witness` knows it |
//! | `GRPC /cairn.v1.Jobs/GetJob` | the method is implemented |

use std::path::PathBuf;
use std::process::Command;

use cairn_compat_suite::{Call, Client, Response, Signing};
use cairn_harness::ServerProcess;
use cairn_tests::binary;
use cairn_tests::patience::HANG_LIMIT;
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Server, Site, free_port};
use cairn_tests::tools::{command, must_run};
use serde_json::Value;

/// Routes that do not exist, at least one for each way in which a port says so.
pub(super) const INVENTED: [&str; 14] = [
    "GET /v1/invented",
    "DELETE /v1/clock",
    "GET /v1/buckets/{bucket}/invented",
    "POST /v1/jobs/{name}/invented",
    "GET /health/invented",
    "GET /cas/missing",
    "HEAD /cas/invented",
    "GET /minio/admin/v3/invented",
    "PUT console:/session",
    "GET console:/invented",
    "POST witness:/invented",
    "GET witness:/{sha256}/invented",
    "GRPC /cairn.v1.Jobs/Invented",
    "GRPC /cairn.v1.Invented/GetJob",
];

const CHUNK: &str = "a listed chunk";
const CHUNK_SHA256: &str = "334e338903d687333fc4767f7c047720394db17958fc1905d3e48a7b5e53e63a";
/// What the JSON API, the chunk API, the console and the witness say about an unknown path.
const UNKNOWN_PATH: &str = "there is no such resource";
/// The header of the gRPC status `UNIMPLEMENTED`.
const UNIMPLEMENTED: &str = "grpc-status: 12";

/// A server with a console, and a witness.
pub(super) struct Ports<'s> {
    site: &'s Site,
    server: Server<'s>,
    console: Client,
    witness: WitnessProcess,
    curl: PathBuf,
}

impl<'s> Ports<'s> {
    pub(super) fn open(site: &'s mut Site, curl: PathBuf) -> Self {
        let console = format!("127.0.0.1:{}", free_port());
        site.arguments = vec!["--console".to_owned(), console.clone()];
        let site = &*site;
        let server = site.start();
        // The answer to a HEAD has no text, so a missing chunk would look like a missing route.
        let chunk = Call::new("PUT", &format!("cas/chunks/{CHUNK_SHA256}"));
        send(&server.client, &chunk.body(CHUNK));
        Self {
            site,
            server,
            console: client_of(&console),
            witness: WitnessProcess::start(site),
            curl,
        }
    }

    /// The OpenAPI document of the server.
    pub(super) fn description(&self) -> Value {
        let document = send(&self.server.client, &Call::new("GET", "v1/openapi.json"));
        serde_json::from_slice(&document.body).expect("JSON")
    }

    /// The routes in that document.
    pub(super) fn described(&self) -> Vec<String> {
        let document = self.description();
        let paths = document.get("paths").and_then(Value::as_object);
        let mut routes = Vec::new();
        for (path, methods) in paths.expect("the document has paths") {
            let methods = methods.as_object().expect("a path has methods").keys();
            routes.extend(methods.map(|method| format!("{} {path}", method.to_uppercase())));
        }
        routes
    }

    /// Whether a line of `routes.txt` is offered.
    pub(super) fn offers(&self, line: &str) -> bool {
        let (method, path) = line.split_once(' ').expect("a route has two words");
        let path = with_examples(path);
        if method == "GRPC" {
            return self.implements(&path);
        }
        if let Some(path) = path.strip_prefix("console:") {
            let mut call = unsigned(method, path).header("x-cairn-console", "1");
            if path.starts_with("/open/") {
                // The route exists only for presigned URLs.
                call = call.query("X-Amz-Signature", "0");
            }
            return is_routed(&send(&self.console, &call));
        }
        if let Some(path) = path.strip_prefix("witness:") {
            return is_routed(&send(&self.witness.client, &unsigned(method, path)));
        }
        if path.starts_with("/v1/") {
            return self.json_api_knows(method, &path);
        }
        let response = send(&self.server.client, &request(method, &path));
        // S3 takes each request that no other route wants.
        is_routed(&response) && !response.text().contains("<Error>")
    }

    /// The router comes before the check of the signature. Without one, nothing is changed and no stream begins.
    fn json_api_knows(&self, method: &str, path: &str) -> bool {
        // No route has this method, so the router answers itself and names the methods of the path.
        let refused = send(&self.server.client, &unsigned("TRACE", path));
        let allowed = refused.header("allow").unwrap_or_default();
        if !allowed.split(',').any(|allowed| allowed.trim() == method) {
            return false;
        }
        // The handler of jobs picks the change from the last segment of the path.
        !path.starts_with("/v1/jobs/")
            || is_routed(&send(&self.server.client, &unsigned(method, path)))
    }

    /// Calls a gRPC method without a message. A method that exists refuses that, and does not begin a stream.
    fn implements(&self, path: &str) -> bool {
        // The token is checked before the name of the method.
        let scopes =
            Call::new("POST", "cas/token").body(r#"{"scopes":["chunks","changes","jobs"]}"#);
        let issued = send(&self.server.client, &scopes);
        let issued: Value = serde_json::from_slice(&issued.body).unwrap_or_default();
        let token = issued.get("token").and_then(Value::as_str);
        let token = token.expect("POST /cas/token issues a token");
        let mut curl = command(&self.curl, self.site.home());
        curl.args(["--silent", "--include", "--http2-prior-knowledge"]);
        curl.args(["--header", "content-type: application/grpc"]);
        curl.args(["--header", &format!("authorization: Bearer {token}")]);
        curl.args([
            "--data",
            "",
            "--max-time",
            &HANG_LIMIT.as_secs().to_string(),
        ]);
        let answer = must_run(curl.arg(format!("{}{path}", self.server.endpoint)));
        answer.contains("content-type: application/grpc") && !answer.contains(UNIMPLEMENTED)
    }
}

/// Whether a response comes from the handler of a route.
fn is_routed(response: &Response) -> bool {
    match response.status {
        404 => !response.body.is_empty() && !response.text().contains(UNKNOWN_PATH),
        405 | 501 => false,
        _ => true,
    }
}

fn unsigned(method: &str, path: &str) -> Call {
    Call::new(method, path).signing(Signing::None)
}

/// Creates a request for the port of S3. With a signature, a health check would be a request for a bucket.
fn request(method: &str, path: &str) -> Call {
    let open = [
        "/health",
        "/metrics",
        "/minio/health/",
        "/minio/v2/metrics/",
    ];
    if open.iter().any(|start| path.starts_with(start)) {
        unsigned(method, path)
    } else {
        Call::new(method, path)
    }
}

/// Replaces the parameters of a path, such as `{bucket}`.
fn with_examples(path: &str) -> String {
    let example = |segment| match segment {
        "{sha256}" => CHUNK_SHA256,
        "{change}" => "pause",
        parameter if parameter.starts_with('{') => "example",
        fixed => fixed,
    };
    path.split('/').map(example).collect::<Vec<_>>().join("/")
}

fn send(client: &Client, call: &Call) -> Response {
    let response = client.send(call);
    response.unwrap_or_else(|why| panic!("{} {}: {why}", call.method, call.path))
}

fn client_of(address: &str) -> Client {
    let client = Client::new(&format!("http://{address}"), ACCESS_KEY, SECRET_KEY);
    client.expect("the endpoint is valid")
}

/// A running `cairn witness`. It is killed when the value is dropped.
struct WitnessProcess {
    _process: ServerProcess,
    client: Client,
}

impl WitnessProcess {
    fn start(site: &Site) -> Self {
        let directory = site.home().join("witness");
        std::fs::create_dir(&directory).expect("the directory is created");
        std::fs::write(site.home().join("logs"), "").expect("the file is writable");
        // An unknown log gets the same answer as an unknown path. A log whose checkpoint cannot be read does not.
        std::fs::write(directory.join(CHUNK_SHA256), "unreadable").expect("the file is writable");
        let address = format!("127.0.0.1:{}", free_port());
        let mut command = Command::new(binary::cairn());
        command
            .arg("witness")
            .arg(directory)
            .current_dir(site.home());
        command.args(["--name", "example", "--logs", "logs", "--listen", &address]);
        let log = site.home().join("witness.log");
        let mut process = ServerProcess::start(&mut command, &log).expect("the witness starts");
        let client = client_of(&address);
        let probe = || {
            client
                .send(&Call::new("GET", "/"))
                .map_err(|why| why.to_string())
        };
        process.wait_for(probe).expect("the witness listens");
        Self {
            _process: process,
            client,
        }
    }
}
