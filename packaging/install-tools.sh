#!/bin/sh
# install-tools.sh FOLDER: installs the tools of `cargo xtask release` in FOLDER/bin, which must then be first in PATH.
set -eu
folder=${1:?name the folder for the tools}
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check cargo-zigbuild==0.25.1 hatchling==1.33.0 ziglang==0.17.1
cargo install --locked --root "$folder" --features cli cargo-about@0.9.3
cargo install --locked --root "$folder" cargo-cyclonedx@0.5.10
