#!/bin/bash
# Opens a cluster that release 3 has stored, and whose nodes were killed. stored-3.py compares it.
#
#   tests/compat/stored-3.sh PETAL PYTHON
#
# The nodes have fixed ports, so run this test by tests/apart.

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
python=${2:?a Python that finds the module petalith}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
"$python" -c 'import boto3' 2>/dev/null || {
	echo 'stored-3: there is no python3-boto3 here'
	exit 77
}
# shellcheck source=tests/system/sandbox.sh
source "$here/../system/sandbox.sh"

cd "$sandbox"
tar --no-same-owner -xJf "$here/stored-3.tar.xz"
# shellcheck source=/dev/null
source c/client.env
export AWS_EC2_METADATA_DISABLED=true no_proxy='*'
"$here/rough.sh" --start "$petal" "$sandbox"/c/*.conf
(inside "$petal" up "$sandbox/c") >said 2>&1 || fail "the cluster does not start: $(cat said)"
(inside "$python" -B "$here/stored-3.py") || fail 'the cluster differs from the stored one'
(inside "$petal" down "$sandbox/c") >said 2>&1 || fail "the cluster does not stop: $(cat said)"
nothing_left 'petal down'
echo 'stored-3: four rings, 240 messages, ids, keys, rights and settings are there, once each'
