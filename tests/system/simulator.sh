#!/bin/bash
# Test programs of petal_sim_main(), as their user runs them: the searches of the two commit
# protocols; a planted bug that is found, shortened, replayed and mended; and bad files and options.
#
#   tests/system/simulator.sh COMMIT BUGS [REPLAYS]

set -euo pipefail

commit=$(realpath "${1:?the example 29-commit}")
bugs=$(realpath "${2:?the program sim_bugs}")
replays=${3:-3}
sandbox=$(mktemp -d)
trap 'rm -rf "$sandbox"' EXIT
cd "$sandbox"
ulimit -c 0

fail() {
	echo "simulator: $*" >&2
	tail -n 30 out >&2
	exit 1
}

# ends STATUS COMMAND...
ends() {
	local status=0
	"${@:2}" >out 2>&1 || status=$?
	[[ $status == "$1" ]] || fail "'${*:2}' has the status $status, not $1"
}

says() {
	grep -qF -- "$1" out || fail "expected '$1'"
}

# has COUNT PATTERN FILE
has() {
	[[ $(grep -c -- "$2" "$3") == "$1" ]] || fail "expected $1 lines with '$2' in $3"
}

bug() {
	BUG=$1 "$bugs" "${@:2}"
}

# ---- the search ----

ends 1 "$commit" 2 --search 2 --save two.run
says ': 3 minimal sets fail.'
says ' 2 --replay two.run'
has 3 '^Set ' out
has 1 '^type 6: drop message 1 from boss@n0 to p1@n1  # COMMIT$' two.run
ends 0 "$commit" 3 --search 1
says '19 runs with up to 1 lost message: 0 minimal sets fail.'
ends 1 "$commit" 3 --search 2
says ': 15 minimal sets fail.'
sed -i '/^The run of set 1/,$d' out
has 15 '# ABORT$' out
has 6 '# PRECOMMIT$' out
has 9 '# READY$' out

# ---- a bug that needs 3 of 500 faults ----

ends 1 bug planted --save three.run --diagram
grep -qE 'shortened from (49|5[0-9])[0-9] faults to 3\.$' out || fail "expected 3 of 500"
has 3 '^type 1: drop message \(1\|5\|10\)01 from a@n1 to b@n2' three.run
has 0 $'\033' out
has 3 'x b@n2  a&b <\(1\|5\|10\)00> (lost)$' out
python3 - three.run.svg <<'END' || fail "the diagram has not kept its texts"
import sys
import xml.etree.ElementTree as tree

texts = [one.text for one in tree.parse(sys.argv[1]).iter()]
assert all(f"a&b <{number}> (lost)" in texts for number in (100, 500, 1000))
assert texts.count("earlier events are left out") == 3
assert "Failed: three numbers are missing </text><script>&?[2J?" in texts
END
for ((i = 0; i < replays; i++)); do
	ends 1 bug planted --replay three.run
	[[ $(<out) == *"Its hash is "*", as in the file."* ]] || fail "replay $i differs"
done

sed '/^end/i type 1: repeat message 7 from a@n1 to b@n2' three.run >longer.run
sed -i '/^end/i type 1: delay 3ms message 8 from a@n1 to b@n2' longer.run
ends 1 bug planted --replay longer.run
says 'so the program or the file has changed'
sed -i -e '1a # ticket 12' -e '/repeat/s/$/ # why?/' longer.run
ends 1 bug planted --shrink longer.run
sed '2a # ticket 12\n# why?' three.run | cmp -s - longer.run || fail "--shrink is wrong"

# Only a regular file is replaced, also behind a link.
mkfifo fifo
ln -s nowhere dangling
for name in fifo dangling; do
	ends 1 bug planted --shrink three.run --save "$name"
	says "cannot write '$name': expected a regular file"
done
ln -s fifo linked.svg
ends 2 bug mended --seed 1 --diagram --save linked
says "cannot write 'linked.svg': expected a regular file"
cat three.run >fifo &
ends 1 bug planted --shrink fifo --save piped.run
cmp -s three.run piped.run || fail "--shrink has not read the FIFO"
ln -s longer.run "it's a link"
ends 1 bug planted --shrink three.run --save "it's a link"
says " --replay 'it'\\''s a link'"
[[ -p fifo && -L dangling && -L "it's a link" ]] || fail "--save has replaced a special file"
cmp -s three.run longer.run || fail "--save has not followed the link"

# ---- the file as a test ----

ends 0 bug mended --replay three.run
has 0 'test by --seeds' out
ends 0 bug later --replay three.run
says 'test by --seeds, too'
ends 0 bug error --seed 1
says 'with the seed 1, a behaviour of b@n2 has returned an error'
ends 1 bug noisy --replay three.run
has 3 '(lost)$' out
ends 3 bug fewer --replay three.run
says "no occasion for 'type 1: drop message 501"
ends 1 bug assert --replay three.run
says 'Assertion'
says 'FAILED: b@n2 has ended the run by the signal 6'
ends 1 bug signal --replay three.run
says 'by the signal 15'
ends 1 bug exit --replay three.run
says 'b@n2 has ended the run with the exit status 0'
if ((replays > 3)); then
	ends 1 bug endless --seed 1 --limit 1 --save endless.run
	says ' --replay endless.run --limit 1'
	has 1 '^# the run has not ended after' endless.run
	ends 1 bug flood --seed 7 --limit 1
	says ' --seed 7 --limit 1'
fi

ends 1 bug outage --save outage.run
says 'the boot function of a@n1 has failed'
has 1 '^crash b@n2 at 50ms$' outage.run
has 0 '^cut\|^type' outage.run
ends 1 bug outage --replay outage.run
says 'as in the file'

# ---- mistakes ----

ends 0 bug mended --seeds 3
has 1 '^3 seeds have passed.$' out
ends 2 bug random
says 'so the program has hidden randomness'
ends 0 bug bytes --seeds 1
says 'send different bytes'
ends 0 bug typo --seeds 1
has 2 'has had no effect' out
says "the rule 'drop to sunk@b@n2' has had no effect"
ends 0 bug group --seed 1 --diagram --save group
grep -qF '>a&#38;b &#60;7&#62;' group.svg || fail "a message of a group has lost its label"
ends 2 bug rule
says "the rule 'drop half'"
tr '\n' '\r' <three.run >returns.run
ends 2 bug mended --replay returns.run
says 'a carriage return alone'
for options in '--seeds 0' '--seeds -1' --seeds --replay '--seeds 2 --search 1' --fast \
	'--replay no'; do
	# shellcheck disable=SC2086 # words
	ends 2 bug mended $options
	has 1 . out
done
for edit in 1d /^seed/d s/^hash./hash/ /^end/d 's/drop/lose/' 's/message 101/5%/' 's/^type 1: //' \
	's/a@n1/*/' '/^end/a end'; do
	sed "$edit" three.run >damaged.run
	ends 2 bug planted --replay damaged.run
	says "'damaged.run'"
	has 1 . out
done
ends 1 bug planted --shrink three.run --save no/such.run
says "cannot write 'no/such.run'"
