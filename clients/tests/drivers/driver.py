"""Makes one call of the Python client. The other drivers take the same JSON argument."""

import dataclasses
import json
import sys

import cairnstore


def call(order):
    if order["do"] == "verify":
        options = {"witnesses": order.get("witnesses", []), "salt": order.get("salt")}
        return cairnstore.verify(order["receipt"], order["key"], order["path"], **options)["key"]
    client = cairnstore.Client(timeout=order.get("timeout", 30))
    if "as_of" in order:
        client = client.as_of(order["as_of"])
    seen = [cairnstore.Progress()]
    if order["do"] == "upload":
        options = {name: order.get(name) for name in ["metadata", "storage_class", "encryption", "kms_key_id"]}
        options["content_type"] = order.get("type")
        total = client.upload(order["path"], order["url"], **options, progress=seen.append)
    elif order["do"] == "download":
        total = client.download(order["url"], order["path"], version_id=order.get("version"), progress=seen.append)
    elif order["do"] == "changes":
        changes = client.changes(order["bucket"], after=order.get("after"), follow=False)
        return {"keys": [change["key"] for change in changes if "key" in change], "position": changes.position}
    elif order["do"] == "find":
        filters = {"name": "*.JPG", "ignore_case": True, "min_size": 2, "tags": {"a z": "1+1", "aä": None}}
        found = client.find(order["url"], order="size", descending=True, limit=2, details=True, **filters)
        sizes = client.du(order["url"], **filters)
        folders = {one["prefix"]: one["count"] for one in sizes["folders"]}
        return [[[one["key"], one["metadata"]] for one in found], sizes["bytes"], folders]
    elif order["do"] == "salt":
        return client.salt(order["url"])
    elif order["do"] == "receipt":
        return client.receipt(order["url"])
    else:
        name = client.jobs.submit("delete", {"objects": {"bucket": order["bucket"], "prefix": ""}})["name"]
        return [client.jobs.wait(name)["status"], *(job["objects"] for job in client.jobs.all() if job["name"] == name)]
    assert seen[-1] == total
    return dataclasses.asdict(total)


print(json.dumps(call(json.loads(sys.argv[1]))))
