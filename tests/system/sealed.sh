#!/bin/bash
# Queues with a key: the nodes have only sealed messages, on their disks, too. A worker gets each
# of them once, and none that somebody without the key has put, changed, copied or misplaced:
# those are among the dead, with the reason. Keys change while the pipeline runs. With signers, a
# worker gets only the messages of known originators, and learns their names.
#
#   tests/system/sealed.sh PETAL SIZED.SO

set -euo pipefail

petal=${1:?the petal program}
object=$(realpath "${2:?the module of doubles/sized.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

LIMIT_S=240
dir=$sandbox/work
mkdir "$dir"
plan=$dir/pay.pipeline
stranger=$dir/stranger.pipeline # of the same ring, without a key
key=$dir/pay.key
queues='orders, held, paid, clear, routed, open, last'

# run_petal STATUS COMMAND...: its answer is in $sandbox/out, its errors are in $sandbox/said.
run_petal() {
	local expected=$1 status=0
	shift
	(inside timeout "$LIMIT_S" "$petal" "$@") >"$sandbox/out" 2>"$sandbox/said" ||
		status=$?
	((status == expected)) ||
		fail "petal $*: exit $status, not $expected: $(cat "$sandbox/said")"
}

# says WORDS: in one sentence.
says() {
	grep -qF -- "$1" "$sandbox/said" && (($(wc -l <"$sandbox/said") == 1)) ||
		fail "does not say '$1': $(cat "$sandbox/said")"
}

# The key file.
run_petal 0 key "$key"
[[ $(stat -c '%a %s' "$key") == '600 65' ]] || fail "a key: $(stat "$key")"
run_petal 1 key "$key"
says 'the file exists'
run_petal 1 key --next "$key"
says 'has only one key'
run_petal 2 key --add --drop "$key"
says 'at most one option'

write_plan() {
	cat <<-END
		[pipeline]
		queues = $queues

		[queue orders]
		key = pay.key

		[queue held]
		key = $key

		[queue paid]
		key = pay.key

		[queue routed]
		key = pay.key

		[queue last]
		key = pay.key
	END
}

write_plan >"$plan"
chmod 640 "$key"
for command in "run $plan" "put $plan orders" "take $plan orders"; do
	# shellcheck disable=SC2086 # words
	run_petal 2 $command </dev/null
	says 'chmod 600'
done
[[ ! -e $plan.petals ]] || fail 'a run began without its key'
chmod 600 "$key"
write_plan | sed 's/^key.*/&\nfollows = clear/' >"$dir/bad.pipeline"
run_petal 2 run "$dir/bad.pipeline"
says "expected it only in [queue clear]"

# Without a worker, all messages stay where they are.
begin_run "$sandbox/errors" "$plan"
{
	printf '[pipeline]\nring = pay\nqueues = %s\n' "$queues"
	printf 'nodes = %s\n' "$plan.petals/a, $plan.petals/b, $plan.petals/c"
} >"$stranger"
run_petal 1 put "$stranger" orders <<<'pay joe secretly'
grep -q 'is encrypted' "$sandbox/said" || fail "a put without the key: $(cat "$sandbox/said")"
run_petal 0 put --id ada "$plan" orders <<<'pay ada secretly'
run_petal 0 put "$plan" held <<<'pay eve secretly'
run_petal 0 put "$plan" clear <<<'pay bob openly'
grep -rqaF 'pay bob openly' "$plan.petals" || fail 'the check does not see a text'
! grep -rqaF 'secretly' "$plan.petals" || fail 'a sealed text is on a disk'

run_petal 1 take --whole "$stranger" orders
says 'is encrypted'
printf '[worker w]\ntake = orders\ncommand = cat\n' | cat "$stranger" - >"$dir/bad.pipeline"
run_petal 1 run "$dir/bad.pipeline"
says "queue 'orders' is encrypted"
# Another key makes a dead letter of the message, which has its bytes.
run_petal 0 key "$dir/wrong.key"
printf '[queue orders]\nkey = wrong.key\n' | cat "$stranger" - >"$dir/bad.pipeline"
run_petal 1 take "$dir/bad.pipeline" orders
run_petal 0 take --remove --whole "$stranger" dead
cp "$sandbox/out" "$dir/sealed"
(($(stat -c %s "$dir/sealed") == 16 + 48)) || fail 'other bytes than a sealed message'
! grep -qaF secretly "$dir/sealed" || fail 'others can read it'

# Once as it was, and then as it must not come.
python3 - "$dir/sealed" "$dir/changed" <<'END'
import sys
data = bytearray(open(sys.argv[1], "rb").read())
data[40] ^= 1
open(sys.argv[2], "wb").write(data)
END
run_petal 0 put --whole "$stranger" orders <"$dir/sealed"
run_petal 0 put --whole "$stranger" orders <"$dir/changed"
run_petal 0 put --whole "$stranger" orders <"$dir/sealed"
run_petal 0 ring encryption "$stranger" orders off
run_petal 0 put "$stranger" orders <<<'pay mallory'
run_petal 0 ring encryption "$stranger" orders on
run_petal 0 put --whole "$stranger" held <"$dir/sealed"

# A person who takes by hand gets no more than a worker does.
run_petal 1 take "$plan" held
[[ $(<"$sandbox/out") == 'pay eve secretly' ]] || fail "held: $(<"$sandbox/out")"
says 'sealed for another queue'

# A worker comes, while the pipeline runs.
cat >"$dir/pay" <<'END'
#!/bin/sh
read -r text
echo "$text" >>worked
[ "$text" != late ] || [ -e mended ] || exit 3
echo "$text: done"
END
chmod +x "$dir/pay"
{
	write_plan
	cat <<-END

		[worker pay]
		take = orders
		put = paid
		command = ./pay
		lines = yes
		tries = 2
		retry_ms = 10
		count = 2

		[worker route]
		take = routed
		put = open 1

		[worker mark]
		take = open
		put = last
		command = while read -r n; do echo "\$n b"; done
		kept = yes

		[worker size]
		take = held
		put = clear
		object = $object
	END
} >"$dir/next"
mv "$dir/next" "$plan"

: >"$sandbox/paid"
# is_paid TEXT
is_paid() {
	(inside timeout "$LIMIT_S" "$petal" take "$plan" paid) >>"$sandbox/paid"
	grep -qxF "$1: done" "$sandbox/paid"
}
is_told() {
	grep -q "worker 'pay': message .* is given up .*$1" "$sandbox/errors"
}
until_true "$LIMIT_S" is_paid 'pay ada secretly' || fail "not paid: $(cat "$sandbox/errors")"
for reason in 'was changed' 'is a copy' 'is not sealed'; do
	until_true "$LIMIT_S" is_told "$reason" ||
		fail "nobody says '$reason': $(cat "$sandbox/errors")"
done
[[ $(<"$dir/worked") == 'pay ada secretly' ]] || fail "the worker got: $(<"$dir/worked")"

# The dead are sealed as before, and those who have the key can read them.
run_petal 0 put "$plan" orders <<<late
until_true "$LIMIT_S" is_told 'exit status' || fail "not given up: $(cat "$sandbox/errors")"
# It is said before it is done.
five_are_dead() {
	run_petal 0 take "$plan" dead
	(($(grep -c ', from ' "$sandbox/said") == 5))
}
until_true "$LIMIT_S" five_are_dead || fail "not five dead: $(cat "$sandbox/said")"
grep -aq 'late$' "$sandbox/out" || fail "the dead: $(cat "$sandbox/out")"
run_petal 0 take "$stranger" dead
! grep -aq late "$sandbox/out" || fail 'others can read the dead'

# They go back without a key. The one that had failed is worked on, and no other.
touch "$dir/mended"
chmod 000 "$key"
run_petal 1 take --back "$plan" dead
grep -q 'it is plaintext' "$sandbox/said" || fail "plaintext goes back: $(cat "$sandbox/said")"
chmod 600 "$key"
until_true "$LIMIT_S" is_paid late || fail "not back: $(cat "$sandbox/errors")"
refused_again() {
	(($(grep -c 'is a copy' "$sandbox/errors") == 2))
}
until_true "$LIMIT_S" refused_again || fail "a copy came back: $(cat "$sandbox/errors")"
[[ $(sort -u "$dir/worked" | xargs) == 'late pay ada secretly' ]] ||
	fail "the worker got: $(<"$dir/worked")"

# Many messages at once, from a sealed queue into another one and into a sealed one again.
seq 200 >"$sandbox/input"
run_petal 0 put "$plan" routed <"$sandbox/input"
: >"$sandbox/last"
all_came() {
	(inside timeout "$LIMIT_S" "$petal" take "$plan" last) >>"$sandbox/last"
	(($(wc -l <"$sandbox/last") == 200))
}
until_true "$LIMIT_S" all_came || fail "not all came: $(cat "$sandbox/errors")"
sed 's/$/ b/' "$sandbox/input" | diff - <(sort -n "$sandbox/last") >"$sandbox/diff" ||
	fail "what came out is not what went in: $(head "$sandbox/diff")"

# The keys of other queues give an object no more room. Results that no record holds are given up.
# The object gets no more results than it has declared.
run_petal 1 put --whole "$plan" held < <(head -c 20M /dev/zero)
longest=$(sed -n 's/.* is longer than \([0-9]*\) bytes.*/\1/p' "$sandbox/said")
printf '%s\n' "copy 1 $((longest * 3 / 2))" "copy 1 $((longest + 6000))" \
	"pass 3 $((longest / 2))" 'pass 4 1' | run_petal 0 put "$plan" held
: >"$sandbox/sized"
sizes_are_done() {
	(inside timeout "$LIMIT_S" "$petal" take "$plan" clear) >>"$sandbox/sized"
	(($(grep -cax refused "$sandbox/sized") == 2)) &&
		(($(grep -c 'given up .* longer than a record' "$sandbox/errors") == 2))
}
until_true "$LIMIT_S" sizes_are_done || fail "long results: $(cat "$sandbox/errors")"

# Another key seals, and later the first one is gone.
run_petal 0 key --add "$key"
run_petal 0 key --next "$key"
run_petal 0 put "$plan" orders <<<'by the new key'
until_true "$LIMIT_S" is_paid 'by the new key' || fail "a new key: $(cat "$sandbox/errors")"
# Until a second has passed, workers may still seal by the first one; later on a busy machine.
sleep 5
run_petal 0 key --drop "$key"
[[ $(stat -c '%a %s' "$key") == '600 65' ]] || fail "a changed key: $(stat "$key")"
run_petal 0 put "$plan" orders <<<'by the only key'
until_true "$LIMIT_S" is_paid 'by the only key' || fail "one key less: $(cat "$sandbox/errors")"

# A file that nobody may use does not stop who works.
chmod 640 "$key"
until_true "$LIMIT_S" grep -q 'go on with the keys that they have' "$sandbox/errors" ||
	fail "a bad key file: $(cat "$sandbox/errors")"
chmod 600 "$key"

kill -TERM "$run_pid"
wait "$run_pid" || fail "it ends with $?: $(cat "$sandbox/errors")"
grep -q 'sealed messages were refused' "$sandbox/errors" ||
	fail "no sum: $(cat "$sandbox/errors")"
! grep -q 'secretly\|mallory' "$sandbox/errors" || fail 'a text is in the log'

# Signatures: the shop signs orders, and a worker signs their bills.
plan=$dir/signed.pipeline
cat >"$plan" <<'END'
[pipeline]
queues = orders, bills

[queue orders]
key = pay.key
signers = signers

[queue bills]
key = pay.key
signers = signers

[worker bill]
take = orders
put = bills
command = echo "$(cat) from $PETAL_ORIGINATOR"
sign = bill.key
tries = 2
retry_ms = 10
END
run_petal 2 run "$plan"
says 'signers is'
for name in shop bill; do
	run_petal 0 key --signer "$name" "$dir/$name.key"
	cat "$sandbox/out" >>"$dir/signers"
done
run_petal 0 key --signer shop "$dir/eve.key"
cp "$sandbox/out" "$dir/others"
chmod 644 "$dir/signers" "$dir/others"
for mistake in "/^sign =/d:lacks 'sign'" "/^key =/d:only together with 'key'" \
	's/bill.key/eve.key/:lacks the public key'; do
	sed "${mistake%%:*}" "$plan" >"$dir/bad.pipeline"
	run_petal 2 run "$dir/bad.pipeline"
	says "${mistake#*:}"
done
run_petal 2 put "$plan" orders </dev/null
says 'expected --sign'
run_petal 2 put --sign "$dir/eve.key" "$plan" orders </dev/null
says 'lacks the public key'

begin_run "$sandbox/errors" "$plan"
# Eve has the queue's key, and writes a pipeline file of her own.
sed "/^signers/d; /^\[worker/,\$d; 1a ring = signed\nnodes = $plan.petals/a" "$plan" >"$stranger"
run_petal 0 put "$stranger" orders <<<unsigned
sed -i '/^key/a signers = others' "$stranger"
run_petal 0 put --sign "$dir/eve.key" "$stranger" orders <<<unknown
run_petal 0 put --sign "$dir/shop.key" "$plan" orders <<<tea
: >"$sandbox/bills"
is_billed() {
	(inside timeout "$LIMIT_S" "$petal" take --names "$plan" bills) >>"$sandbox/bills"
	[[ $(<"$sandbox/bills") == [0-9]*$' by bill\ttea from shop' ]] &&
		grep -q 'given up .* is not signed' "$sandbox/errors" &&
		grep -q 'given up .* that the signers lack' "$sandbox/errors"
}
until_true "$LIMIT_S" is_billed || fail "signed: $(cat "$sandbox/bills" "$sandbox/errors")"
kill -TERM "$run_pid"
wait "$run_pid" || fail "it ends with $?: $(cat "$sandbox/errors")"
grep -q 'sealed messages were refused' "$sandbox/errors" ||
	fail "no sum: $(cat "$sandbox/errors")"
nothing_left 'petal run'
echo 'sealed: the nodes have no text, and the worker has only what the key opens'
