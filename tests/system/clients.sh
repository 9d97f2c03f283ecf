#!/bin/bash
# An operator runs the fronts: client keys hold on all nodes as soon as the command returns, a
# certificate is replaced while the node runs, and a new front knows all that the killed one knew.
#
#   tests/system/clients.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
# shellcheck source=tests/system/sandbox.sh
source "$(dirname "${BASH_SOURCE[0]}")/sandbox.sh"

mkdir "$sandbox/home"
cd "$sandbox/home"

says() {
	grep -q -- "$1" "$sandbox/said" || fail "expected '$1', but: $(cat "$sandbox/said")"
}

# front NODE KEY: a number of the node's front.
front() {
	petal status --json --dir "petalith/$1" || :
	tr -d ' \n' <"$sandbox/said" | sed -n "s/.*\"front\":{\([^}]*,\)\?\"$2\":\([0-9]*\).*/\2/p"
}

front_has() {
	[[ $(front "$1" "$2") == "$3" ]]
}

# all_know COUNT: without a wait, unless the last command has said that a node is behind.
all_know() {
	local node limit_s=0
	! grep -q 'has not confirmed' "$sandbox/errors" || limit_s=$LIMIT_S
	for node in a b c; do
		until_true "$limit_s" front_has "$node" keys "$1" ||
			fail "node $node knows $(front "$node" keys) keys, expected $1"
	done
}

doctor_says() {
	petal doctor --verbose --config petalith/a.conf || :
	grep -q -- "$1" "$sandbox/said"
}

must init --journal 8M
must certificate petalith/a.tls.pem 127.0.0.1
[[ $(stat -c %a petalith/{a.tls.pem,ca.key,ca.pem} | xargs) == '600 600 644' ]] ||
	fail 'the files of TLS have wrong modes'
sed -i 's/^dir = .*/&\ntls_certificate = a.tls.pem/' petalith/a.conf

# The key of petal up.
must up
all_know 1
[[ $(stat -c %a petalith/client.env) == 600 ]] || fail 'others may read the key'
# shellcheck disable=SC1091 # petal up has written it
source petalith/client.env
[[ $PETAL_URL =~ ^petal://(127.0.0.1:[0-9]+,?){3}$ && $AWS_ENDPOINT_URL_SQS == https://127.* &&
	$AWS_ACCESS_KEY_ID =~ ^[A-Z2-7]{20}$ && $AWS_SECRET_ACCESS_KEY =~ ^[A-Za-z0-9]{40}$ ]] ||
	fail "wrong variables: $(cat petalith/client.env)"
must up
grep -qx "export AWS_SECRET_ACCESS_KEY=$AWS_SECRET_ACCESS_KEY" petalith/client.env ||
	fail 'a second petal up changes the key'

# The variables complete a ring's name for commands, as they do for clients.
must ring create shop --queue jobs --size 1M --dir petalith/a
must put shop jobs <<<hello
PETAL_URL='' PETAL_DIRS=petalith/a,petalith/b must take shop jobs
says '^hello$'

# All commands find the same cluster, also where a ring has a folder of its own.
mkdir -p shop.petals/a
touch shop.petals/a.conf
refused --status 1 'needs a node on this host' doctor
refused --status 1 'needs a node on this host' ready
PETAL_DIRS=petalith must put shop jobs <<<again
PETAL_DIRS=petalith must take shop jobs
says '^again$'
rm -r shop.petals
# A list in --dir does not leave the choice to the environment.
PETAL_DIRS=petalith refused 'without a comma' put --dir other/a,other/b shop jobs <<<astray
PETAL_DIRS=petalith refused 'without a comma' ring purge --yes --dir other/a,other/b shop jobs
for address in petalith/b shop@petalith/b; do
	petal doctor --json "$address" || :
	says '"config": ".*/petalith/b.conf"'
done

