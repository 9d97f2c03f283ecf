#!/bin/bash
# All commands accept the same addresses, also from a host without a node. The log says who has
# changed what. A terminal gets no secret, and no control characters of a message.
#
#   tests/system/operators.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
# shellcheck source=tests/system/sandbox.sh
source "$(dirname "${BASH_SOURCE[0]}")/sandbox.sh"

cd "$sandbox"
exec </dev/null

says() {
	grep -qF -- "$1" said || fail "expected '$1', but: $(cat said)"
}

logged() {
	until_true "$LIMIT_S" grep -qE -- "audit: $1" petalith/[abc].log ||
		fail "no line has '$1': $(grep -h audit petalith/[abc].log)"
}

on_terminal() {
	(inside python3 -c 'import pty, sys; sys.exit(pty.spawn(sys.argv[1:]) != 0)' \
		"$petal" "$@") >said || fail "petal $* fails: $(cat said)"
}

# as KEY COMMAND...: on a host that has only this key.
as() (
	cd elsewhere
	# shellcheck source=/dev/null
	source "../$1.env"
	"${@:2}"
)

mkdir elsewhere
must init -n 3 --journal 64M
on_terminal up
# shellcheck source=/dev/null
secret=$(source petalith/client.env && echo "$PETAL_KEY_SECRET")
! grep -qF -- "$secret" said || fail 'a terminal gets the secret'
must up
! grep -qF -- "$secret" said "$sandbox/errors" || fail 'a log gets the secret'

# Addresses on the host of the nodes.
must ring create jobs
until_true "$LIMIT_S" petal status || fail "the ring does not become whole: $(cat said)"
must put jobs@petalith jobs <<<$'red\e[31m'
for address in '' jobs petalith petalith/b jobs@petalith --dir=petalith; do
	must status ${address:+"$address"}
	says 'ring jobs:'
done
must top --once jobs
says 'jobs/jobs'
refused --status 1 "no ring 'jbos'" rings jbos
refused --status 1 "no petald runs in 'petalit'" ring delete jobs --yes --dir petalit
refused --status 1 '--yes' ring delete jobs@petalith
on_terminal take jobs@petalith jobs
says 'red\x1b[31m'
mkdir jobs
must put jobs jobs <<<plain
must take jobs jobs
says plain
must put jobs@petalith jobs </dev/null
rmdir jobs
must actors jobs
must key backup.key
must backup saved --key backup.key --timeout-s 20
for address in petalith jobs@petalith/b petalith/a,petalith/b; do
	must backup saved --key backup.key --timeout-s 20 --dir "$address"
	says 'jobs: point'
done
ln -s petalith jobs.petals
touch jobs.py
refused --status 1 'is not running' rings jobs.py
must ring keep jobs.py 1d
must actors jobs.py
must actors --dir petalith jobs
mkdir project
ln -s ../petalith project/jobs.petals
(
	cd project
	must backup ../saved jobs --key ../backup.key --timeout-s 20
	refused --status 1 '--yes saves jobs' restore ../saved jobs --key ../backup.key --replace
)

# A limit that cuts a history needs --yes.
must put jobs@petalith jobs <<<old
sleep 1.1
refused --status 1 'a history of 1 message' ring keep jobs 1s
must ring keep jobs 2h
must ring follow jobs group --from now
must ring purge jobs group --yes
must ring unfollow jobs group --yes

# Other hosts.
for key in 'eyes --watch' 'hands --all jobs'; do
	# shellcheck disable=SC2086
	must client add $key
	cp said "${key%% *}.env"
done
must put jobs@petalith jobs <<<kept
for command in status rings 'ring list' 'top --once'; do
	# shellcheck disable=SC2086
	as eyes must $command
	says jobs
done
as eyes must status --json --cluster jobs
python3 -c 'import json; s = json.load(open("said")); assert len(s["others"]) == 2, s'
as hands refused --status 1 "lacks the right 'watch'" status
as eyes refused 'no right for the ring' take jobs jobs
as eyes refused "lacks the right 'manage'" ring delete jobs --yes
as hands refused --status 1 'needs a node on this host' ring move jobs --primary a
as hands refused --status 1 '--yes' ring delete jobs
as hands must ring delete jobs --yes
as hands refused --status 1 "there is no ring 'jobs'" ask --timeout 2 jobs kind/name method
! grep -q 'no front' said || fail "a missing ring is blamed on the fronts: $(cat said)"
must client revoke hands
as hands refused 'revoked' status

logged "user $EUID.*, process [0-9]+: ring-create name=\"jobs\" .*: done"
logged "user $EUID.*: client-add name=\"hands\" put=\[\"jobs\"\] take=.*: done"
logged "key 'hands' from 127.0.0.1: ring-delete name=\"jobs\" discard=true: done"
logged "key 'eyes' from 127.0.0.1: refused: .*'manage'"
logged "user $EUID.*: client-revoke name=\"hands\": done"
logged 'a client from 127.0.0.1: refused: the client key is unknown'
logged "user $EUID.*: queue-remove name=\"jobs\" queue=\"group\" discard=true: done"
[[ $(cat petalith/[abc].log | grep -c 'audit: .*: done') == 11 ]] ||
	fail "expected eleven changes: $(grep -h audit petalith/[abc].log)"
# The command repeats these requests until they are done.
must ring create parts
must ring split parts
for node in a b; do
	must ring move parts --primary "$node"
done
for change in 'ring-split name="parts" lane=32' 'ring-move name="parts" primary=2'; do
	[[ $(cat petalith/[abc].log | grep -c "audit: .*$change") == 1 ]] ||
		fail "expected '$change' once: $(grep -h audit petalith/[abc].log)"
done
! grep -F -- "$secret" petalith/[abc].log || fail 'the log has a secret'
must down
nothing_left 'the end'
