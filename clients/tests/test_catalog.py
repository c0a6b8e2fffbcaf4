"""`cairn find`, `cairn du`, and searches with the libraries."""

import json
import time
from datetime import UTC, datetime

import pytest
from programs import cairn

SIZES = {"a/1.jpg": 5, "a/b/2.JPG": 9, "c d/3.jpg": 7, "small.jpg": 1, "text": 8}


@pytest.fixture
def url(s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for key, size in SIZES.items():
        s3.put_object(Bucket=bucket, Key=key, Body=bytes(size), Tagging="a%20z=1%2B1&a%C3%A4=x", Metadata={"m": "1"})
    s3.put_object(Bucket=bucket, Key="one-tag.jpg", Body=bytes(20), Tagging="a%C3%A4=x")
    return f"s3://{bucket}/"


@pytest.mark.basic
def test_a_library_finds_sorts_and_adds_up_now_and_in_the_past(library, s3, bucket, url):
    expected = [[["a/b/2.JPG", {"m": "1"}], ["c d/3.jpg", {"m": "1"}]], 21, {"a/": 2, "c d/": 1}]
    assert library("find", url=url) == expected
    then = datetime.now(UTC).isoformat()
    time.sleep(0.01)
    s3.delete_object(Bucket=bucket, Key="a/b/2.JPG")
    assert library("find", url=url, as_of=then) == expected
    library.refuses("NoSuchBucket", "find", url="s3://absent/")


def test_find_has_one_order_with_and_without_a_limit(url):
    def found(*options):
        return [line.split("\t")[2].removeprefix(url) for line in cairn("find", url, *options).splitlines()]

    assert found("--name=*.jpg", "--tag=a z=1+1", "--tag=aä", "--max-size=5") == ["a/1.jpg", "small.jpg"]
    assert found("--metadata=M=1", "--sort=size") == sorted(SIZES, key=SIZES.get)
    for order in ["--sort=name", "--sort=time", "--sort=size"]:
        assert found(order, "--reverse", "--limit=4") == found(order, "--reverse")[:4]
    assert json.loads(cairn("find", url, "--min-size=20", "--json"))["tags"] == {"aä": "x"}
    assert found("--before=2020-01-01") == []


def test_du_prints_the_folders_and_then_the_total(s3, bucket, url):
    def sizes(*options):
        lines = map(json.loads, cairn("du", url, "--json", *options).splitlines())
        return [(one["prefix"], one["count"], one["bytes"]) for one in lines]

    s3.delete_object(Bucket=bucket, Key="text")
    assert sizes() == [("a/", 2, 14), ("c d/", 1, 7), ("", 5, 42)]
    assert sizes("--versions", "--summarize") == [("", 7, 50)]
    assert f"\t5\t{url}\n" in cairn("du")
