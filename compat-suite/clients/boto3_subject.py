"""The client of all boto3 cases."""

import io
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

from material import ACCESS_KEY, ENDPOINT, HANG_LIMIT, REGION, SECRET_KEY, SLOW_DOWN, fresh_bucket
from outcomes import Skip, expect


def pause_before_retry(response: Any, attempts: int, **_: Any) -> int | None:
    """Returns the seconds after which botocore repeats a request, or None."""
    is_slowed = response is not None and response[1].get("Error", {}).get("Code") == SLOW_DOWN
    return 1 if is_slowed and attempts < HANG_LIMIT else None


class Subject:
    """A client and its bucket. The first case creates the bucket, and the last one deletes it."""

    def __init__(self, name: str) -> None:
        settings = Config(signature_version="s3v4", retries={"max_attempts": 0}, s3={"addressing_style": "path"})
        self.s3 = boto3.client(
            "s3", endpoint_url=ENDPOINT, region_name=REGION, config=settings,
            aws_access_key_id=ACCESS_KEY, aws_secret_access_key=SECRET_KEY,
        )
        self.s3.meta.events.register_first("needs-retry.s3", pause_before_retry)
        self.bucket = fresh_bucket(name)

    def put(self, key: str, body: bytes | io.BytesIO = b"x", **more: Any) -> Any:
        return self.s3.put_object(Bucket=self.bucket, Key=key, Body=body, **more)

    def get(self, key: str, **more: Any) -> bytes:
        return self.s3.get_object(Bucket=self.bucket, Key=key, **more)["Body"].read()

    def head(self, key: str, **more: Any) -> dict[str, Any]:
        return self.s3.head_object(Bucket=self.bucket, Key=key, **more)

    def refused(self, code: str, operation: str, status: int | None = None, **arguments: Any) -> None:
        """The request must fail with this code, and with this status if given. The code of HEAD is its status."""
        try:
            getattr(self.s3, operation)(**arguments)
        except ClientError as error:
            expect(error.response["Error"]["Code"], code, "the code")
            if status:
                expect(error.response["ResponseMetadata"]["HTTPStatusCode"], status, "the status")
        else:
            raise AssertionError(f"the request must fail with {code}, but it succeeded")

    def needs(self, operation: str, member: str) -> None:
        """Skips the case if this version of the client does not support a member of the request."""
        model = self.s3.meta.service_model
        if operation not in model.operation_names or member not in model.operation_model(operation).input_shape.members:
            raise Skip(f"{operation} of this version does not support {member}")
