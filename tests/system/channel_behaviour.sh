#!/bin/bash
# A channel behaves alike on one host, through routers, and through their restarts.
#
#   tests/system/channel_behaviour.sh CHANNEL_BEHAVIOUR PETAL-ROUTER

set -euo pipefail

exec "${1:?the test program}" "$(realpath "${2:?the program petal-router}")"
