"""Adds the program that `cargo xtask package` has built to the wheel."""

import os
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class ProgramHook(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        program, platform = os.environ.get("WHEEL_PROGRAM"), os.environ.get("WHEEL_PLATFORM")
        if not program or not platform:
            raise RuntimeError("this wheel contains a compiled program: build it with `cargo xtask package`")
        build_data["shared_scripts"][program] = "cairn"
        build_data["pure_python"] = False
        build_data["tag"] = f"py3-none-{platform}"
