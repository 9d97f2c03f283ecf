#!/bin/bash
# Hosts in three zones lose a zone, and then a voter. The third copy goes to another host, and
# status says so. A node without a vote replaces the voter. A client outlives the only front that
# existed when it connected.
#
#   tests/system/zones.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_COUNT=7
NODES_JOURNAL=4M
NODES_CLIENTS=yes
NODES_BEATS=20
NODES_MORE='member_out_ms = 1000'
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"
# shellcheck source=tests/system/networks.sh
source "$here/networks.sh"
if [[ -n $no_networks ]]; then
	echo "skipped: $no_networks"
	exit 77
fi
NODES_OPTIONS=()
ZONES=xyzxyxx # nodes 6 and 7 get no vote

domain_of() { echo "${ZONES:$1-1:1}"; }

# Each host has a boot id of its own.
within() {
	# shellcheck disable=SC2016
	inside nsenter --net="/proc/${holders[$1]}/ns/net" unshare --mount sh -ec \
		'mount --bind "$0" /proc/sys/kernel/random/boot_id; exec "$@"' \
		"$sandbox/$1.boot" "${@:2}"
}

# Node 7 is added later. Until then, only node 1 serves clients.
write_host() {
	cat /proc/sys/kernel/random/uuid >"$sandbox/$1.boot"
	write_config "$1"
	sed -i '/^clients = 10.77.0.[2-6]:/d' "$sandbox/$1.conf"
	[[ $1 != [17] ]] ||
		sed -i "1a tls_certificate = $sandbox/pki/n$1.tls.pem" "$sandbox/$1.conf"
	(($1 == 7)) || sed -i '/^\[node 7\]/,$d' "$sandbox/$1.conf"
}

# ring_shows NAME EXPRESSION: of that ring r and its members m, as node 2 sees them.
ring_shows() {
	status_is 2 "any($2 for r in s['rings'] if r['name'] == '$1'
		for m in [[one['node'] for one in r['members']]])"
}

# has PRIMARY COUNT: whether the queue has got so many messages.
has() {
	at "$1" rings || :
	grep -qE "^ +jobs +$2 " "$sandbox/said"
}

must init --nodes n1=10.77.0.1,n2=10.77.0.2,n7=10.77.0.7 "$sandbox/pki"
configure_all write_host
start 1 2 3 4 5 6
for node in 1 2 3 4 5 6; do
	insist is_ready "$node"
done
insist at 1 ring create jobs --size 1M --level mem3
insist at 1 client add caller --all jobs
# shellcheck source=/dev/null
source "$sandbox/said"
export PETAL_CA_FILE=$sandbox/pki/ca.pem
url=$PETAL_URL/jobs
insist succeeds within 2 "$petal" put "$url" jobs </dev/null
mkfifo "$sandbox/lines"
(within 2 "$petal" put "$url" jobs) <"$sandbox/lines" 2>"$sandbox/errors.put" &
putter=$!
exec 4>"$sandbox/lines"
echo first >&4
insist has 1 1

insist at 2 node add n7=10.77.0.7 --domain x --ports "${ports[6]},${ports[13]},${ports[20]}"
start 7
insist ring_shows jobs "r['shared_domain'] == '' and 3 in m"
refused_at 2 'choose a node of another domain' ring move jobs --from n3 --to n7

killed 3
insist ring_shows jobs "r['shared_domain'] in ('x', 'y') and 3 not in m"
echo second >&4
insist has 1 2
! at 2 status || complain 'status ends with 0'
grep -q 'ring jobs has two copies in domain [xy], so that domain alone' "$sandbox"/{said,errors} ||
	complain "status does not name the domain: $(cat "$sandbox"/{said,errors})"
insist at 1 ring create later --size 1M
insist ring_shows later "r['shared_domain'] != '' and 3 not in m"

if ring_shows jobs '7 in m'; then
	insist at 2 ring move jobs --primary n7
else
	insist at 2 ring move jobs --from n1 --to n7
fi
echo third >&4
insist has 7 3
killed 1
echo fourth >&4
exec 4>&-
insist has 7 4
wait "$putter" || complain "the client fails: $(cat "$sandbox/errors.put")"

# Zone x would have half of the votes with that of node 3.
insist status_is 2 "[n['node'] for n in s['nodes'] if n['votes']] in \
	([2, 3, 4, 5, 6], [2, 3, 4, 5, 7])"
end 2 4 5 6 7
