#!/bin/bash
# Programs that follow the user docs of release 5, and old configurations, keep working with an
# installed copy of this build: README.md says which promises are held, and how.
#
#   tests/compat/compat.sh BUILD [RECORD]
#
# With RECORD, a new file, the names, headers, examples and pages of BUILD and its sources are
# stored there instead of being compared.

set -euo pipefail

build=${1:?the build directory}
record=${2:+$(realpath "$2")}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
for tool in meson pkg-config python3 readelf c++; do
	command -v "$tool" >/dev/null || {
		echo "compat: there is no $tool here"
		exit 77
	}
done

export LC_ALL=C # One order of names, wherever they were sorted.
LIMIT_S=240 # ends a hang only
install=$(mktemp -d "${TMPDIR:-/tmp}/petal-install.XXXXXX")
trap 'rm -rf "$install"' EXIT
meson install -C "$build" --no-rebuild --quiet --destdir "$install" \
	>"$install/log" 2>&1 || {
	echo "compat: cannot install: $(tail -n 5 "$install/log")" >&2
	exit 1
}

# folder_of FILE: where the installed copy has it.
folder_of() {
	dirname "$(find "$install" -name "$1" ! -path '*/completions/*' -print -quit)"
}

packages=$(folder_of petalith.pc)
libraries=$(folder_of libpetalith.so)
programs=$(folder_of petald)
helpers=$(folder_of petal-probe)
include=$(dirname "$(folder_of spsc.h)")
export PATH=$programs:$helpers:$PATH
export LD_LIBRARY_PATH=$libraries:$helpers
export PKG_CONFIG_PATH=$packages PKG_CONFIG_SYSROOT_DIR=$install
# An install below /usr would else be taken for the system's own.
export PKG_CONFIG_ALLOW_SYSTEM_LIBS=1
export petalith_DIR=$libraries/cmake/petalith
PYTHONPATH=$(dirname "$(folder_of '_actors*.so')")
export PYTHONPATH

petal=$programs/petal
# shellcheck source=tests/system/nodes.sh
source "$here/../system/nodes.sh"
trap 'sandbox_end; rm -rf "$install"' EXIT
release=$sandbox/release
mkdir "$release"
if [[ -n $record ]]; then
	sources=$(meson introspect --buildsystem-files "$build" | cut -d '"' -f 2)
	sources=${sources%/*}
	cp -r "$sources/tests/examples" "$release"
	mkdir "$release/pages"
	(cd "$sources" && grep -rlE '^```(c|cpp|rust|python|js)$' README.md docs |
		xargs cp --parents -t "$release/pages")
else
	tar -C "$release" -xJf "$here/release-5.tar.xz"
fi

# --- names ------------------------------------------------------------------

# Prints what programs, scripts and files may refer to, a line each.
installed_names() {
	local file
	for file in "$packages"/petalith*.pc; do
		echo "package $(basename "$file" .pc)"
	done
	for file in "$libraries"/libpetalith*.so.?; do
		nm -D --defined-only --with-symbol-versions "$file" |
			sed "s/.* /symbol $(basename "$file") /; s/@@/@/"
	done
}

# Whether each node says that all members have their rings.
all_are_in() {
	local node
	for node in 1 2 3; do
		(inside "$petal" rings --dir "$sandbox/$node") >/dev/null 2>&1 || return 1
	done
}

# answered_names: the keys of each answer, of nodes whose pipeline is at work. The
# ring's primary says more than the others do.
answered_names() {
	local node
	until_true "$READY_S" all_are_in || complain 'not all members are in'
	# By the next look one may be out again, which the status tells.
	for node in 1 2 3; do
		{ (inside "$petal" status --json --dir "$sandbox/$node") || :; } |
			"$here/keys.py" status
		{ (inside "$petal" rings --json --dir "$sandbox/$node") || :; } |
			"$here/keys.py" rings
		{ (inside "$petal" rings --metrics --dir "$sandbox/$node") || :; } |
			sed -n 's/^\(petal_[a-z_]*\).*/metric \1/p'
	done
	# Processes that sleep have a result on a busy machine, too.
	(inside wake --json --quick --rounds 1) |
		"$here/keys.py" bench
}

# declared FOLDER: of the names read, those of functions that a header there has. No
# program can call the others.
declared() {
	grep -rhoE '\bpetal_\w+' "$1" | sort -u >"$sandbox/words"
	awk 'NR == FNR { has[$1]; next }
		$1 != "symbol" { print; next }
		{ name = $3; sub(/@.*/, "", name) }
		name in has' "$sandbox/words" -
}

