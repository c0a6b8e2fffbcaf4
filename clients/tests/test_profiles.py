"""Compares how `cairn` and botocore read the files of aws-cli."""

import json
import os
import subprocess
from pathlib import Path

import botocore.session
import pytest


def keys(name: str) -> str:
    return f"aws_access_key_id = {name}\naws_secret_access_key = secret-of-{name}\n"


def process(**fields: str | None) -> str:
    printed = {"Version": 1, "AccessKeyId": "process", "SecretAccessKey": "secret-of-process", **fields}
    return f"credential_process = echo '{json.dumps(printed)}'\n"


TOKEN = "aws_session_token = token\n"
URL = "endpoint_url = http://127.0.0.1:1\n"
OTHER_URL = "endpoint_url = http://127.0.0.1:2\n"
CONFIG = f"[profile p]\n{URL}"

# The files `config` and `credentials`.
FILES = {
    "keys in config": (CONFIG + keys("config") + TOKEN, ""),
    "keys in credentials": (CONFIG, f"[p]\n{keys('file')}{TOKEN}"),
    "an old session in config": (CONFIG + keys("old") + TOKEN, f"[p]\n{keys('file')}"),
    "a token without its keys": (CONFIG + keys("config"), f"[p]\n{TOKEN}"),
    "both names of the token": (CONFIG, f"[p]\n{keys('file')}{TOKEN}aws_security_token = other\n"),
    "a process before the keys in config": (CONFIG + keys("old") + process(), ""),
    "credentials before a process": (CONFIG + process(), f"[p]\n{keys('file')}"),
    "a process in credentials": (CONFIG + keys("old"), f"[p]\n{process()}"),
    "a process of two lines": (CONFIG + process().replace("echo ", "echo\n\n  # comment\n  "), ""),
    "two lines in another profile": (f"[profile o]\ncredential_process = a\n  --b c\n{CONFIG}{keys('config')}", ""),
    "an empty token of a process": (CONFIG + process(SessionToken="", Expiration=None), ""),
    "an offset without a colon": (CONFIG + process(SessionToken="t", Expiration="2099-01-01T00:00:00+0000"), ""),
    "an expiry in UTC": (CONFIG + process(SessionToken="t", Expiration="2099-01-01T00:00:00UTC"), ""),
    "defaults": (f"[profile p]\n[DEFAULT]\n{URL}region = eu-west-1\n", f"[DEFAULT]\n{keys('all')}[p]\n"),
    "defaults of one file only": (f"[DEFAULT]\n{keys('all')}{TOKEN}{CONFIG}", f"[p]\n{keys('file')}"),
    "settings in credentials win": (f"{CONFIG}region = a\n", f"[p]\n{keys('file')}region = b\n{OTHER_URL}"),
    "services": (f"{CONFIG}services = s\n{keys('config')}[services s]\ns3 =\n  {OTHER_URL}", ""),
    "nested settings": (f"{CONFIG}s3 =\n  region = other\n  a = b\n{keys('config')}", ""),
    "colons and capitals": (CONFIG + keys("config").replace(" =", ":").replace("aws", "AWS"), ""),
    "a title in quotes": (f'[profile  "p"] ; comment\n{URL}{keys("config")}', ""),
    "a title without its kind": (f"{CONFIG}{keys('config')}[p]\n{keys('other')}", ""),
    "carriage returns": ((CONFIG + keys("config")).replace("\n", "\r"), ""),
    "signs in a secret": (CONFIG + keys("a#b;c=d%e$f"), ""),
}


@pytest.mark.parametrize("name", FILES)
def test_a_profile_means_the_same_as_for_botocore(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for variable in [variable for variable in os.environ if variable.startswith(("AWS_", "CAIRN_ENDPOINT"))]:
        monkeypatch.delenv(variable)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    for variable, text in zip(["AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"], FILES[name], strict=True):
        (tmp_path / variable).write_bytes(text.encode())
        monkeypatch.setenv(variable, str(tmp_path / variable))
    session = botocore.session.Session(profile="p")
    credentials = session.get_credentials().get_frozen_credentials()
    expected = {
        "aws_access_key_id": credentials.access_key,
        "aws_secret_access_key": credentials.secret_key,
        "aws_session_token": credentials.token or None,
        "endpoint_url": session.create_client("s3").meta.endpoint_url,
        "region": session.get_config_variable("region") or "us-east-1",
    }
    line = [os.environ["CAIRN_BIN"], "profile", "--profile=p", "--json"]
    found = json.loads(subprocess.run(line, stdout=subprocess.PIPE, check=True).stdout)
    assert {setting: found[setting] for setting in expected} == expected
