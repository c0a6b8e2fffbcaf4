"""The libraries find their settings where aws-cli finds them."""

import base64
import json
import os
import select
import socket
import ssl

import boto3
import pytest
from programs import MIB, noise, run
from proxy import Exchange, Proxy, serving

ENDPOINT = os.environ["CAIRN_ENDPOINT"]
KEYS = {"AccessKeyId": os.environ["CAIRN_ACCESS_KEY"], "SecretAccessKey": os.environ["CAIRN_SECRET_KEY"]}


def key_lines(keys):
    return f"aws_access_key_id={keys['AccessKeyId']}\nAWS_SECRET_ACCESS_KEY = {keys['SecretAccessKey']} \n"


@pytest.fixture
def configure(library, bucket, tmp_path, monkeypatch):
    """Leaves the library nothing but the profile `work`."""

    def write(config, credentials=""):
        for name, text in {"AWS_CONFIG_FILE": config, "AWS_SHARED_CREDENTIALS_FILE": credentials}.items():
            (tmp_path / name).write_text(f"# A comment\n\n{text}", newline="\r\n")
            monkeypatch.setenv(name, str(tmp_path / name))
        for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_CA_BUNDLE", "no_proxy", "NO_PROXY"]:
            monkeypatch.delenv(name, raising=False)
        monkeypatch.setenv("AWS_PROFILE", "work")
        library.endpoint = ""

    return write


@pytest.fixture
def order(bucket):
    return {"path": __file__, "url": f"s3://{bucket}/"}


@pytest.mark.basic
def test_the_endpoint_of_a_variable_precedes_those_of_the_profile(library, proxy, configure, order, monkeypatch):
    services = f"[services own]\ns3 =\n  endpoint_url = {proxy.endpoint}\n"
    configure(f"[profile work]\nendpoint_url = {ENDPOINT}\nservices = own\n{services}", f"[work]\n{key_lines(KEYS)}")
    library("upload", **order)
    assert proxy.take_bytes()
    monkeypatch.setenv("AWS_ENDPOINT_URL", ENDPOINT)
    library("upload", **order)
    assert not proxy.take_bytes()
    monkeypatch.setenv("AWS_PROFILE", "mistyped")
    library.refuses("mistyped", "upload", **order)


def test_a_role_is_assumed_with_the_keys_of_a_process(library, proxy, configure, bucket, order, tmp_path):
    def allowing(**members):
        return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **members}]})

    iam = boto3.client("iam", endpoint_url=ENDPOINT)
    trust = allowing(Action="sts:AssumeRole", Principal={"AWS": iam.create_user(UserName=bucket)["User"]["Arn"]})
    role = iam.create_role(RoleName=bucket, AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam.put_role_policy(RoleName=bucket, PolicyName="all", PolicyDocument=allowing(Action="s3:*", Resource="*"))
    keys = iam.create_access_key(UserName=bucket)["AccessKey"]
    (tmp_path / "keys").write_text(json.dumps({"Version": 1} | {name: keys[name] for name in KEYS}))
    user = f"[profile user]\nendpoint_url = {proxy.endpoint}\ncredential_process = cat '{tmp_path}/keys'\n"
    configure(f"[profile work]\nendpoint_url = {proxy.endpoint}\nrole_arn = {role}\nsource_profile = user\n{user}")
    library("upload", **order)
    assert proxy.requests.count("POST /") == 1


def test_a_web_identity_is_exchanged_without_keys(library, proxy, configure, order, tmp_path):
    issued = boto3.client("sts", endpoint_url=ENDPOINT).get_session_token()["Credentials"]
    issued["Expiration"] = issued["Expiration"].isoformat()
    answer = "".join(f"<{name}>{value}</{name}>" for name, value in issued.items())
    for name in ["Credentials", "AssumeRoleWithWebIdentityResult", "AssumeRoleWithWebIdentityResponse"]:
        answer = f"<{name}>{answer}</{name}>"
    proxy.before = lambda sent: sent.path == "/" and b"Token=a.b.c" in sent.body and sent.reply(200, answer.encode())
    (tmp_path / "token").write_text("a.b.c")
    role = f"role_arn = arn:aws:iam::000000000001:role/web\nweb_identity_token_file = {tmp_path}/token\n"
    configure(f"[profile work]\nendpoint_url = {proxy.endpoint}\n{role}")
    assert library("upload", **order)["files"] == 1


def test_http_takes_the_proxy_unless_the_host_is_excluded(library, proxy, configure, order, monkeypatch):
    def forward(exchange):
        if exchange.headers["proxy-authorization"] != "Basic " + base64.b64encode(b"a:b@").decode():
            exchange.reply(407, b"")
        exchange.path = exchange.path[len(ENDPOINT) :]

    configure(f"[profile work]\nendpoint_url = {ENDPOINT}\n{key_lines(KEYS)}")
    proxy.before = forward
    monkeypatch.setenv("http_proxy", proxy.endpoint.replace("//", "//a:b%40@"))
    library("upload", path=__file__, url=order["url"] + ("a" if library.name == "js" else "a/.././b"))
    assert proxy.take_bytes()
    monkeypatch.setenv("NO_PROXY", "example.com, 127.0.0.1")
    library("upload", **order)
    assert not proxy.take_bytes()


class Tunnel(Exchange):
    def do_CONNECT(self):
        self.server.requests.append(self.path)
        self.close_connection = True
        with socket.create_connection(("127.0.0.1", self.server.target_port)) as target:
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            peers = {target: self.connection, self.connection: target}
            while data := (ready := select.select(list(peers), [], [])[0][0]).recv(MIB):
                peers[ready].sendall(data)


@pytest.fixture
def secure(tmp_path):
    """The store behind HTTPS with the certificate `cert`."""
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=store -keyout key -out cert"
    run("openssl", *request.split(), "-addext", "subjectAltName=IP:127.0.0.1", cwd=tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "cert", tmp_path / "key")
    server = Proxy(ENDPOINT)
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    with serving(server):
        yield server


def test_https_trusts_the_certificate_of_the_profile(library, proxy, secure, configure, bucket, tmp_path, monkeypatch):
    profile = f"[profile work]\nendpoint_url = https://127.0.0.1:{secure.server_port}\n{key_lines(KEYS)}"
    (tmp_path / "a").write_bytes(content := noise(bucket, MIB))
    configure(f"{profile}ca_bundle = {tmp_path}/cert\n")
    library("upload", path=tmp_path / "a", url=(url := f"s3://{bucket}/a"))
    proxy.RequestHandlerClass = Tunnel
    proxy.target_port = secure.server_port
    monkeypatch.setenv("HTTPS_PROXY", proxy.endpoint)
    library("download", path=tmp_path / "b", url=url)
    assert (tmp_path / "b").read_bytes() == content and set(proxy.requests) == {f"127.0.0.1:{secure.server_port}"}
    configure(profile)
    library.refuses("UntrustedCertificate", "download", path=tmp_path / "b", url=url)
