"""Makes one call of the Python client. The other drivers take the same JSON argument."""

import dataclasses
import json
import sys

import cairnstore


def commit(client, order):
    bucket = order["bucket"]
    url = f"s3://{bucket}/{order.get('key', 'large')}"
    staged = client.stage(order["path"], url, content_type="a/large", if_none_match="*")
    operations = [
        cairnstore.Check("schema", if_match=order["etag"]),
        staged,
        cairnstore.Copy("latest", "previous", source_if_match=order["etag"]),
        cairnstore.Put("latest", b"\xff\x00", content_type="a/b", metadata={"m": "1"}, tags={"t": "2"}),
        cairnstore.Rename("draft", "notes", source_if_match=order["etag"]),
        cairnstore.Delete("lock"),
    ]
    try:
        return [[one.key, one.size or 0, one.delete_marker] for one in client.commit(bucket, operations).results]
    except cairnstore.CairnError as error:
        return [error.code, error.operation, error.condition]
    finally:
        client.discard(bucket, staged)


def call(order):
    if order["do"] == "verify":
        options = {"witnesses": order.get("witnesses", []), "salt": order.get("salt")}
        return cairnstore.verify(order["receipt"], order["key"], order["path"], **options)["key"]
    client = cairnstore.Client(timeout=order.get("timeout", 30))
    if "as_of" in order:
        client = client.as_of(order["as_of"], allow_incomplete=order.get("allow_incomplete", False))
    seen = [cairnstore.Progress()]
    if order["do"] == "upload":
        options = {name: order.get(name) for name in ["metadata", "storage_class", "encryption", "kms_key_id"]}
        options |= {"content_type": order.get("type"), "tags": order.get("tags"), "base": order.get("base")}
        total = client.upload(order["path"], order["url"], **options, progress=seen.append)
    elif order["do"] == "download":
        total = client.download(order["url"], order["path"], version_id=order.get("version"), progress=seen.append)
    elif order["do"] == "changes":
        changes = client.changes(order["bucket"], after=order.get("after"), follow=False)
        return {"keys": [change["key"] for change in changes if "key" in change], "position": changes.position}
    elif order["do"] == "start":
        return client.changes(order["bucket"], after="now").position
    elif order["do"] == "count":
        return client.du(order["url"])["count"]
    elif order["do"] == "find":
        filters = {"name": "*.JPG", "ignore_case": True, "min_size": 2, "tags": {"a z": "1+1", "aä": None}}
        found = client.find(order["url"], order="size", descending=True, limit=2, details=True, **filters)
        sizes = client.du(order["url"], **filters)
        folders = {one["prefix"]: one["count"] for one in sizes["folders"]}
        return [[[one["key"], one["metadata"]] for one in found], sizes["bytes"], folders]
    elif order["do"] == "commit":
        return commit(client, order)
    elif order["do"] == "put":
        operations = [cairnstore.Put(order["key"], b"")]
        return client.commit(order["bucket"], operations, token=order.get("token")).results[0].version_id
    elif order["do"] == "rename":
        options = {name: order.get(name) for name in ["if_match", "if_none_match", "source_if_match", "token"]}
        return client.rename(order["url"], order["to"], **options)
    elif order["do"] == "renames":
        lines = [line for line in client.changes(order["bucket"], follow=False) if "commit_count" in line]
        return [
            [one.get("renamed_from", ""), one.get("renamed_to", ""), one["commit_index"], one["commit_count"]]
            for one in lines
        ]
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
