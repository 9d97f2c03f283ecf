#!/bin/bash
# Tries the Debian packages beside this file in a root that has nothing else of Petalith.
# An ordinary user runs the demo and a pipeline, a node runs by the example configuration,
# a program is built with the development files, and data survives even a purge.
#
# Run by `check --packages`, as root of a root that may be thrown away.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
export DEBIAN_FRONTEND=noninteractive

data=/var/lib/petalith
conf=/etc/petalith/petald.conf
units=/lib/systemd/system
READY_S=60 # ends a hang only

fail() {
	echo "packages: $*" >&2
	exit 1
}

# quietly COMMAND...: shows its output only if it fails.
quietly() {
	"$@" >/tmp/log 2>&1 </dev/null || {
		cat /tmp/log >&2
		fail "failed: $*"
	}
}

apt() {
	quietly apt-get -q -y -o APT::Install-Recommends=no "$@"
}

# as USER COMMAND...: replaces a subshell, so that $! is the command itself.
as() {
	exec setpriv --reuid "$1" --regid "$1" --init-groups env HOME=/tmp "${@:2}"
}

until_true() {
	local deadline=$((SECONDS + READY_S))
	until "$@"; do
		((SECONDS < deadline)) || fail "never true: $*"
		sleep 0.2
	done
}

install_packages() {
	apt install ./petalith_*.deb ./libpetalith0_*.deb
	[[ $(dpkg-query -W -f '${Depends}' libpetalith0) != *libfabric* ]] ||
		fail 'programs that embed rings would need libfabric'
	[[ $(stat -c '%U %a' $data) == 'petalith 700' ]] || fail "wrong owner or mode of $data"
}

demo_runs() {
	(as visitor petal demo) >/tmp/demo 2>&1 || {
		cat /tmp/demo >&2
		fail 'the demo'
	}
	tail -n 25 /tmp/demo
}

pipeline_runs() {
	local home text=/usr/share/common-licenses/Apache-2.0 pid
	home=$(as visitor mktemp -d)
	(as visitor cp /usr/share/doc/petalith/examples/words.pipeline "$home")
	(as visitor petal run "$home/words.pipeline") 2>/tmp/run &
	pid=$!
	(as visitor petal put --until 'done' "$home/words.pipeline" lines) <$text ||
		fail "put: $(</tmp/run)"
	(as visitor petal take --remove "$home/words.pipeline" words) | sort >/tmp/words
	kill "$pid"
	wait "$pid" || fail "petal run: $(</tmp/run)"
	tr -cs a-zA-Z '\n' <$text | grep . | sort | cmp - /tmp/words || fail 'other words'
}

# node [VARIABLE=VALUE]: replaces a subshell by the unit's command, as the unit's user.
node() {
	local command
	read -ra command < <(sed -n 's/^ExecStart=//p' $units/petald.service)
	as petalith "$@" "${command[@]}"
}

missing_configuration_is_one_sentence() {
	local status=0 never
	never=$(sed -n 's/^RestartPreventExitStatus=//p' $units/petald.service)
	(node) 2>/tmp/errors || status=$?
	((status == 1)) && [[ $(wc -l </tmp/errors) == 1 ]] &&
		grep -q "$conf.*No such file" /tmp/errors ||
		fail "without a configuration: $status, $(</tmp/errors)"
	status=0
	(node NOTIFY_SOCKET=@petalith) 2>/tmp/errors || status=$?
	((status == never)) || fail "systemd would start it again after status $status"
}

# As docs/start/install.md has it, in a network whose loopback has the node's address.
example_configuration_works() {
	local pid
	cp $conf.example $conf
	(umask 077; { od -An -v -tx1 -N32 /dev/urandom | tr -d ' \n'; echo; } \
		>/etc/petalith/petalith.key)
	chown petalith: /etc/petalith/petalith.key
	ip link set lo up
	ip address add 10.0.0.1/32 dev lo
	(node) 2>/tmp/errors &
	pid=$!
	until_true test -S $data/petald.sock
	# No other node is there, which the status says by 1.
	petal >/tmp/status || (($? == 1))
	grep -q '^1 *a *rack-1 .*up$' /tmp/status || fail "status: $(</tmp/status)"
	(as petalith petal) >/tmp/status || (($? == 1))
	grep -q '^1 *a *rack-1 .*up$' /tmp/status || fail "status: $(</tmp/status)"
	! (as visitor petal) 2>/tmp/errors || fail 'any user may ask the node'
	apt purge petalith
	[[ -s $data/journal.0 ]] || fail 'a purge takes the data from a petald that runs'
	kill "$pid"
	wait "$pid" || fail "petald: $(</tmp/errors)"
}

completion_knows_the_commands() {
	local found
	found=$(bash -c '
		source /usr/share/bash-completion/completions/petal
		COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
		_petal "$1" "${!#}"
		echo "${COMPREPLY[*]}"' bash "${@:2}")
	[[ $found == "$1" ]] || fail "completion of '${*:2}': '$found', expected '$1'"
}

programs_can_be_built() {
	local name example=/usr/share/doc/libpetalith-dev/examples/01-ring.c
	apt install ./libpetalith-dev_*.deb gcc libc6-dev pkgconf
	for name in petalith petalith-arena petalith-node petalith-fabric; do
		# shellcheck disable=SC2046 # words
		quietly cc $example $(pkg-config --cflags --libs "$name") -lpetalith -o /tmp/ring
	done
	(as visitor /tmp/ring)
}

python_sends_and_receives() {
	apt install ./python3-petalith_*.deb
	(as visitor python3 -c 'import petalith; petalith.Sender("trial").send(b"hello")')
	(as visitor python3 -c 'import petalith
with petalith.Receiver("trial") as trial:
	assert trial.receive(0) == b"hello"')
}

data_survives_a_purge() {
	echo kept >$data/kept
	apt install --reinstall ./petalith_*.deb
	apt remove petalith
	[[ -s $data/kept ]] || fail 'an upgrade or a removal takes the data'
	apt purge petalith
	[[ -s $data/kept && -s $data/journal.0 ]] || fail 'a purge takes the data'
	[[ -s $conf ]] || fail "a purge takes $conf"
}

# step COMMAND...
step() {
	"$@"
	echo "packages: ${*//_/ }: ok"
}

if [[ ${1:-} == --apart ]]; then
	example_configuration_works
	exit
fi

useradd --create-home visitor
apt update
step install_packages
apt install iproute2 systemd
step quietly systemd-analyze verify --man=no $units/petald.service $units/petal-run@.service \
	$units/petal-metrics.service
step demo_runs
step pipeline_runs
step completion_knows_the_commands 'graph' petal gr
step completion_knows_the_commands 'create' petal ring c
step completion_knows_the_commands '--delay' petal put --de
step completion_knows_the_commands '--config' petald --c
step missing_configuration_is_one_sentence
step unshare --net "$0" --apart
apt install ./petalith_*.deb
step programs_can_be_built
step python_sends_and_receives
step data_survives_a_purge
