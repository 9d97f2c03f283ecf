#!/bin/bash
# SQS through failures: batches of a FIFO group, dead letters, move tasks and counts.
#
#   tests/system/sqs_moves.sh PETAL [CASE]...

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# The case failover leaves two nodes.
[[ $# -gt 1 || -n ${PETAL_TEST_ONLY:-} ]] || exec "$here/abreast" "$0" "$@" -- \
	'as_before headers deep_group deep_counts tasks' 'full_dead_queue' 'unknown_outcome' \
	'spilled_counts failover'
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

(inside "$python" -S -B "$here/sqs_moves.py" "${1:?the petal program}" "$sandbox" "${@:2}")
nothing_left 'the moves of SQS'
