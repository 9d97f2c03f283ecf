#!/bin/bash
# The strict order of the house: shm < rings < actors < topology < fabric. A
# folder includes itself and what is under it; only fabric/ sees libfabric and
# liburing. The folders of fabric/ have the rows of fabric/README.md, and only
# fabric/net/ asks the resolver, or sets TCP keepalive. First the check is shown
# to fail on a tree that breaks each rule.
#
#   tests/source/layers.sh [ROOT]

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
floors='shm rings actors topology fabric'

# shellcheck disable=SC2016 # The dollars belong to awk.
look='
	BEGIN {
		count = split(floors, name, " ")
		for (i = 1; i <= count; i++)
			height[name[i]] = i
		count = split("auth config net program;bindings client open ring replica " \
			"log protocol journal registry wire;daemon front router;cli packaging",
			rows, ";")
		for (i = 1; i <= count; i++)
			for (n = split(rows[i], name, " "); n > 0; n--)
				row[name[n]] = i
		# A configuration is checked against the limits of the parts that it configures.
		allowed["fabric/config/config.c fabric/journal/journal.h"]
		allowed["fabric/config/ring_config.c fabric/protocol/primary/size.h"]
		allowed["fabric/config/ring_config.h fabric/log/log.h"]
		allowed["fabric/config/shape.h fabric/log/hash_slots.h"]
		allowed["fabric/config/votes.c fabric/registry/registry.h"]
	}
	FNR == 1 {
		folder = split(FILENAME, part, "/") > 2 ? part[2] : ""
		own = part[1]
		if (own == "fabric" && folder != "" && !(folder in row))
			print FILENAME ": fabric/" folder " is in no row"
	}
	!/^[ \t]*\* / {
		code = $0
		sub(/\/\*.*/, "", code)
		if (code ~ /getaddrinfo(_a)?\(|gethostbyname/ && FILENAME != "fabric/net/address.c")
			print FILENAME ":" FNR ": only fabric/net/address.c calls the resolver"
		if (own == "fabric" && folder != "net" &&
		    code ~ /SO_KEEPALIVE|TCP_KEEP|TCP_USER_TIMEOUT|uv_tcp_keepalive/)
			print FILENAME ":" FNR ": expected net_keep_alive()"
	}
	!/^[ \t]*#[ \t]*include[ \t]*["<]/ { next }
	{
		target = $0
		sub(/^[ \t]*#[ \t]*include[ \t]*/, "", target)
		quoted = target ~ /^"/
		sub(/^["<]/, "", target)
		sub(/[">].*$/, "", target)
		first = target
		gsub(/^(\.\.?\/)+/, "", first)
		nested = sub(/\/.*$/, "", first)
	}
	nested && (first in height) && height[first] > height[own] {
		print FILENAME ":" FNR ": " own " is under " first ": " target
	}
	own == "fabric" && (folder in row) && split(target, to, "/") > 2 &&
	to[1] == "fabric" && (to[2] in row) && row[to[2]] > row[folder] &&
	!((FILENAME " " target) in allowed) {
		print FILENAME ":" FNR ": " folder " is under " to[2] ": " target
	}
	own == "fabric" && folder == "" && target ~ /^fabric\/.*\// {
		print FILENAME ":" FNR ": a public header includes an internal one: " target
	}
	nested && (first == "tests" || first == "bench") {
		print FILENAME ":" FNR ": the house knows no tests: " target
	}
	quoted && target ~ /^\.\.?\// {
		print FILENAME ":" FNR ": not written from the root: " target
	}
	own != "fabric" && target ~ /^(rdma\/|liburing)/ {
		print FILENAME ":" FNR ": only fabric sees " target
	}
'

# Prints one line for each include that looks up, or out of the house. How it
# is written does not matter: "../rings/x.h" is a way up too.
offences() (
	cd "$1"
	for floor in $floors; do
		[[ ! -d $floor ]] || find "$floor" -name '*.[ch]'
	done | sort | xargs -r -d '\n' awk -v floors="$floors" "$look"
)

fail() {
	echo "layers: $*" >&2
	exit 1
}

# Writes one file with one include and expects exactly one offence, or none.
# A fourth argument is a line of code.
expect() {
	local count=$1 file=$2 include=$3 tree
	tree=$(mktemp -d -t petalith-layers.XXXXXX)
	mkdir -p "$tree/$(dirname "$file")"
	printf '#include %s\n%s\n' "$include" "${4:-}" >"$tree/$file"
	local found
	found=$(offences "$tree" | wc -l)
	rm -rf "$tree"
	[[ $found -eq $count ]] ||
		fail "the check finds $found of $count in $file: $include"
}

prove_that_it_can_fail() {
	expect 0 rings/mpsc.c '"shm/error.h"'
	expect 0 rings/mpsc.c '"rings/record.h"'
	expect 0 fabric/wire/ofi.c '<rdma/fabric.h>'
	expect 0 fabric/cli/demo/demo.c '"topology/place.h"'
	expect 0 fabric/front/sqs/job.c '"fabric/client/core/private.h"'
	expect 1 fabric/client/core/client.c '"fabric/front/loop.h"'
	expect 1 fabric/config/host.c '"fabric/ring/control.h"'
	expect 1 fabric/daemon/main.c '"fabric/cli/doctor/check.h"'
	expect 1 fabric/config/host.c '"fabric/journal/journal.h"'
	expect 1 fabric/ring.h '"fabric/log/log.h"'
	expect 1 fabric/new/new.c '<stdio.h>'
	expect 1 shm/segment.c '"rings/mpsc.h"'
	expect 1 rings/mpsc_inl.h '"actors/queue.h"'
	expect 1 actors/queue/queue.c '"topology/place.h"'
	expect 1 topology/member.h '  "fabric/wire/wire.h"'
	expect 1 actors/queue/queue.c '<fabric/wire/wire.h>'
	expect 1 fabric/ring/node.c '"tests/check.h"'
	expect 1 topology/place.c '<rdma/fi_errno.h>'
	expect 1 shm/clock.c '<liburing.h>'
	expect 1 rings/mpsc.c '"../shm/error.h"'
	expect 0 fabric/net/address.c '<netdb.h>' 'getaddrinfo(a, b, c, d);'
	expect 0 fabric/router/tcp.c '<netdb.h>' 'int code; /* of getaddrinfo() */'
	expect 1 fabric/router/tcp.c '<netdb.h>' 'getaddrinfo(a, b, c, d);'
	expect 1 fabric/router/tcp.c '<netdb.h>' 'set(fd, TCP_USER_TIMEOUT, 1);'
	expect 2 shm/clock.c '"../rings/mpsc.h"'
}

prove_that_it_can_fail
found=$(offences "${1:-$here/../..}")
[[ -z $found ]] || {
	printf '%s\n' "$found" >&2
	fail "$(wc -l <<<"$found") line(s) break the order $floors, or a rule of fabric/"
}
