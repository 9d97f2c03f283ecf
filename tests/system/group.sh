#!/bin/bash
# `group` in petald.conf lets applications of other users in: each member of that group puts and
# takes messages, and everybody else is told why not. No file of the node is open to the group but
# the socket. Without the key nobody but the user of petald and root gets in.
#
#   tests/system/group.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
# shellcheck source=tests/system/nodes.sh
source "$(dirname "${BASH_SOURCE[0]}")/nodes.sh"

LIMIT_S=120      # ends a hang only
GROUP=users     # of Debian
GROUP_ID=100
OWNER=4321      # the user of node 3, who is no member

if ! setpriv --reuid="$OWNER" --clear-groups true 2>/dev/null ||
	[[ $(getent group "$GROUP") != "$GROUP:"*":$GROUP_ID:"* ]]; then
	echo "group: needs root, and the group $GROUP with the id $GROUP_ID"
	exit 77
fi

# as GROUPS COMMAND...: a user with these groups, none of which is its first.
as() {
	inside setpriv --reuid=1234 --regid=1234 "$1" timeout "$LIMIT_S" "${@:2}"
}

# Whether the same user gets an answer.
is_served() {
	(as "$1" "$petal" rings --dir "$sandbox/1") >"$sandbox/said" 2>&1
}

chmod 711 "$sandbox"
chmod 1777 "$sandbox_tmp"
NODES_MORE="group = $GROUP" configure_all

# A user may give its socket only to a group of its own.
cp "$sandbox/3.conf" "$sandbox/foreign.conf"
install -m 600 -o "$OWNER" "$sandbox/key" "$sandbox/own-key"
install -d -m 700 -o "$OWNER" "$sandbox/foreign"
sed -i "s|^key = .*|key = $sandbox/own-key|; s|^dir = .*|dir = $sandbox/foreign|" \
	"$sandbox/foreign.conf"
! (inside setpriv --reuid="$OWNER" --clear-groups timeout "$LIMIT_S" "$petald" \
	--config "$sandbox/foreign.conf" --allow-same-host) 2>"$sandbox/said" ||
	fail 'petald starts without its group'
grep -q "error petald: .*group '$GROUP'.*expected a group of user $OWNER" "$sandbox/said" ||
	fail "it does not say why: $(cat "$sandbox/said")"

# Kubernetes gives a key to root and a group. That must not be the group of the programs.
install -m 440 -g "$GROUP_ID" "$sandbox/key" "$sandbox/own-key"
! (inside setpriv --reuid="$OWNER" --groups="$GROUP_ID" timeout "$LIMIT_S" "$petald" \
	--config "$sandbox/foreign.conf" --allow-same-host) 2>"$sandbox/said" ||
	fail 'petald starts with a key that its programs may read'
grep -q "programs of group '$GROUP' may read it" "$sandbox/said" ||
	fail "it does not say why: $(cat "$sandbox/said")"
chgrp 4322 "$sandbox/own-key"
within() {
	inside setpriv --reuid="$OWNER" --groups="$GROUP_ID,4322" "${@:2}"
}
start foreign
kill -TERM "${pid_of[foreign]}"
wait "${pid_of[foreign]}"
within() {
	inside "${@:2}"
}

# A group that does not exist.
sed "s/^group = .*/group = nobody-has-it/" "$sandbox/1.conf" >"$sandbox/none.conf"
! (inside timeout "$LIMIT_S" "$petald" --config "$sandbox/none.conf" --allow-same-host) \
	2>"$sandbox/said" || fail 'petald starts without such a group'
grep -q "there is no group 'nobody-has-it'" "$sandbox/said" ||
	fail "it does not say that there is none: $(cat "$sandbox/said")"

for node in 1 2 3; do
	start "$node"
done
until_true "$READY_S" is_served "--groups=$GROUP_ID" ||
	complain "a member of the group is not served: $(cat "$sandbox/said")"
! is_served --clear-groups || complain 'anybody is served'
grep -q "a member of group $GROUP" "$sandbox/said" ||
	complain "it is not told of the group: $(cat "$sandbox/said")"

# Nothing but the socket is open to the group.
open=$(find "$sandbox/1" -mindepth 1 -perm /020 ! -name petald.sock -o \
	-mindepth 1 -perm /040 ! -name petald.sock ! -name probe)
[[ -z $open ]] || fail "open to the group: $open"
! (as "--groups=$GROUP_ID" ls "$sandbox/1") >/dev/null 2>&1 ||
	fail 'the group may list the directory'

# It uses queues as the owner does.
printf '[pipeline]\nqueues = q\nmemory = 1M\nnodes = %s\n' "$sandbox/1" >"$sandbox/shared.pipeline"
(as "--groups=$GROUP_ID" "$petal" run "$sandbox/shared.pipeline") 2>"$sandbox/run" &
run_pid=$!
until_true "$LIMIT_S" grep -q ' runs$' "$sandbox/run" ||
	complain "no run: $(cat "$sandbox/run")"
(as "--groups=$GROUP_ID" "$petal" put "$sandbox/shared.pipeline" q) \
	< <(seq 100) 2>"$sandbox/said" ||
	complain "a member cannot put: $(cat "$sandbox/said")"
(inside timeout "$LIMIT_S" "$petal" take --follow --count 100 "$sandbox/shared.pipeline" q) \
	>"$sandbox/taken" ||
	complain 'the owner cannot take'
cmp "$sandbox/taken" <(seq 100) || complain 'other messages came'
kill -INT "$run_pid"
wait "$run_pid" || complain "the run ended with $?"

# Without the key the next start closes the socket again.
kill -TERM "${pid_of[1]}"
wait "${pid_of[1]}"
sed -i '/^group = /d' "$sandbox/1.conf"
start 1
! is_served "--groups=$GROUP_ID" || complain 'the group is served after the end of the key'
end 1 2 3
echo 'group: its members are served, and nobody else'
