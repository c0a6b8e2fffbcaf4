"""Signs requests. The signer of botocore takes longer than the rest of a small request."""

import hashlib
import hmac
import re
import time
from collections.abc import Mapping
from typing import Any
from urllib.parse import urlsplit


def signed(method: str, url: str, given: Mapping[str, str], body_sha256: str, keys: Any) -> dict[str, str]:
    """Return the headers with a signature of version 4. Each parameter in the URL is encoded and has a `=`."""
    address = urlsplit(url)
    stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    headers = {name.lower(): value for name, value in given.items()}
    host = address.netloc.rpartition("@")[2].lower().removesuffix(":443" if address.scheme == "https" else ":80")
    headers |= {"host": host, "x-amz-date": stamp, "x-amz-content-sha256": body_sha256}
    if keys.token:
        headers["x-amz-security-token"] = keys.token
    names = sorted(headers)
    lines = [name + ":" + re.sub("[ \t]+", " ", headers[name]).strip(" ") for name in names]
    query = "&".join(sorted(address.query.split("&"), key=lambda pair: pair.split("=")))
    canonical = "\n".join([method, address.path, query, *lines, "", ";".join(names), body_sha256])
    scope = f"{stamp[:8]}/us-east-1/s3/aws4_request"
    message = "\n".join(["AWS4-HMAC-SHA256", stamp, scope, hashlib.sha256(canonical.encode()).hexdigest()])
    key = f"AWS4{keys.secret_key}".encode()
    for part in [*scope.split("/"), message]:
        # `hmac.digest` would release the GIL, which costs more than these few bytes.
        key = hmac.new(key, part.encode(), "sha256").digest()
    fields = f"Credential={keys.access_key}/{scope}, SignedHeaders={';'.join(names)}, Signature={key.hex()}"
    return headers | {"authorization": f"AWS4-HMAC-SHA256 {fields}"}
