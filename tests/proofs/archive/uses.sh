#!/bin/sh
# One use of the archive, by an ordinary user with BusyBox. tests/prove/archive runs each.
#
#   uses.sh USE

set -eux

top=$HOME/moved
PATH=$top/bin:$HOME/bin:$PATH
work=$(mktemp -d)
cd "$work"

# The caller's time limit ends a hang.
await() {
	until "$@"; do sleep 0.2; done
}

# loads PATTERN: petald loads a library with this path.
loads() {
	LD_DEBUG=libs petald --version 2>&1 | grep "calling init: $1"
}

unpack() {
	[ "$(id -u)" != 0 ]
	/lib64/libc.so.6 | grep 'version 2\.34'
	tar -C "$HOME" -xJf "$HOME/archive.tar.xz"
	mv "$HOME"/petalith-* "$top"
	for library in "$top"/lib/petalith/*.so* "$top"/lib/petalith/rdma/*; do
		library=$(basename "$library" | sed s/-bundled//)
		licence=$(awk -v name="$library" '$1 == name { print $2 }' \
			"$top/share/doc/petalith/licences/README")
		[ -f "$top/share/doc/petalith/licences/$licence" ]
	done
	# The loader finds each library and each symbol.
	loader=$(ls /lib64/ld-linux*)
	for file in "$top"/bin/* "$top"/lib/*.so.0 "$top"/libexec/petalith/*; do
		[ "${file##*.}" != py ] || continue
		LD_TRACE_LOADED_OBJECTS=1 LD_WARN=1 LD_BIND_NOW=1 "$loader" "$file" >said 2>&1
		if grep 'not found\|undefined' said; then exit 1; fi
	done
	ls "$top/share/man/man1/petal.1" "$top/share/man/man3/petal_channel_open.3"
}

own_libfabric() {
	loads "$top/.*/libfabric-bundled"
}

host_rdma_core() {
	own_libfabric
	loads /opt/rdma/libibverbs
}

host_libfabric() {
	loads /opt/rdma/libfabric
	if own_libfabric; then exit 1; fi
}

demo() {
	petal demo >said
	grep 'generated package records' said
}

unchanged_programs() {
	petal exec -- echo-tcp serve &
	await sh -c 'netstat -ltn | grep :6379'
	petal exec --report -- echo-tcp 2>said
	cat said
	[ "$(nproc)" = 1 ] || grep ':6379 .* the start' said
}

channels() {
	: >said
	receive >said &
	petal channel send lines hello
	await grep hello said
	petal channels | grep lines
	loan
}

actors() {
	sieve
	processes
}

# carries N2-LISTENS N1-DIALS OPTION...
carries() {
	listen=$1 peer=$2
	shift 2
	rm -rf /dev/shm/n1 /dev/shm/n2
	mkdir -m 700 /dev/shm/n1 /dev/shm/n2
	PETAL_CHANNEL_DIR=/dev/shm/n2 petal router --node n2 --key key --listen "$listen" \
		--export lines "$@" &
	second=$!
	PETAL_CHANNEL_DIR=/dev/shm/n1 petal router --node n1 --key key --peer "n2=$peer" "$@" &
	first=$!
	await env PETAL_CHANNEL_DIR=/dev/shm/n1 petal channel send lines@n2 "$peer"
	[ "$(PETAL_CHANNEL_DIR=/dev/shm/n2 petal channel receive lines --count 1)" = "$peer" ]
	kill $first $second
	wait
}

routers() {
	petal router key key
	carries 127.0.0.1 127.0.0.1
	carries rdma://127.0.0.1:7602 rdma://127.0.0.1:7602 --provider tcp
	truncate -s 9M memory
	carries "cxl://n1$work/memory" "cxl://n2$work/memory"
}

no_bash() {
	cp "$top/share/petalith/words.pipeline" .
	status=0
	petal run words.pipeline 2>errors || status=$?
	[ $status = 1 ]
	grep 'need /bin/bash' errors
}

pipeline() {
	text=$top/share/doc/petalith/LICENSE
	cp "$top/share/petalith/words.pipeline" .
	petal run words.pipeline 2>errors &
	await grep ' runs$' errors
	petal put --until 'done' words.pipeline lines <"$text"
	petal take --remove words.pipeline words | sort >said
	tr -cs a-zA-Z '\n' <"$text" | grep . | sort | cmp - said
}

