#!/bin/bash
# Durable actors in a real cluster: the tests of unit/actors/durable_test.c in shared memory and
# through a front, and then the example with the commands send, ask and actors.
#
#   tests/system/actors.sh PETAL EXAMPLE DURABLE_TEST ANSWERS [near CASES | far CASES | commands]
#
# CASES is a pattern of names. With ! before it, the other cases run.

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
example=${2:?the program of examples/30-bank.c}
durable_test=${3:?the program of unit/actors/durable_test.c}
answers=${4:?the program of system/answers.c}
(($# > 4)) || exec "${BASH_SOURCE[0]%/*}/abreast" "$0" "$@" -- \
	{near,far}' '{,\!}'kind__*' commands
NODES_CLIENTS=yes
NODES_JOURNAL=80M
NODES_BEATS=20
# shellcheck source=tests/system/nodes.sh
source "${BASH_SOURCE[0]%/*}/nodes.sh"

LIMIT_S=240
CASES_S=720 # for all cases of durable_test together, also under a sanitizer
dirs=$sandbox/1,$sandbox/2,$sandbox/3

# says STATUS PATTERN COMMAND [ARGUMENT]...
says() {
	local said status=0
	said=$(inside "$petal" "$3" --timeout "$LIMIT_S" "${@:4}" 2>&1) || status=$?
	# shellcheck disable=SC2053 # It is a pattern.
	[[ $status == "$1" && $(grep -v ': waits' <<<"$said") == $2 ]] ||
		complain "petal ${*:3} has ended with $status: $said"
}

serve() {
	(inside "$example" "bank@$dirs") 2>>"$sandbox/errors.bank" &
	worker=$!
}

start_all
case $5 in
near)
	(inside timeout "$CASES_S" "$durable_test" "near@$dirs" "$6") >"$sandbox/errors" 2>&1 ||
		complain 'a test has failed in shared memory'
	end 1 2 3
	exit
	;;
far)
	# An existing ring gets its queues through a node that is not its primary.
	ring=far
	await_made inside "$petal" ring create far --dir "$sandbox/1" >/dev/null
	await_lead 1
	(inside timeout "$CASES_S" "$durable_test" "far@$sandbox/2" "$6") \
		>"$sandbox/errors" 2>&1 || complain 'a test has failed through a front'
	end 1 2 3
	exit
	;;
esac

ring=bank
says 1 "*there is no ring 'bank'" actors "bank@$dirs"
says 0 "*no worker has ever served the kind 'account'" \
	send --create "bank@$dirs" account/ann deposit 100
serve
says 0 70 ask "bank@$dirs" account/ann pay '30 account/bob'
says 0 '' send "bank@$dirs" account/ann balance
says 1 "*no worker has ever served the kind 'acount'*" \
	send --timeout 2 "bank@$dirs" acount/ann deposit 1
says 1 "*has no actors of the kind 'acount'" actors "bank@$dirs" acount
says 0 "*served the kind 'acount'; *kinds are: account" \
	send --create "bank@$dirs" acount/ann deposit 1
says 0 '' actors --delete --yes "bank@$dirs" acount
says 1 "*has no actors of the kind 'acount'" actors --delete "bank@$dirs" acount
says 1 "*cannot delete the kind 'account': *states*" actors --delete "bank@$dirs" account
says 2 '*names no kind*' actors --delete "bank@$dirs"
says 0 '*' send "bank@$dirs" account/ann blance
says 1 "*'account/ann' waits for a worker that accepts its message 'blance'*" \
	ask --timeout 8 "bank@$dirs" account/ann balance
says 1 "*has no actors of the kind 'acount'" actors --reject blance "bank@$dirs" acount
says 0 '' actors --reject blance "bank@$dirs" account
says 0 70 ask "bank@$dirs" account/ann balance
says 0 35 ask --dir "$sandbox/3" --id first bank account/bob deposit - < <(printf 5)
says 0 '{"ok":true,"answer":"35"}' ask --json --id first "bank@$dirs" account/bob deposit 5
says 2 '*the id is empty*' ask --id '' "bank@$dirs" account/bob deposit 5
says 1 "*has not run 'balance'*" ask --id first "bank@$dirs" account/bob balance
says 1 'petal ask: account/bob has failed: only 35 left' \
	ask "bank@$dirs" account/bob pay '36 account/cy'
says 2 '*expected KIND/NAME' ask "bank@$dirs" ann balance
says 2 '*expected RING KIND/NAME METHOD*' send "bank@$dirs" account/ann
says 2 '*expected seconds*' actors --timeout soon "bank@$dirs"
says 0 0x4600000000000000 actors "bank@$dirs" account/ann
says 1 "*there is no actor 'account/eve'" actors "bank@$dirs" account/eve
says 0 'actor *account/bob * 8  0x23*' actors "bank@$dirs"
says 0 '*{"actor":"account/ann","version":0,"timers":0,"bytes":8,"state_hex":"46*' \
	actors --json "bank@$dirs" account

# The dead letters have the address of the actors.
says 0 '' send "bank@$dirs" account/bob pay '36 account/cy'
says 0 35 ask "bank@$dirs" account/bob balance
[[ $(inside "$petal" take "bank@$dirs" dead 2>&1 | tr -d '\0') == \
	*'only 35 left'*'; for account/bob pay'* ]] ||
	complain 'petal take shows no dead letter'
says 0 36 ask "bank@$dirs" account/bob deposit 1
(inside "$petal" take --back "bank@$dirs" dead) >/dev/null 2>&1 ||
	complain 'petal take --back has failed'
says 0 0 ask "bank@$dirs" account/bob balance
[[ $(inside "$petal" take bank@ dead 2>&1) == *'expected RING@DIR'* ]] ||
	complain 'petal take accepts an address without a directory'

