"""The abstract tests of fsspec. They run in a process of their own, which begins after the package is installed."""

import os
import uuid

import fsspec
import pytest
from fsspec.tests import abstract


class TestCairn(
    abstract.AbstractFixtures,
    abstract.AbstractCopyTests,
    abstract.AbstractGetTests,
    abstract.AbstractOpenTests,
    abstract.AbstractPipeTests,
    abstract.AbstractPutTests,
):
    @pytest.fixture
    def fs(self):
        return fsspec.filesystem("cairn")

    @pytest.fixture
    def fs_path(self):
        return f"{os.environ['CAIRN_TEST_BUCKET']}/{uuid.uuid4().hex}"

    @pytest.fixture
    def supports_empty_directories(self):
        return False
