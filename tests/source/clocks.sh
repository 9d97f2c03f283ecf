#!/bin/bash
# The time of day decides nothing about records and epochs (I17). Outside of
# shm/clock.c it is read only as an argument of petal_seal_clock_*(), for the tokens
# of connections; of petal_memo_day_*(), for the time that a ring was down; and of
# petal_trace_*(), petal_span_*() and petal_deadletter_*(), which people read. First the
# check is shown to fail on a tree that breaks each rule.
#
#   tests/source/clocks.sh [ROOT]

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

# A call may be broken over lines, so each file is looked at as one. Code
# that talks to people (the command petal, fabric/daemon/host/logging.c) may say what time it is.
# Certificates begin and end at a time of day, and decide nothing about records.
# SQS (fabric/front/sqs/job.c) needs it for signatures, and for the times that its clients read.
# The stamps of a data directory only have to differ between two starts from one copy. They rise
# whatever the clock does (replica_lineage_stamp()).
# A dense sender only notices that channel_second_mark() changes, and then reads a monotonic clock.
# A durable actor's timer that was postponed needs the time that is left, on any host. It is bounded
# by the two delays (actors/durable/timers.c). A workflow's step (steps.c) sets such a timer.
# A request carries its caller's deadline, which only decides whether a failure is a dead letter as
# well. The record of a message's tries has times for operators (actors/durable/tries.h).
# The cluster's time (fabric/replica/core/clocks.c) is only that of memos, histories and reports.
# The simulator (topology/sim/libc.c) makes a virtual one.
# shellcheck disable=SC2016 # The dollars belong to perl.
look='
	undef $/;
	for my $file (@ARGV) {
		open my $in, "<", $file or die "$file: $!";
		my $text = <$in>;
		$text =~ s{/\*.*?\*/|//[^\n]*}{}gs;
		$text =~ s{"(?:[^"\\]|\\.)*"}{""}g;
		$text =~ s{petal_(?:seal_clock|memo_day|trace|span|deadletter)_\w+\([^;]*;}{}g;
		$text =~ s{replica_lineage_stamp\([^;\{]*;}{}g;
		# The table of a node only passes the time on, so its users are looked at.
		$text =~ s{uint64_t day_ns\([^\}]*\}}{} if $file eq "fabric/daemon/world.c";
		$text =~ s{time_t channel_second_mark\([^\}]*\}}{}
			if $file eq "rings/channel/private.h";
		$text =~ s{uint64_t durable_today_ns\([^\}]*\}}{}
			if $file eq "actors/durable/private.h";
		while ($text =~ /\b(petal_clock_realtime_ns|world\.day_ns|durable_today_ns
				|CLOCK_REALTIME\w*
				|CLOCK_TAI|gettimeofday|timespec_get|ftime
				|localtime\w*|gmtime\w*|mktime|uv_gettimeofday
				|uv_clock_gettime|time(?=\s*\(\s*(?:NULL|&|\))))
				/gx) {
			print "$file: the time of day decides: $1\n";
		}
	}
'

offences() (
	cd "$1"
	find fabric topology actors rings -name '*.[ch]' \
		! -path fabric/daemon/host/logging.c ! -path fabric/front/sqs/job.c \
		! -path topology/sim/libc.c ! -path fabric/replica/core/clocks.c \
		! -path fabric/front/certificate.c ! -path fabric/cli/doctor/front.c \
		! -path actors/durable/timers.c ! -path actors/durable/calls.c \
		! -path actors/durable/turn.c ! -path actors/durable/driver.c \
		! -path actors/durable/steps.c |
		grep -Pv '^fabric/cli/(?!exec/|mcap/|doctor/(?!command))' | sort |
		xargs -r -d '\n' perl -e "$look"
)

fail() {
	echo "clocks: $*" >&2
	exit 1
}

# shown FILE TEXT COUNT: so many offences in a tree with this one file.
shown() {
	local tree found
	tree=$(mktemp -d)
	mkdir -p "$tree"/{fabric,topology,actors,rings}
	printf '%s\n' "$2" >"$tree/$1"
	found=$(offences "$tree" | wc -l)
	rm -r "$tree"
	((found == $3)) || fail "'$2' in $1 gives $found, not $3"
}

shown fabric/a.c 'x = petal_clock_realtime_ns();' 1
shown fabric/a.c 'clock_gettime(CLOCK_REALTIME, &now);' 1
shown topology/a.h 'static long x(void) { return time(NULL); }' 1
shown rings/a.c 'gettimeofday(&now, NULL);' 1
shown actors/a.c 'timerfd_create(CLOCK_REALTIME_ALARM, 0);' 1
shown fabric/a.c '/* time(NULL) and CLOCK_REALTIME */' 0
shown fabric/a.c 'x = last_time(a); y.time_ns = 0; puts("time(NULL)");' 0
shown fabric/a.c 'n = petal_seal_clock_now(&c,
	petal_clock_realtime_ns(), petal_clock_now_ns());' 0
shown fabric/a.c 'petal_span_end(&s, 0, petal_clock_realtime_ns());' 0

found=$(offences "${1:-$here/../..}")
[[ -z $found ]] || fail "$found"
echo 'clocks: the time of day is for tokens, memos and traces alone'
