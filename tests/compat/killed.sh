#!/bin/bash
# Opens a cluster that release N has stored, and whose nodes were killed. stored-N.py compares it.
#
#   tests/compat/killed.sh N PETAL PYTHON
#
# The nodes have fixed ports, so run this test by tests/apart.

set -euo pipefail

name=stored-${1:?the number of the release}
petal=$(realpath "${2:?the petal program}")
with_module=${3:?a Python that finds the module petalith}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
[[ $name != stored-3 ]] || "$with_module" -c 'import boto3' 2>/dev/null || {
	echo 'stored-3: there is no python3-boto3 here'
	exit 77
}
# shellcheck source=tests/system/sandbox.sh
source "$here/../system/sandbox.sh"

cd "$sandbox"
tar --no-same-owner -xJf "$here/$name.tar.xz"
# shellcheck source=/dev/null
source c/client.env
export AWS_EC2_METADATA_DISABLED=true no_proxy='*'
"$here/rough.sh" --start "$petal" "$sandbox"/c/*.conf
(inside "$petal" up "$sandbox/c") >said 2>&1 || fail "the cluster does not start: $(cat said)"
(inside "$with_module" -B "$here/$name.py" "$petal") ||
	fail 'the cluster differs from the stored one'
(inside "$petal" down "$sandbox/c") >said 2>&1 || fail "the cluster does not stop: $(cat said)"
nothing_left 'petal down'
echo "$name: all that was stored is there, once"
