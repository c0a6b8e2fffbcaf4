"""Finds endpoint, keys, certificates and proxy where aws-cli finds them."""

import os
from dataclasses import dataclass
from typing import Any

import boto3
from botocore.credentials import Credentials
from botocore.exceptions import BotoCoreError, ClientError
from botocore.utils import get_environ_proxies

from ._errors import CairnError


class SigningKeys:
    """The credentials of a session, in a form that can be pickled."""

    def __init__(self, credentials: Any) -> None:
        self._credentials = credentials

    def current(self) -> Any:
        try:
            return self._credentials.get_frozen_credentials()
        except (BotoCoreError, ClientError) as error:
            raise CairnError("NoCredentials", str(error)) from error

    def __reduce__(self) -> tuple[Any, ...]:
        # Credentials that renew themselves hold a lock, and another process could find those of another user.
        keys = self.current()
        return SigningKeys, (Credentials(keys.access_key, keys.secret_key, keys.token),)


@dataclass(frozen=True)
class Settings:
    endpoint: str
    keys: SigningKeys
    timeout: float
    ca_bundle: str | None
    proxy: str | None
    max_attempts: int | None


def find(
    endpoint: str | None, session: Any, timeout: float, ca_bundle: str | None, max_attempts: int | None
) -> Settings:
    """Complete the given settings with those of the environment and the profile."""
    try:
        session = session or boto3.Session()
        credentials = session.get_credentials()
        endpoint = endpoint or os.environ.get("CAIRN_ENDPOINT") or session.client("s3").meta.endpoint_url
        configured = session._session.get_config_variable
        ca_bundle = ca_bundle or os.environ.get("CAIRN_CACERT") or configured("ca_bundle")
        max_attempts = configured("max_attempts") if max_attempts is None else max_attempts
    except (BotoCoreError, ClientError, ValueError) as error:
        raise CairnError("InvalidSettings", str(error)) from error
    if credentials is None:
        raise CairnError("NoCredentials", "set AWS_PROFILE, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
    endpoint = endpoint.strip().rstrip("/")
    if endpoint.endswith(".amazonaws.com") or not endpoint.startswith(("http://", "https://")):
        raise CairnError("NoEndpoint", "pass a URL such as http://127.0.0.1:9000, or set CAIRN_ENDPOINT")
    if max_attempts is not None and max_attempts < 1:
        raise CairnError("InvalidSettings", "max_attempts must be at least 1")
    scheme = endpoint.partition(":")[0]
    ca_bundle = os.path.expanduser(ca_bundle or os.environ.get("REQUESTS_CA_BUNDLE", "")) or None
    if scheme == "https" and ca_bundle and not os.path.isfile(ca_bundle):
        raise CairnError("InvalidSettings", f"{ca_bundle}: there is no such file with certificates")
    proxy = get_environ_proxies(endpoint).get(scheme)
    if proxy and "://" not in proxy:
        proxy = f"http://{proxy}"
    if proxy and not proxy.startswith(("http://", "https://")):
        raise CairnError("InvalidSettings", f"{scheme}_proxy must be an http or https URL")
    return Settings(endpoint, SigningKeys(credentials), timeout, ca_bundle, proxy, max_attempts)
