#!/bin/bash
# Starts every program as the world does: with few descriptors, with calls refused, on a full
# disk. Each program works, or ends at once with one true sentence; nothing is lost, and nothing
# stays behind.
#
#   tests/system/surroundings.sh PETAL [SURROUNDING...]    prints the table of what each did
#
# A surrounding is a file of tests/surroundings; programs.bash there has what is tried in each.

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
parts=$here/../surroundings
ABREAST=5

# survey SURROUNDING PETAL: one surrounding, in a process and a sandbox of its own.
survey() {
	petal=$(realpath "$2")
	# shellcheck source=tests/surroundings/programs.bash
	source "$parts/programs.bash"
	# shellcheck source=/dev/null
	source "$parts/$1.sh"
	local missing
	missing=$(lacks)
	[[ -z $missing ]] || {
		printf '%-12s %-9s not tried: %s\n' "$1" - "$missing"
		exit 77
	}
	prepare
	try_all
	restore
	nothing_left "$1"
	((failures == 0))
}

# A surrounding that mounts something does so in a namespace that ends with it.
apart=(unshare --mount --propagation private)
((EUID == 0)) || apart=(unshare --map-root-user --mount --propagation private)

if [[ ${1:-} == --one ]]; then
	surrounding=$2
	survey "$2" "$3"
	exit
fi

petal=${1:?the petal program}
shift
(($#)) || {
	cd "$parts"
	set -- *.sh
	cd "$OLDPWD"
}
# Root gives each a network of its own, so that none takes another's ports.
alone=()
# shellcheck disable=SC2016 # expanded by the inner shell
net=(unshare --net bash -c 'ip link set lo up && exec "$@"' bash)
((EUID)) || ! "${net[@]}" true 2>/dev/null || alone=("${net[@]}")

# one NAME: its rows go to $rows/NAME, and its status to $rows/NAME.status.
one() {
	local command=("$0" --one "$1" "$petal") status=0
	if grep -q '^# Mounts something' "$parts/$1.sh"; then
		command=("${apart[@]}" "${command[@]}")
		"${apart[@]}" true 2>"$rows/$1" || {
			echo "$1: not tried: no mounts of our own" >"$rows/$1"
			echo 77 >"$rows/$1.status"
			return
		}
	fi
	"${alone[@]}" "${command[@]}" >"$rows/$1" 2>&1 || status=$?
	echo "$status" >"$rows/$1.status"
}

# Most of the time a program waits, so that a few surroundings go beside each other.
rows=$(mktemp -d)
trap 'rm -rf "$rows"' EXIT
names=("${@%.sh}")
for name in "${names[@]}"; do
	(($(jobs -rp | wc -l) < ABREAST)) || wait -n
	one "$name" &
done
wait

tried=0 wrong=()
printf '%-12s %-9s %s\n' SURROUNDING PROGRAM 'DID, AND SAID'
for name in "${names[@]}"; do
	cat "$rows/$name"
	case $(cat "$rows/$name.status") in
	0) tried=$((tried + 1)) ;;
	77) ;;
	*) wrong+=("$name") ;;
	esac
done
((${#wrong[@]} == 0)) || {
	# A log may be cut to its end, so their rows come again.
	for name in "${wrong[@]}"; do
		cat "$rows/$name"
	done >&2
	echo "surroundings: not as it should be: ${wrong[*]}" >&2
	exit 1
}
((tried)) || exit 77