# Further keys.
chmod 644 "$sandbox/said"
must client add web --put 'orders/*' --take sqs:mail --json --dir petalith/b
[[ $(stat -c %a "$sandbox/said") == 600 ]] || fail 'others may read the new key'
says '"put":\["orders/\*"\],"take":\["sqs:mail"\],"manage":\[\]'
all_know 2
refused "there is a key 'web' already" client add web --all '*' --dir petalith/c
refused 'has no right' client add other --dir petalith/c
refused "a pattern is 'a/b/c'" client add other --put a/b/c --dir petalith/c
refused "the name is 'a b'" client add 'a b' --put a --dir petalith/c
refused "no key has the name or the id 'other'" client revoke other --dir petalith/c
must client list --dir petalith/c
says '^web  .*  put orders/\*  take sqs:mail$'
must client list --json --dir petalith/c
! grep -q "secret\|$PETAL_KEY_SECRET" "$sandbox/said" || fail 'petald tells a secret'
must client revoke "$PETAL_KEY_ID" --dir petalith/c
all_know 1
must up
grep -q 'was revoked' "$sandbox/errors" || fail 'petal up does not miss its key'
all_know 1

# More than one answer of petald can hold, for a front that begins with nothing.
(inside timeout "$LIMIT_S" "$python" -S - petalith/a/petald.sock) <<'END' || fail 'no long keys'
import json
import socket
import sys

with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as node:
    node.connect(sys.argv[1])
    for first in range(0, 32, 8):
        for i in range(first, first + 8):
            value = {"id": f"{i:020}", "secret": "s" * 40, "put": ["q" * 100] * 36}
            node.send(json.dumps({"op": "store-swap", "key": f"key/{i}", "value": value}).encode())
        answers = [json.loads(node.recv(4096)) for _ in range(8)]
        assert all(answer["ok"] for answer in answers), answers
END
kill -KILL "$(front b process)"
until_true "$LIMIT_S" front_has b starts 2 || fail 'no new front is started'
must client revoke 17 --dir petalith/a
all_know 32
must client list --dir petalith/b
[[ $(wc -l <"$sandbox/said") == 33 ]] || fail "keys are missing: $(cat "$sandbox/said")"

# The certificate.
doctor_says 'the certificate expires in 36.. days' || fail "$(cat "$sandbox/said")"
echo damaged >damaged
mv damaged petalith/a.tls.pem
until_true "$LIMIT_S" grep -q "cannot use 'a.tls.pem'.*keeps the certificate" petalith/a.log ||
	fail "a damaged certificate is not reported: $(cat petalith/a.log)"
must certificate petalith/a.tls.pem other.example.org
until_true "$LIMIT_S" doctor_says 'is for other hosts' || fail "$(cat "$sandbox/said")"
loads=$(front a certificate_loads)
kill -HUP "$(pgrep -of "[-]-config a.conf --directory $PWD/petalith")"
is_reloaded() {
	(($(front a certificate_loads) > loads))
}
until_true "$LIMIT_S" is_reloaded || fail 'SIGHUP loads no certificate'
refused 'without a port' certificate new.pem host:7301

# A name of all nodes. Another name in a certificate does not count as one.
must client add one --put a --dir petalith/a
says '^export AWS_ENDPOINT_URL_SQS=https://127.0.0.1:[0-9]*$'
says '^# export .*AWS_CA_BUNDLE='
says '^# .*--shared-name'
must init --nodes a=127.0.0.1,b=127.0.0.2,c=127.0.0.3 --shared-name sqs.example.org hosts
mv hosts/a.tls.pem petalith/
until_true "$LIMIT_S" doctor_says 'the certificate expires in' || fail "$(cat "$sandbox/said")"
must client add all --put a --dir petalith/a
says "^export AWS_ENDPOINT_URL_SQS=https://sqs.example.org:${AWS_ENDPOINT_URL_SQS##*:}$"
refused 'expected --nodes' init --shared-name sqs.example.org other
for name in 10.0.0.9 sqs.example.org:7301 ''; do
	refused 'without a port' init --nodes a=a,b=b,c=c --shared-name "$name" other
	refused 'without a port' certificate --shared-name "$name" new.pem a
done

must down
nothing_left 'the end'
echo 'clients: keys and certificates change while the cluster runs'
