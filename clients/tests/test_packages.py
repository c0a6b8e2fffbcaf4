"""Each package passes its linter and its own tests, and the examples of its README run as printed."""

import json
import os
import queue
import re
import shutil
import signal
import subprocess
import sys
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest
from programs import CLIENTS, MIB, noise, run
from proxy import serving


def test_python_passes_its_linter_and_its_type_checker(tmp_path):
    run(sys.executable, "-m", "ruff", "check", "--no-cache", CLIENTS)
    run(sys.executable, "-m", "ruff", "format", "--no-cache", "--check", CLIENTS)
    run(sys.executable, "-m", "mypy", "--cache-dir", tmp_path, cwd=CLIENTS / "python")


def test_javascript_passes_its_linter_and_its_tests(js_home, bucket):
    package = js_home.parent / "clients/js"
    run("npm", "run", "lint", cwd=package)
    run("npm", "test", cwd=package, env=os.environ | {"CAIRN_TEST_BUCKET": bucket})


def test_go_passes_its_linter_and_its_tests(bucket):
    assert run("gofmt", "-l", CLIENTS / "go", CLIENTS / "tests") == ""
    run("go", "vet", cwd=CLIENTS / "go")
    run("go", "test", cwd=CLIENTS / "go", env=os.environ | {"CAIRN_TEST_BUCKET": bucket})


@pytest.mark.parametrize("language", ["python", "js", "go"])
def test_the_examples_run_as_printed(language, request, s3, tmp_path):
    s3.create_bucket(Bucket="models")
    home = (request.getfixturevalue(f"{language}_home") or tmp_path) / "example"
    home.mkdir()
    commands = {"python": [sys.executable, "main.py"], "js": ["node", "main.mjs"], "go": ["go", "run", "main.go"]}
    for example in re.findall(f"```{language}\n(.*?)```", (CLIENTS / language / "README.md").read_text(), re.DOTALL):
        (home / commands[language][-1]).write_text(example)
        run(*commands[language], cwd=home)
    assert (home / "copy.bin").read_bytes() == (home / "weights.bin").read_bytes()


class Site(SimpleHTTPRequestHandler):
    def do_POST(self):
        self.server.results.put(json.loads(self.rfile.read(int(self.headers["content-length"]))))

    def log_message(self, *_):
        pass


def test_a_page_of_another_origin_transfers_only_changed_chunks(js_home, s3, bucket, stored, tmp_path):
    rule = {"AllowedOrigins": ["*"], "AllowedMethods": ["PUT"], "AllowedHeaders": ["*"]}
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule]})
    shutil.copy(CLIENTS / "tests/drivers/page.html", tmp_path)
    shutil.copytree(js_home / "node_modules/cairnstore/dist", tmp_path / "dist")
    keys = {"accessKeyId": os.environ["AWS_ACCESS_KEY_ID"], "secretAccessKey": os.environ["AWS_SECRET_ACCESS_KEY"]}
    settings = {"endpoint": os.environ["CAIRN_ENDPOINT"], "credentials": keys, "bucket": bucket}
    (tmp_path / "settings.json").write_text(json.dumps(settings))
    (tmp_path / "file").write_bytes(content := noise(bucket, 10 * MIB))
    with serving(ThreadingHTTPServer(("127.0.0.1", 0), partial(Site, directory=tmp_path))) as site:
        site.results = queue.Queue()
        options = ["--headless", "--no-sandbox", "--no-proxy-server", f"--user-data-dir={tmp_path}/profile"]
        options += ["--disable-background-networking", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
        page = f"http://127.0.0.1:{site.server_port}/page.html"
        with subprocess.Popen(["chromium", *options, page], start_new_session=True) as browser:
            try:
                result = site.results.get(timeout=180)
            finally:
                os.killpg(browser.pid, signal.SIGKILL)
    assert isinstance(result, list), result
    assert result[0] == len(content) and 0 < result[1] == result[2] < len(content) / 2
    assert stored("file") == b"a new header" + content and stored("small") == str(len(content) + 12).encode()
