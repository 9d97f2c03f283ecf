#!/bin/bash
# A message that always fails keeps its name, its count of tries and its expiry time through a
# resize, a move, a new queue, a failover and a power cut, on the primary's host and on another one.
# A waiting message keeps its age. After a backup was restored, a new message gets a new name.
#
#   tests/system/timers.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_COUNT=4
NODES_CLIENTS=yes
NODES_BEATS=20
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

ring=shop
cd "$sandbox"

# write NODE QUEUES
write() {
	cat >plan <<-END
		[pipeline]
		queues = $2
		ring = $ring
		level = disk2
		memory = 2M
		nodes = $sandbox/$1

		[worker fails]
		take = bad
		tries = 1000
		retry_ms = 200
		command = echo "\$PETAL_MESSAGE \$PETAL_TRY \$PETAL_LEFT_MS" >>$sandbox/tries; false
	END
}

has_tries() {
	(($(wc -l <tries) >= $1))
}

# try COUNT OPTION...: lets the worker fail so often, in a new file "tries".
try() {
	local pid
	: >tries
	(inside "$petal" run "${@:2}" plan) >/dev/null 2>>errors.run &
	pid=$!
	until_true "$LIMIT_S" has_tries "$1" || complain 'the message is not tried'
	kill -INT "$pid"
	wait "$pid" || complain "petal run ends with $?"
}

# Sets $primary, $members and $oldest_ns.
look() {
	await_primary
	read -r oldest_ns members < <(status_of "$primary" '" ".join(
		str(n) for r in s["rings"] for n in
		[q["oldest_ns"] for q in r["queues"] if q["name"] == "idle"] +
		[m["node"] for m in r["members"] if m["node"] != r["primary"]])')
}

# goes_on WHAT OPTION...: what began again would be behind the fourth try.
goes_on() {
	local name_now try_now left_now
	await_primary
	try 1 "${@:2}"
	read -r name_now try_now left_now <tries
	[[ $name_now == "$name" ]] || complain "after $1, $name has the name $name_now"
	((try_now >= fourth)) || complain "after $1, the try has the number $try_now"
	((left_now < left_ms)) || complain "after $1, $left_now ms are left, and $left_ms before"
	look
	((oldest_ns > aged_ns)) || complain "after $1, the age fell from $aged_ns to $oldest_ns"
}

# Puts a message behind the one that waits, and prints its name.
put_and_name() {
	must put plan idle <<<new
	must take --names --follow --count 2 plan idle
	cut -f1 said | xargs
}

start_all
insist petal ring create "$ring" --size 1M --queue bad --queue idle --dir "$sandbox/1"
await 1 'r["role"] == "primary" and whole'
write 1 'bad, idle'
must put plan idle <<<waits
must put --expire 3600000 plan bad <<<fails
try 4
read -r name fourth left_ms < <(sed -n 4p tries)
[[ $name =~ ^[0-9]+\.[0-9]{4,}$ ]] || complain "the name $name has no random part"
look
aged_ns=$oldest_ns

insist petal ring resize "$ring" --size 2M --dir "$sandbox/1"
goes_on 'a resize'

read -r second third <<<"$members"
spare=$((1 + 2 + 3 + 4 - primary - second - third))
insist petal ring move "$ring" --from "$third" --to "$spare" --dir "$sandbox/1"
write 1 'bad, idle, more'
goes_on 'a move and a new queue' --add-queues

# From here on, the worker's node is no member.
await_primary whole
write "$third" 'bad, idle, more'
lost=$primary
killed "$lost"
goes_on 'a failover'

start "$lost"
await_primary whole
must put plan more <<<'on the disks'
killed 1 2 3 4
mkdir backup
for node in 1 2 3 4; do
	tar -cSf "backup/$node" --exclude='*.sock' "$node"
	start "$node"
done
goes_on 'a power cut'
read -r waits new <<<"$(put_and_name)"

killed 1 2 3 4
for node in 1 2 3 4; do
	rm -r "$node"
	tar -xf "backup/$node"
	start "$node"
done
goes_on 'a restored backup'
read -r waits_again new_again <<<"$(put_and_name)"
[[ $waits_again == "$waits" ]] || complain "the backup has $waits as $waits_again"
[[ ${new_again#*.} != "${new#*.}" ]] || complain "$new and $new_again have one random part"
end 1 2 3 4