# check_names EXPECTED: a file of names. check_layout notices a function that has left its header.
check_names() {
	local lost
	# The changelog has the upgrade step for these four.
	declared "$include" <"$1" |
		grep -Evx 'json status \.clients\.(admitted|broken|busy|full)' >"$sandbox/expected"
	lost=$(comm -23 "$sandbox/expected" "$sandbox/names")
	[[ -z $lost ]] || fail "$(wc -l <<<"$lost") names are gone: $lost"
	echo "names: $(wc -l <"$sandbox/expected") are still there"
}

# check_layout FOLDER: the headers of the release.
check_layout() {
	"$here/layout.py" "$1" "$include" >"$sandbox/layout" ||
		fail "headers have changed: $(cat "$sandbox/layout")"
	echo "headers: $(cat "$sandbox/layout") are the same"
}

# check_calls FILE: each call there ends in a flag that never was, which must be the
# first one refused. So nothing runs.
check_calls() {
	local answer count=0
	local -a call
	while read -ra call; do
		answer=$(inside timeout "$LIMIT_S" "${call[@]}" --never-was 2>&1) &&
			fail "${call[*]}: takes any flag"
		[[ ${answer%%$'\n'*} == *--never-was* ]] ||
			fail "${call[*]}: $answer"
		count=$((count + 1))
	done <"$1"
	echo "calls: $count are understood"
}

# must_fail CHECK FILE: with something planted that no release had.
must_fail() {
	! ("$@") >/dev/null 2>&1 || fail "$1 does not see what is planted"
}

prove_that_it_can_fail() {
	cp -r "$release/include" "$sandbox/planted"
	sed -i 's/^struct petal_spsc {/& int planted;/' \
		"$sandbox/planted/rings/spsc.h"
	must_fail check_layout "$sandbox/planted"
	cp "$release/include/rings/spsc.h" "$sandbox/planted/rings"
	touch "$sandbox/planted/rings/planted.h"
	must_fail check_layout "$sandbox/planted"
	echo 'petal rings --planted --json' >"$sandbox/planted.calls"
	must_fail check_calls "$sandbox/planted.calls"
	echo 'symbol libpetalith-planted.so.0 petal_strerror@PETALITH_0' |
		sort -m "$release/names" - >"$sandbox/planted.names"
	must_fail check_names "$sandbox/planted.names"
}

# --- programs ---------------------------------------------------------------

# compile WAY NAME [FLAG...]: an example, as its user would. "rebuilt" has the
# headers of today, "kept" those of the release: what a program has compiled in.
compile() {
	local way=$1 name=$2 package=petalith
	local source=$release/examples/$name.c
	local -a flags=()
	! grep -q '"fabric/' "$source" || package=petalith-node
	! grep -qE '"fabric/(client|actors).h"' "$source" || package=petalith-client
	! grep -q '"topology/sim.h"' "$source" || package=petalith-sim
	! grep -q '"shm/arena.h"' "$source" || package=petalith-arena
	[[ $way == rebuilt ]] || flags=(-I "$release/include")
	# The changelog's upgrade step, for the examples that delete a ring with data.
	case $name in
	11-order | 14-errands | 18-projection | 22-places)
		flags+=(-Dpetal_client_delete=petal_client_discard)
		;;
	esac
	# shellcheck disable=SC2046 # words
	"${CC:-cc}" -O1 -rdynamic "${@:3}" "${flags[@]}" "$source" \
		-o "$sandbox/$way/$name" \
		$(pkg-config --cflags --libs "$package") -lpthread \
		2>"$sandbox/$way/errors" ||
		fail "$name, $way: $(head -n 20 "$sandbox/$way/errors")"
}

# examples [-L]: their names; of those that need nodes, or with -L of the others.
examples() {
	(cd "$release/examples" && grep "${1:--l}" '"fabric/' [0-9]*.c cyclon.c scamp.c) |
		sed 's/\.c$//'
}

# run_example WAY NAME [ARGUMENT...]
run_example() {
	local -a alone=()
	# Both ways run at the same time, and would meet in a channel.
	[[ $2 != *-channel* ]] || alone=(flock "$sandbox/$2.lock")
	(inside timeout "$LIMIT_S" "${alone[@]}" "$sandbox/$1/$2" "${@:3}") \
		>"$sandbox/$1/$2.said" 2>&1 ||
		fail "$2, $1, ends with $?:" \
			"$(tail -n 5 "$sandbox/$1/$2.said")"
}

