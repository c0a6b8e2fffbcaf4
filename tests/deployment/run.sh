#!/bin/bash
# run.sh SCENARIO [OPTIONS OF PYTEST]: runs a file of the folder `scenarios` in namespaces of its own.
#
# CAIRN_BIN is the program under test, and CAIRN_RELEASED the program to upgrade from. CAIRN_CLIENTS has the tools that
# `cargo xtask test --long deployment` installs. The scenario `systemd` needs --package=FILE.deb.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
scenario=${1:?name a scenario: compose, systemd, helm or manifests}
clients=$(realpath -e "${CAIRN_CLIENTS:-$here/../../target/clients}")
cairn=$(realpath -e "${CAIRN_BIN:-$here/../../target/full-check/cairn}")
released=$(realpath -e "${CAIRN_RELEASED:?name the program of the last release}")
exec "$here/isolate.sh" env CAIRN_BIN="$cairn" CAIRN_RELEASED="$released" CAIRN_CLIENTS="$clients" \
    "$clients/libraries/bin/python" -m pytest "$here/scenarios/$scenario.py" \
    --basetemp=/var/lib/tests --capture=no --durations=5 "${@:2}"
