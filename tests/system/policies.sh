#!/bin/bash
# Nodes encrypt under a host's TLS policy, or say why they cannot.
#
#   tests/system/policies.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
# shellcheck source=tests/system/sandbox.sh
source "$(dirname "${BASH_SOURCE[0]}")/sandbox.sh"

cd "$sandbox"
exec </dev/null
export GNUTLS_SYSTEM_PRIORITY_FILE=$sandbox/policy PETAL_MAP_BACKUPS=no

logged() {
	until_true "$LIMIT_S" grep -qE -- "$1" petalith/[abc].log ||
		fail "no log has '$1': $(tail -n 5 petalith/[abc].log)"
}

# Like a FIPS policy.
printf '[overrides]\ntls-disabled-group = group-x25519\n' >policy
must init -n 3 --journal 64M
must up
# At this level, all members have joined when the put ends.
must ring create jobs --level mem3
must put jobs@petalith jobs <<<message
must status
grep -q 'tcp, encrypted: a, b, c' said || fail "not encrypted: $(cat said)"
must down

echo 'tls-disabled-group = group-secp256r1' >>policy
(cd petalith && inside "${petal}d" --config a.conf --allow-same-host 2>>a.log) &
first=$!
(cd petalith && inside "${petal}d" --config b.conf --allow-same-host 2>>b.log) &
logged 'TLS handshake failed \(GnuTLS: [A-Z].*\): expected TLS policies'
kill "$first" "$!"
wait

: >policy
sed -i '/^provider/d; s/^\[petal\]$/&\nprovider = tcp;ofi_rxm/' petalith/?.conf
refused --status 1 'cannot carry encrypted records' up
nothing_left 'the end'
