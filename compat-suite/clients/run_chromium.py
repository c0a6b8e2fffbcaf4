"""Cases for Chromium: uploads from a web page of another origin, and a website. The arguments are NAME PROGRAM."""

import json
import os
import queue
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

import boto3
from botocore.config import Config

from material import ACCESS_KEY, ENDPOINT, HANG_LIMIT, MIB, REGION, SECRET_KEY, fresh_bucket, md5
from outcomes import case, expect, holds, run
from programs import Program

# Without these options, Chromium calls hosts of its vendor at every start.
QUIET = [
    "--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
    "--disable-component-update", "--disable-sync",
]

# A page that runs a script and sends its result to the server of the page.
PAGE = """<!doctype html><meta charset="utf-8"><title>Upload</title><body><script>
const play = async () => { %s };
play().then(value => ({value}), error => ({error: String(error)}))
  .then(result => fetch("/", {method: "POST", body: JSON.stringify(result)}));
</script>"""

# Sends a form with the fields of a signed policy, as a user would who has selected a file.
FORM = """
const form = document.body.appendChild(document.createElement("form"));
Object.assign(form, {method: "post", enctype: "multipart/form-data", action: POSTED.url});
const add = (type, name) => form.appendChild(Object.assign(document.createElement("input"), {type, name}));
for (const [name, value] of Object.entries(POSTED.fields)) add("hidden", name).value = value;
const chosen = new DataTransfer();
chosen.items.add(new File(["from a form"], "é 1.txt", {type: "text/plain"}));
add("file", "file").files = chosen.files;
form.submit();
return new Promise(() => {});
"""


