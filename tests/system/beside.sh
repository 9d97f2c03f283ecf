#!/bin/bash
# Clients that share their connections: see beside.c.
#
#   tests/system/beside.sh PETAL BESIDE

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
program=$(realpath "${2:?the program of system/beside.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
(inside "$petal" init --journal 256M) >said
(inside "$petal" up) >said 2>&1 || fail "petal up: $(cat said)"
# shellcheck disable=SC1091 # petal up has written it
source petalith/client.env
(inside "$petal" client add limited --all 'open*' --dir petalith/a) >limited.env 2>said ||
	fail "petal client add: $(cat said)"
(inside "$petal" spill off --dir petalith/a) >said 2>&1 || fail "petal spill: $(cat said)"

(inside "$program" rings '') || fail "the rings at the fronts: status $?"
(inside "$program" rings "@$sandbox/petalith/a") || fail "the rings of one node: status $?"
(inside "$program" large '') || fail "large messages: status $?"
(inside "$program" shards wide) || fail "shards: status $?"
(inside "$program" prepare closed) || fail "a ring without rights: status $?"
# shellcheck disable=SC1091 # this script has written it
source limited.env
(inside "$program" rights '') || fail "rights: status $?"
(inside "$petal" down) >said
nothing_left 'the end'
