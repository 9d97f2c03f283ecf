#!/bin/bash
# 0.3.0 stored the secrets of clients in plaintext. After the upgrade no file of a node has them,
# and the keys still work at each node, also after a change of the cluster's key.
#
#   tests/compat/secrets.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/../system/sandbox.sh"

mkdir "$sandbox/home"
cd "$sandbox/home"
tar --no-same-owner -xJf "$here/stored-3.tar.xz"
sed -n 's/^export PETAL_KEY_SECRET=//p' c/client.env reader.env gone.env >secrets

is_clean() {
	! grep -rqFf secrets c/{a,b,c}/registry
}

# answers FILE TEXT: what each front says to the key of this file.
answers() {
	(
		# shellcheck disable=SC1090 # it is in the archive
		source "$1"
		PYTHONPATH=$here/../proofs/sqs "$python" -SB - "$2" <<'END'
import os, sys, wire
key = os.environ["PETAL_KEY_ID"], os.environ["PETAL_KEY_SECRET"]
for address in os.environ["PETAL_URL"].removeprefix("petal://").split(","):
    try:
        said = wire.Client(*address.split(":"), key)("ListQueues")
    except wire.Refused as refusal:
        said = refusal
    if sys.argv[1] not in str(said):
        sys.exit(1)
END
	)
}

keys_work() {
	until_true "$LIMIT_S" answers reader.env orders || fail "$1: a key is refused"
	answers gone.env InvalidClientTokenId || fail "$1: the revoked key is not refused"
}

! is_clean || fail 'the archive has no secret in plaintext'
must up c
keys_work 'during the migration'
until_true "$LIMIT_S" grep -q 'are encrypted now' c/{a,b,c}.log || fail 'the migration does not end'
until_true "$LIMIT_S" is_clean || fail "secrets are left in $(grep -rlFf secrets c/?/registry)"
keys_work 'after the migration'
must down c
od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >c/petalith.key
must up c
keys_work "with a new key of the cluster"
must down c
nothing_left 'the end'
echo 'secrets: the keys of 0.3.0 are encrypted, and work'
