#!/bin/sh
# Installs Petalith by pip into an empty venv, runs the README's example and benchmark, and removes
# it again. The venv has a space in its path, and is not activated.
#
#   wheel.sh PYTHON PIP-ARGUMENT...     the working directory has the README's bank.py and bank.sh
#
# COMPILER may name the compiler's folder. It is hidden after the build, so that needs a mount
# namespace.

set -eux

example=$PWD
cd "$(mktemp -d)"
cp "$example/bank.py" .
venv="$PWD/my env"
"$1" -m venv "$venv"
shift

petal() {
	exec "$venv/bin/petal" "$@"
}

files() {
	find "$venv" | grep -v __pycache__ | sort
}

files >before
"$venv/bin/pip" install --no-index --no-cache-dir "$@"
if [ -n "${COMPILER-}" ]; then
	[ -z "$(grep -rlF "$COMPILER" "$venv"/lib/*/site-packages/petalith*)" ]
	mount -t tmpfs hidden "$COMPILER"
fi
"$venv/bin/petald" --version
case $* in *manylinux*)
	# This wheel must not load libraries of another release, which empty files stand for.
	mkdir older
	touch older/libpetalith.so.0 older/libpetalith-node.so.0 older/libpetalith-client.so.0
	LD_LIBRARY_PATH=$PWD/older "$venv/bin/petald" --version
	LD_LIBRARY_PATH=$PWD/older "$venv/bin/python" -c 'import petalith.queues, petalith.actors'
esac

eval "$(head -n 1 "$example/bank.sh" | sed 's/#.*//') >log 2>&1 &"
run=$!
trap 'cat log; kill $run' EXIT
until grep ' serves ' log; do
	kill -0 $run
	sleep 0.2
done
# The last word of each comment is the answer.
tail -n +2 "$example/bank.sh" >asks
[ -s asks ]
while read -r ask; do
	[ "$(eval "$ask" </dev/null)" = "${ask##* }" ]
done <asks
trap - EXIT
kill $run
wait $run || [ $? = 143 ]

(petal bench rpc --quick) >said
cat said
grep -q '^ petal-channel  *sleep  *256  *[1-9]' said

"$venv/bin/pip" uninstall -y petalith
files | diff before -