# The dead letters of a deleted kind stay, and do not keep --back from the later ones.
(inside "$example" "gone@$dirs") 2>>"$sandbox/errors.gone" &
other=$!
says 1 '*only 0 left' ask "gone@$dirs" account/eve pay '1 account/cy'
says 0 '*' send "gone@$dirs" account/eve pay '1 account/cy'
says 0 '*' send "gone@$dirs" account/eve pay '2 account/cy'
says 1 '*only 0 left' ask "gone@$dirs" account/eve pay '3 account/cy'
kill -TERM "$other"
wait "$other" || complain "the second worker has ended with $? after SIGTERM"
says 0 '' actors --delete "gone@$dirs" account
[[ $(inside "$petal" take --back "gone@$dirs" dead 2>&1) == *'was deleted'*'was deleted'* ]] ||
	complain 'petal take --back stops at the letter of a deleted kind'
[[ $(inside "$petal" take "gone@$dirs" dead 2>&1 | tr -d '\0') == *'only 0'*'only 0'* ]] ||
	complain 'the letters of a deleted kind are lost'
# They are not for the kind that gets the place, but for their own when it comes back in another.
says 0 '*' send --create "gone@$dirs" heir/x get
said=$(inside "$petal" take --back "gone@$dirs" dead 2>&1) &&
	complain "petal take --back gives the letters of a deleted kind to its successor: $said"
[[ $said == *'from account'*"'account' was deleted"*'from account'*"'account' was deleted"* ]] ||
	complain "petal take --back does not name the deleted kind: $said"
(inside "$example" "gone@$dirs") 2>>"$sandbox/errors.gone" &
other=$!
says 0 10 ask "gone@$dirs" account/eve deposit 10
(inside "$petal" take --back "gone@$dirs" dead) >/dev/null 2>&1 ||
	complain 'petal take --back does not find a kind in its new place'
says 0 7 ask "gone@$dirs" account/eve balance
kill -TERM "$other"
wait "$other" || complain "the third worker has ended with $? after SIGTERM"

# A caller starts before the first petal run of its directory. It gets an empty /var/lib of its own,
# so that it cannot meet a petald of this host.
apart=(unshare --map-current-user --keep-caps --mount
	sh -c 'mount -t tmpfs none /var/lib && exec "$@"' -)
if "${apart[@]}" true 2>/dev/null; then
	(
		cd "$sandbox"
		inside "${apart[@]}" "$petal" ask --timeout "$LIMIT_S" bank account/ann balance
	) >"$sandbox/early" 2>&1 &
	other=$!
	until_true "$LIMIT_S" grep -q 'no petald runs' "$sandbox/early" ||
		complain 'a caller without a cluster does not say why it waits'
	mkdir "$sandbox/later"
	ln -s ../1 "$sandbox/later/a"
	ln -s ../2 "$sandbox/later/b"
	ln -s ../3 "$sandbox/later/c"
	mv "$sandbox/later" "$sandbox/bank.petals"
	wait "$other" ||
		complain "an early caller has not found its cluster: $(cat "$sandbox/early")"
else
	echo 'actors: skips the early caller, which needs a mount namespace'
fi

# A caller of another host needs two rights, and cannot add a kind without a third.
# shellcheck source=/dev/null
source <(inside "$petal" client add --dir "$sandbox/1" --put bank/account --put bank/new \
	--take bank/actor-answers caller)
export PETAL_KEY_ID PETAL_KEY_SECRET
url=petal://127.0.0.1:${ports[7]}/bank
until_true "$LIMIT_S" succeeds inside "$petal" send "$url" account/ann balance ||
	complain 'the front does not accept the key'
says 0 70 ask "$url" account/ann balance
says 1 "*lacks the right 'take'*" actors "$url" account/ann
says 1 "*lacks the right 'manage'*" send --create "$url" new/x hello

# It gets the stored replies of its own kinds. It can neither list nor change them.
says 0 70 ask --id second "$url" account/ann balance
says 0 70 ask --id second "$url" account/ann balance
(inside "$answers" "bank@$dirs" "$url" shown) || complain 'a caller has too much, or too little'
# shellcheck source=/dev/null
source <(inside "$petal" client add --dir "$sandbox/1" --put bank/new --take bank/dead \
	--take bank/actor-answers stranger)
until_true "$LIMIT_S" succeeds inside "$petal" take "$url" dead &>/dev/null ||
	complain 'the front does not accept the second key'
says 1 "*lacks the right 'put'*" ask --id second "$url" account/ann balance
says 1 "*lacks the right 'put'*" send --id second "$url" account/ann balance
(inside "$answers" "bank@$dirs" "$url" hidden) || complain 'a stranger has too much'

# The rights of a worker are enough to end pauses in all shards.
await_made inside "$petal" ring create spread --shards 4 --queue paused:state=yes:slots=4 \
	--dir "$sandbox/1" >/dev/null
# shellcheck source=/dev/null
source <(inside "$petal" client add --dir "$sandbox/1" --put spread --take spread worker)
url=${url%/*}/spread
until_true "$LIMIT_S" succeeds inside "$petal" actors "$url" &>/dev/null ||
	complain 'the front does not accept the third key'
(inside timeout "$LIMIT_S" "$durable_test" "$url" 'store__retries*') >"$sandbox/errors" 2>&1 ||
	complain 'a worker cannot end the pauses of its kind'

kill -TERM "$worker"
wait "$worker" || complain "the worker has ended with $? after SIGTERM"
serve
await_primary whole
killed "$primary"
says 0 71 ask "bank@$dirs" account/ann deposit 1
kill -TERM "$worker"
wait "$worker" || complain "the worker has ended with $? after a failover"
start "$primary"
end 1 2 3