run_alone() {
	local name
	for name in $(examples -L); do
		compile "$1" "$name"
		case $name in
		29-commit) run_example "$1" "$name" 3 --search 1 ;;
		*) run_example "$1" "$name" ;;
		esac
	done
}

run_beside_nodes() {
	local name
	local -a arguments
	for name in $(examples); do
		compile "$1" "$name"
		arguments=("$sandbox/1")
		case $name in
		14-errands) arguments+=(50) ;;
		22-places) arguments+=(worker+clerk) ;;
		24-keepers) continue ;; # It needs three hosts.
		30-bank) continue ;; # It needs larger journals: programs.py runs it.
		28-queue) arguments=("jobs@$sandbox/1" jobs one two) ;;
		esac
		run_example "$1" "$name" "${arguments[@]}"
	done
}

# run_pages WAY [--kept]: the programs that the pages show.
run_pages() {
	(inside "$here/programs.py" "$release" "$sandbox/pages-$1" "${@:2}") \
		>"$sandbox/said" 2>&1 || fail "pages, $1: $(tail -n 40 "$sandbox/said")"
	grep 'left out' "$sandbox/said" || :
	echo "pages, $1: $(tail -n 1 "$sandbox/said")"
}

# --- files ------------------------------------------------------------------

# fill_in FILE NODE: a configuration of an earlier release, with what is ours.
fill_in() {
	local i
	local -a edits=(-e "s#@DIR@#$sandbox#g" -e "s/@NODE@/$2/g")
	edits+=(-e "s/@GROUP@/$(id -gn)/")
	for i in "${!ports[@]}"; do
		edits+=(-e "s/@PORT$((i + 1))@/${ports[i]}/")
	done
	sed "${edits[@]}" "$here/$1"
}

write_config() {
	fill_in petald-1.conf "$1" >"$sandbox/$1.conf"
	# Node 3 has only the keys of release 1.
	(($1 == 3)) ||
		fill_in petald-2.conf "$1" | sed -i '/^\[petal]/r /dev/stdin' "$sandbox/$1.conf"
}

start_pipeline() {
	local plan=$sandbox/all.pipeline
	compile kept words -shared -fPIC
	cp "$sandbox/kept/words" "$sandbox/words.so"
	fill_in pipeline-1.conf 1 >"$plan"
	begin_run "$sandbox/run" "$plan"
	(inside timeout "$LIMIT_S" "$petal" put --until 'done' "$plan" lines) \
		<<<'to be or not to be' 2>"$sandbox/errors" ||
		fail "pipeline-1.conf: $(cat "$sandbox/run" "$sandbox/errors")"
	until_true "$LIMIT_S" all_shouted ||
		fail "words are lost: $(cat "$sandbox/shouted" "$sandbox/run")"
}

all_shouted() {
	(inside timeout "$LIMIT_S" "$petal" take "$sandbox/all.pipeline" \
		shouted) >>"$sandbox/shouted" 2>>"$sandbox/errors"
	[[ $(sort "$sandbox/shouted" | xargs) == 'BE BE NOT OR TO TO' ]]
}

# --- all of it --------------------------------------------------------------

mkdir "$sandbox/kept" "$sandbox/rebuilt"
if [[ -n $record ]]; then
	cp -r "$include" "$release/include"
	start_all
	start_pipeline
	{ installed_names; answered_names; } | declared "$include" | sort -u \
		>"$release/names"
	stop_run
	end 1 2 3
	find "$release/include" -name '*.h' | while read -r header; do
		"${CC:-cc}" -fpreprocessed -dD -E -P "$header" \
			-o "$release/header" 2>/dev/null
		mv "$release/header" "$header"
	done
	tar -C "$release" --sort=name --owner=0 --group=0 --mtime=@0 \
		-cJf "$record" examples include names pages
	echo "compat: $record has $(wc -l <"$release/names") names"
	exit
fi

run_alone kept &
kept_pid=$!
run_alone rebuilt &
rebuilt_pid=$!

check_layout "$release/include"
check_calls "$here/calls-5.txt"
start_all
start_pipeline
{ installed_names; answered_names; } | sort -u >"$sandbox/names"
stop_run
check_names "$release/names"
prove_that_it_can_fail
(inside "$petal" ring create jobs --size 64K --dir "$sandbox/1") >/dev/null
run_beside_nodes kept
run_beside_nodes rebuilt
wait "$kept_pid"
wait "$rebuilt_pid"
echo "programs: $(find "$release/examples" -name '*.c' | wc -l) examples," \
	'rebuilt and kept'
end 1 2 3
run_pages kept --kept
run_pages rebuilt
