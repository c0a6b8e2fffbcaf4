"""Adds what `cargo xtask package` provides to the wheel: the program, its licence notices and the project's URL."""

import os
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface


class ProgramHook(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        program, platform = os.environ.get("WHEEL_PROGRAM"), os.environ.get("WHEEL_PLATFORM")
        if not program or not platform:
            raise RuntimeError("this wheel contains a compiled program: build it with `cargo xtask package`")
        build_data["shared_scripts"][program] = "cairn"
        build_data["pure_python"] = False
        build_data["tag"] = f"py3-none-{platform}"
        if notices := os.environ.get("WHEEL_NOTICES"):
            folder = f"cairnstore_server-{self.metadata.version}.dist-info/licenses/third-party"
            build_data["force_include"][notices] = folder


class UrlHook(MetadataHookInterface):
    def update(self, metadata: dict[str, Any]) -> None:
        url = os.environ.get("RELEASE_URL")
        metadata["urls"] = {"Homepage": url} if url else {}