cluster() {
	petal init -n 3
	petal up
	durable petalith/a
	petal ring create jobs --dir petalith/a
	queue jobs@petalith/a jobs one two | grep two
	# shellcheck source=/dev/null
	. petalith/client.env
	queue jobs jobs three | grep three
	petal down
}

# Only an address outside 127.0.0.0/8 has TLS.
start_with_tls() {
	petal init --nodes a=10.0.0.1,b=10.0.0.2,c=10.0.0.3 files
	for node in a b c; do
		sed -Ei "s,/etc/petalith/(node.key|tls.pem),$work/files/$node.\1,
			s,/etc/petalith,$work/files,; s,/var/lib/petalith,$work/$node,
			/^\[petal]/a allow_memory_journal = yes" \
			files/$node.conf
		petald --config files/$node.conf --allow-same-host &
	done
	await petal ring create jobs --dir a
	petal client add visitor --put '*' --take '*' --dir a >client.env
	# shellcheck source=/dev/null
	. ./client.env
}

# The trusted certificates are where RHEL has them.
cluster_with_tls() {
	start_with_tls
	PETAL_CA_FILE=files/ca.pem queue jobs jobs named | grep named
	cp files/ca.pem /etc/pki/tls/certs/ca-bundle.crt
	queue jobs jobs trusted | grep trusted
}

simulators() {
	status=0
	commit 2 --search 3 --diagram || status=$?
	[ $status = 1 ]
	petal sim "$HOME/shop.pipeline"
}

bench() {
	petal bench rpc --listen 127.0.0.1 &
	await sh -c 'netstat -ltn | grep :7620'
	petal bench rpc --to 127.0.0.1 --quick --rounds 1 --wait sleep --json >said
	cat said
	for way in channel tls grpc; do
		grep -i "\"impl\": *\"[^\"]*$way" said | grep '"p50_ns": *[1-9]'
	done
	# It finds the archive's petald.
	petal bench ladder --quick --json >said
	cat said
	grep '"p50_ns": *[1-9]' said
}

languages() {
	: >said
	receive >said &
	LD_LIBRARY_PATH=/opt/host/lib send-cpp
	LD_LIBRARY_PATH=/opt/host/lib send-rust
	PETAL_PYTHON=/opt/host/bin/python3 petal run "$HOME/queues.py" 2>refusal || :
	grep 'pip install .*/share/petalith/petalith-.*whl' refusal
	/opt/host/bin/python3 -m pip install --no-index --target site "$top"/share/petalith/*.whl
	export PYTHONPATH="$work/site"
	/opt/host/bin/python3 -c 'import petalith; petalith.Sender("lines").send(b"from Python")'
	for language in C++ Rust Python; do
		await grep "from $language" said
	done
	petal init -n 3
	petal up
	petal ring create jobs --dir petalith/a
	# shellcheck source=/dev/null
	. petalith/client.env
	/opt/host/bin/python3 "$HOME/queues.py"
	petal down
}

wheel() {
	cd "$HOME"
	PATH=/bin ./wheel.sh /opt/host/bin/python3 "$top"/share/petalith/*-abi3-manylinux_2_34_*.whl
}

wheel_with_tls() {
	/opt/host/bin/python3 -m pip install --no-index --target site "$top"/share/petalith/*.whl
	export PYTHONPATH="$work/site" PATH="$work/site/bin:/bin"
	diff -r "$top/share/doc/petalith/licences" site/petalith-*.dist-info/licenses/bundled
	# The launcher's Python leaves no trace in the programs that petal starts.
	state='grep SigIgn /proc/self/status; echo "${LC_CTYPE-}"'
	[ "$(petal exec -- sh -c "$state")" = "$(sh -c "$state")" ]
	start_with_tls
	# A user of the archive may have its libraries in the search path.
	LD_LIBRARY_PATH=$top/lib petal ring create other --dir a
	LD_LIBRARY_PATH=$top/lib petal status --dir a | grep other
	# The package takes no library name that another package might need.
	PETAL_CA_FILE=files/ca.pem /opt/host/bin/python3 - <<-'END'
		from petalith.queues import Client
		jobs = Client("jobs").queue("jobs")
		jobs.put(b"hello")
		assert next(iter(jobs)).data == b"hello"
		maps = open("/proc/self/maps").read().split()
		ours = {path.split("/")[-1] for path in maps if "/petalith_programs/" in path}
		assert "libgnutls-petalith.so.30" in ours, ours
		assert all("petalith" in name for name in ours), ours
	END
}

"$1"