class Pages(ThreadingHTTPServer):
    """A web server on a port of its own, and therefore another origin than the endpoint."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Page)
        self.page = ""
        self.results: queue.Queue[dict[str, Any]] = queue.Queue()
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Page(BaseHTTPRequestHandler):
    """Sends the page, and takes its result."""

    server: Pages

    def do_GET(self) -> None:
        path = urlsplit(self.path)
        if path.path == "/done":
            self.server.results.put({"value": parse_qs(path.query)})
        body = self.server.page.encode() if path.path == "/" else b""
        self.answer(200 if body or path.path == "/done" else 404, body)

    def do_POST(self) -> None:
        self.server.results.put(json.loads(self.rfile.read(int(self.headers["content-length"]))))
        self.answer(200, b"")

    def answer(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.send_header("content-type", "text/html; charset=utf-8")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *arguments: object) -> None:
        """Prints nothing, because the output has the results."""


class Subject(Program):
    """Chromium with a new profile for each page."""

    def __init__(self, program: str) -> None:
        # Chromium does not start as root with its sandbox.
        as_root = ["--no-sandbox"] if os.geteuid() == 0 else []
        super().__init__(program, *QUIET, *as_root)
        self.bucket = fresh_bucket("chromium")
        self.pages = Pages()
        self.origin = f"http://127.0.0.1:{self.pages.server_port}"
        config = Config(
            signature_version="s3v4", s3={"addressing_style": "path"}, request_checksum_calculation="when_required",
        )
        self.s3 = boto3.client(
            "s3", endpoint_url=ENDPOINT, region_name=REGION, config=config,
            aws_access_key_id=ACCESS_KEY, aws_secret_access_key=SECRET_KEY,
        )

    def version(self) -> str:
        return self.run("--version").split()[1]

    def profile(self) -> str:
        return f"--user-data-dir={self.home / fresh_bucket('profile')}"

    def result(self, script: str) -> dict[str, Any]:
        """Runs the body of an asynchronous function in a page, and returns its `value` or `error`."""
        self.pages.page = PAGE % script
        browser = subprocess.Popen(
            [*self.line, self.profile(), self.origin], cwd=self.home, env=self.environment,
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
        )
        try:
            return self.pages.results.get(timeout=HANG_LIMIT)
        finally:
            browser.terminate()
            browser.wait()

    def play(self, script: str) -> Any:
        """Like `result`, for a script that must succeed."""
        result = self.result(script)
        holds("value" in result, result.get("error"))
        return result["value"]

    def presigned(self, operation: str, **parameters: object) -> str:
        """Returns a presigned URL as a literal of JavaScript."""
        parameters = {"Bucket": self.bucket, **parameters}
        return json.dumps(self.s3.generate_presigned_url(operation, Params=parameters))

    def text(self, key: str) -> str:
        return str(self.s3.get_object(Bucket=self.bucket, Key=key)["Body"].read().decode())

    def document(self, path: str) -> str:
        """Returns the document that the browser shows for a path of the website, after its scripts have run."""
        port = urlsplit(ENDPOINT).port
        return self.run("--dump-dom", self.profile(), f"http://{self.bucket}.localhost:{port}{path}")


@case("PutBucketCors")
def a_bucket_without_rules_refuses_pages(t: Subject) -> None:
    t.s3.create_bucket(Bucket=t.bucket)
    url = t.presigned("put_object", Key="refused")
    found = t.result(f'return (await fetch({url}, {{method: "PUT", body: "x"}})).status;')
    holds("Failed to fetch" in found.get("error", ""), found)
    expect(t.s3.list_objects_v2(Bucket=t.bucket)["KeyCount"], 0)


@case("PutBucketCors")
def rules_for_the_origin_of_the_page(t: Subject) -> None:
    rule = {
        "AllowedOrigins": [t.origin], "AllowedMethods": ["GET", "PUT", "POST"], "AllowedHeaders": ["*"],
        "ExposeHeaders": ["ETag"],
    }
    t.s3.put_bucket_cors(Bucket=t.bucket, CORSConfiguration={"CORSRules": [rule]})
    url = t.presigned("get_object", Key="nothing")
    expect(t.play(f"return (await fetch({url})).status;"), 404)


@case("PutObject")
def by_presigned_url(t: Subject) -> None:
    url = t.presigned("put_object", Key="put é", ContentType="text/x-cairn")
    found = t.play(f"""
        const headers = {{"content-type": "text/x-cairn"}};
        const put = await fetch({url}, {{method: "PUT", headers, body: "from a page"}});
        return [put.status, put.headers.get("etag")];""")
    expect(found, [200, f'"{md5(b"from a page")}"'])
    expect(t.text("put é"), "from a page")


@case("GetObject")
def by_presigned_url_with_a_range(t: Subject) -> None:
    url = t.presigned("get_object", Key="put é")
    found = t.play(f"""
        const got = await fetch({url}, {{headers: {{range: "bytes=5-8"}}}});
        return [got.status, await got.text()];""")
    expect(found, [206, "a pa"])


@case("CompleteMultipartUpload")
def parts_by_presigned_urls(t: Subject) -> None:
    upload = t.s3.create_multipart_upload(Bucket=t.bucket, Key="parts")["UploadId"]
    urls = [t.presigned("upload_part", Key="parts", UploadId=upload, PartNumber=number) for number in (1, 2)]
    tags = t.play(f"""
        const send = async (url, body) => (await fetch(url, {{method: "PUT", body}})).headers.get("etag");
        const first = new Uint8Array({5 * MIB}).fill(7);
        return Promise.all([send({urls[0]}, first), send({urls[1]}, "last")]);""")
    parts = [{"PartNumber": number, "ETag": tag} for number, tag in enumerate(tags, 1)]
    t.s3.complete_multipart_upload(
        Bucket=t.bucket, Key="parts", UploadId=upload, MultipartUpload={"Parts": parts},
    )
    body = t.s3.get_object(Bucket=t.bucket, Key="parts")["Body"].read()
    holds(body == bytes([7]) * (5 * MIB) + b"last", "the object differs from the parts")


@case("PostObject")
def by_form(t: Subject) -> None:
    back = {"success_action_redirect": f"{t.origin}/done"}
    conditions: list[Any] = [back, ["starts-with", "$key", "forms/"]]
    posted = t.s3.generate_presigned_post(t.bucket, "forms/${filename}", Fields=dict(back), Conditions=conditions)
    found = t.play(FORM.replace("POSTED", f"({json.dumps(posted)})"))
    expect([found["bucket"], found["key"]], [[t.bucket], ["forms/é 1.txt"]])
    expect(t.text("forms/é 1.txt"), "from a form")


@case("PutBucketWebsite")
def shows_pages_with_scripts_and_images(t: Subject) -> None:
    index = b"""<!doctype html><title>Home</title><img src="dot.svg" onload="document.title = 'loaded'">
        <p id="text">static</p><script src="site/app.js"></script>"""
    script = b"document.getElementById('text').textContent = 'written by ' + location.pathname;"
    image = b'<svg xmlns="http://www.w3.org/2000/svg" width="1" height="1"/>'
    for key, body, kind in (
        ("index.html", index, "text/html"), ("docs/index.html", b"<p>the docs", "text/html"),
        ("site/app.js", script, "text/javascript"), ("dot.svg", image, "image/svg+xml"),
        ("error.html", b"<p>not here", "text/html"),
    ):
        t.s3.put_object(Bucket=t.bucket, Key=key, Body=body, ContentType=kind)
    everyone = {
        "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{t.bucket}/*",
    }
    policy = {"Version": "2012-10-17", "Statement": [everyone]}
    t.s3.put_bucket_policy(Bucket=t.bucket, Policy=json.dumps(policy))
    website = {"IndexDocument": {"Suffix": "index.html"}, "ErrorDocument": {"Key": "error.html"}}
    t.s3.put_bucket_website(Bucket=t.bucket, WebsiteConfiguration=website)
    found = t.document("/")
    for part in ("<title>loaded</title>", "written by /<"):
        holds(part in found, found)


@case("PutBucketWebsite")
def shows_folders_and_the_error_document(t: Subject) -> None:
    holds("the docs" in t.document("/docs"), "the folder has no index document")
    holds("not here" in t.document("/missing"), "the error document is missing")


if __name__ == "__main__":
    subject = Subject(sys.argv[2])
    run(sys.argv[1], subject.version(), subject)
