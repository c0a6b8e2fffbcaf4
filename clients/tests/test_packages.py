"""Each package passes its linter and its own tests, and the examples of its README run as printed."""

import json
import mimetypes
import os
import queue
import re
import signal
import subprocess
import sys
import zipfile

import pytest
from programs import CLIENTS, MIB, noise, run


@pytest.mark.basic
@pytest.mark.python
def test_python_passes_its_linter_and_its_type_checker(tmp_path):
    run(sys.executable, "-m", "ruff", "check", "--no-cache", CLIENTS)
    run(sys.executable, "-m", "ruff", "format", "--no-cache", "--check", CLIENTS)
    run(sys.executable, "-m", "mypy", "--cache-dir", tmp_path, cwd=CLIENTS / "python")


@pytest.mark.basic
def test_javascript_passes_its_linter_and_its_tests(js_home, proxy, bucket):
    package = js_home.parent / "clients/js"
    run("npm", "run", "lint", cwd=package)
    run("npm", "test", cwd=package, env=os.environ | {"CAIRN_TEST_BUCKET": bucket, "CAIRN_ENDPOINT": proxy.endpoint})
    assert "DELETE /cas/leases" in proxy.requests


@pytest.mark.basic
def test_javascript_of_the_console_passes_the_linter(js_home):
    biome = js_home.parent / "clients/js/node_modules/.bin/biome"
    console = CLIENTS.parent / "gateway/api/admin/console"
    run(biome, "lint", "--error-on-warnings", *console.rglob("*.js"), cwd=console)


@pytest.mark.basic
@pytest.mark.go
def test_go_passes_its_linter_and_its_tests(proxy, bucket):
    assert run("gofmt", "-l", CLIENTS / "go", CLIENTS / "tests") == ""
    run("go", "vet", cwd=CLIENTS / "go")
    run(
        "go",
        "test",
        cwd=CLIENTS / "go",
        env=os.environ | {"CAIRN_TEST_BUCKET": bucket, "CAIRN_ENDPOINT": proxy.endpoint},
    )
    assert "DELETE /cas/leases" in proxy.requests


@pytest.mark.go
def test_go_still_builds_under_its_first_path(tmp_path):
    (tmp_path / "go.mod").write_text(f"module old\nrequire cairnstore v0.0.0\nreplace cairnstore => {CLIENTS}/go\n")
    (tmp_path / "old.go").write_text('package old\nimport "cairnstore"\nvar _ = cairnstore.New\n')
    run("go", "build", cwd=tmp_path)


def test_each_package_has_the_licence(js_home, tmp_path):
    for language in ["python", "js", "go"]:
        assert (CLIENTS / language / "LICENSE").read_text() == (CLIENTS.parent / "LICENSE").read_text()
    run(sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", tmp_path, cwd=CLIENTS / "python")
    with zipfile.ZipFile(next(tmp_path.glob("*.whl"))) as wheel:
        assert any(name.endswith("/licenses/LICENSE") for name in wheel.namelist())
    assert '"LICENSE"' in run("npm", "pack", "--dry-run", "--json", cwd=js_home.parent / "clients/js")


@pytest.mark.parametrize("language", ["python", "js", "go"])
@pytest.mark.basic
def test_the_examples_run_as_printed(language, request, s3, tmp_path):
    s3.create_bucket(Bucket="models")
    home = (request.getfixturevalue(f"{language}_home") or tmp_path) / "example"
    home.mkdir()
    commands = {"python": [sys.executable, "main.py"], "js": ["node", "main.mjs"], "go": ["go", "run", "main.go"]}
    for example in re.findall(f"```{language}\n(.*?)```", (CLIENTS / language / "README.md").read_text(), re.DOTALL):
        (home / commands[language][-1]).write_text(example)
        run(*commands[language], cwd=home)
    assert (home / "copy.bin").read_bytes() == (home / "weights.bin").read_bytes()


@pytest.mark.parametrize("has_store_origin", [True, False])
def test_a_page_transfers_chunks_only_with_the_origin_of_the_store(
    has_store_origin, js_home, proxy, s3, bucket, stored, tmp_path
):
    rule = {"AllowedOrigins": ["*"], "AllowedMethods": ["GET", "HEAD", "PUT"], "AllowedHeaders": ["*"]}
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule | {"ExposeHeaders": ["ETag"]}]})
    keys = {"accessKeyId": os.environ["AWS_ACCESS_KEY_ID"], "secretAccessKey": os.environ["AWS_SECRET_ACCESS_KEY"]}
    endpoint = proxy.endpoint if has_store_origin else os.environ["CAIRN_ENDPOINT"]
    content, results = noise("page", 7 * MIB), queue.Queue()
    files = {f"dist/{path.name}": path.read_bytes() for path in (js_home / "node_modules/cairnstore/dist").iterdir()}
    files["settings.json"] = json.dumps({"endpoint": endpoint, "credentials": keys, "bucket": bucket}).encode()
    files |= {"file": content, "page.html": (CLIENTS / "tests/drivers/page.html").read_bytes()}

    def serve(exchange):
        if (name := exchange.path.removeprefix("/site/")) in files:
            exchange.reply(200, files[name], [("content-type", mimetypes.guess_type(name)[0])])
        elif name == "result":
            results.put(json.loads(exchange.body))
            exchange.reply(200, b"")

    proxy.before = serve
    options = ["--headless", "--no-sandbox", "--no-proxy-server", f"--user-data-dir={tmp_path}"]
    options += ["--disable-background-networking", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
    with subprocess.Popen(
        ["chromium", *options, f"{proxy.endpoint}/site/page.html"], start_new_session=True
    ) as browser:
        try:
            result = results.get(timeout=180)
        finally:
            os.killpg(browser.pid, signal.SIGKILL)
    assert isinstance(result, list), result
    assert 0 < result[1] == result[2] and (result[1] < len(content)) == has_store_origin
    assert stored("file") == b"a new header" + content and stored("small") == str(len(content) + 12).encode()
