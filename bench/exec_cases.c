/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/exec_cases.h"

#include <stddef.h>

static const struct exec_server sockperf_server = {
	"sockperf",
	.command = "exec $RUN sockperf server --tcp -i $HOST -p 7000"
};

static const struct exec_server memcached = {
	"memcached",
	.command = "exec $RUN memcached -u root -t 1 -l $HOST -p 7000 "
		   "${UNIX:+-s socket}"
};

static const struct exec_server redis = {
	"redis-server",
	.command =
		"exec $RUN redis-server --port 7000 --bind 0.0.0.0 --save '' "
		"--protected-mode no --unixsocket socket"
};

#define NGINX(name, http)                                                     \
	"echo \"daemon off; master_process off; user root; pid " name ".pid;" \
	"events {} http { access_log off; keepalive_requests 1000000000;"     \
	"client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .;"    \
	"uwsgi_temp_path .; scgi_temp_path .;" http "}\" >" name ".conf\n"    \
	"exec $RUN nginx -e stderr -p . -c " name ".conf"

static const struct exec_server nginx = {
	"nginx",
	.command = NGINX("web",
			 "server { listen $HOST:7000; listen unix:socket;"
			 "return 200 hello; }")
};

static const struct exec_server proxy = {
	"nginx",
	.command = NGINX("proxy",
			 "upstream web { server $HOST:7000; keepalive 64;"
			 "keepalive_requests 1000000000; }"
			 "server { listen $HOST:7001; location / {"
			 "proxy_pass http://web; proxy_http_version 1.1;"
			 "proxy_set_header Connection ''; } }")
};

/* We are root of the namespaces, and PostgreSQL runs only as another user. */
#define AS_USER "unshare --map-user=1 --map-group=1 "
#define POSTGRES \
	"postgres -D \"$KEPT/data\" -c fsync=off -k '' -h $HOST -p 7000"

static const struct exec_server postgres = {
	"postgres",
	.prepare =
		"[ ! -d \"$KEPT/data\" ] || exit 0\n" AS_USER
		"initdb -N -A trust -U bench --no-locale \"$KEPT/data\"\n" AS_USER
			POSTGRES " &\n"
		"until pg_isready -h $HOST -p 7000; do kill -0 $!; sleep 0.1; done\n"
		"pgbench -i -h $HOST -p 7000 -U bench postgres\n"
		"kill $!; wait",
	.command = "exec " AS_USER "$RUN " POSTGRES,
	.ready = "ready to accept",
};

static const struct exec_server iperf_server = {
	"iperf3", .command = "exec $RUN iperf3 -s -B $HOST -p 7000"
};

static const struct exec_server echo = {
	.command = "exec $RUN \"$SELF\" --lean echo"
};

static const struct exec_client sockperf = {
	"sockperf",
	.count = "SentMessages=([0-9]+)",
	.seconds = "RunTime=([0-9.]+)",
	.fault = "ERROR",
};

static const struct exec_client memcaslap = {
	"memcaslap",
	.count = "Ops: ([0-9]+)",
	.rate = "TPS: ([0-9]+)",
	.fault = "ERROR",
};

static const struct exec_client redis_benchmark = {
	"redis-benchmark",
	.rate = "\"GET\",\"([0-9.]+)",
	.fault = "Error",
};

static const struct exec_client wrk = {
	"wrk",
	.count = "([0-9]+) requests in",
	.rate = "Requests/sec: +([0-9.]+)",
	.fault = "Socket errors",
};

static const struct exec_client pgbench = {
	"pgbench",
	.count = "actually processed: ([0-9]+)",
	.rate = "tps = ([0-9.]+)",
	.fault = "error",
};

static const struct exec_client iperf = {
	"iperf3",
	.rate = "([0-9.]+) MBytes/sec +receiver",
	.fault = "error",
};

static const struct exec_client lean = {
	.count = "([0-9]+) requests in",
	.seconds = "requests in ([0-9.]+)",
};

#define REDIS_ALONE \
	"redis-benchmark -h $HOST -p 7000 ${UNIX:+-s socket} --csv -t get -n $N "
#define REDIS "exec $RUN " REDIS_ALONE
#define WRK "exec $RUN wrk -t 1 -d 1 "
#define PGBENCH                                                          \
	"exec $RUN pgbench -h $HOST -p 7000 -U bench -n -S -M prepared " \
	"postgres "
#define LEAN(what) "exec $RUN \"$SELF\" --lean ask " what " $N $UNIX"
#define NO_HARM .rate_min = 0.95, .cpu_max = 1.15

/* clang-format off */
const struct exec_case exec_cases[] = {
	{ "sockperf", "ping-pong of 64 B",
	  { { &sockperf_server }, &sockperf,
	    .command = "exec $RUN sockperf ping-pong --tcp -i $HOST -p 7000 -m 64 -t 1 "
		       "--mps 2000000" },
	  .rate_min = 7 },
	{ "memcached", "get, by a lean client",
	  { { &memcached }, &lean, LEAN("memcached 1"), .size = 10000 },
	  .rate_min = 4.5 },
	{ "memcaslap", "memcached with its usual client, nine gets for each set",
	  { { &memcached }, &memcaslap,
	    .command = "exec $RUN memcaslap -s $HOST:7000 -T 1 -c 1 -X 32 -t 1s" },
	  .rate_min = 1 },
	{ "redis", "GET",
	  { { &redis }, &redis_benchmark, REDIS "-c 1", .size = 9000 },
	  .rate_min = 2.8 },
	{ "nginx", "wrk asks for a fixed answer",
	  { { &nginx }, &wrk, .command = WRK "-c 1 http://$HOST:7000/" },
	  .rate_min = 2.4 },
	{ "pgbench", "-S, prepared",
	  { { &postgres }, &pgbench, PGBENCH "-t $N", .size = 7000 },
	  .rate_min = 2.4 },
	{ "redis-50", "GET on 50 connections",
	  { { &redis }, &redis_benchmark, REDIS "-c 50", .size = 40000 },
	  .rate_min = 1.2, .has_unix = true },
	{ "nginx-50", "wrk on 50 connections",
	  { { &nginx }, &wrk, .command = WRK "-c 50 http://$HOST:7000/" },
	  .rate_min = 1.2 },
	{ "nginx-lean", "a lean client on 50 connections, because wrk has no AF_UNIX",
	  { { &nginx }, &lean, LEAN("http 50"), .size = 30000 },
	  .rate_min = 1.2, .has_unix = true },
	{ "memcached-50", "get, by a lean client on 50 connections",
	  { { &memcached }, &lean, LEAN("memcached 50"), .size = 40000 },
	  .rate_min = 1.2, .has_unix = true },
	{ "iperf3", "a message is 1 MiB, in writes of 128 KiB",
	  { { &iperf_server }, &iperf, "exec $RUN iperf3 -c $HOST -p 7000 -i 0 -f M -n ${N}M",
	    .size = 1200 },
	  .rate_min = 2.5 },
	{ "sidecar", "Redis, between two network namespaces with a shared folder",
	  { { &redis }, &redis_benchmark, REDIS "-c 1", 9000, .place = EXEC_VETH },
	  .rate_min = 2.5 },
	{ "unbound", "Redis, and the kernel chooses the CPUs",
	  { { &redis }, &redis_benchmark, REDIS "-c 1", 9000, .place = EXEC_FREE },
	  NO_HARM },
	{ "one-cpu", "Redis and its client on one CPU",
	  { { &redis }, &redis_benchmark, REDIS "-c 1", 10000, .place = EXEC_ONE_CPU },
	  NO_HARM },
	{ "busy", "Redis, beside a busy loop on each of two CPUs",
	  { { &redis }, &redis_benchmark, REDIS "-c 1", 7000, .place = EXEC_BUSY },
	  NO_HARM },
	{ "busy-chain", "wrk on 16 connections, an nginx proxy and nginx, beside those loops",
	  { { &nginx, &proxy }, &wrk, WRK "-c 16 http://$HOST:7001/", .place = EXEC_BUSY },
	  NO_HARM },
	{ "quota", "Redis and its client may use half of a CPU together",
	  { { &redis }, &redis_benchmark, REDIS "-c 1", 7000, .place = EXEC_QUOTA },
	  NO_HARM },
	{ "slow", "pgbench at 1,000 requests a second",
	  { { &postgres }, &pgbench, .command = PGBENCH "-R 1000 --random-seed 1 -T 1" },
	  NO_HARM },
	{ "short", "Redis, with a connection for each request",
	  { { &redis }, &redis_benchmark, REDIS "-c 1 -k 0", .size = 4000 },
	  NO_HARM },
	{ "alone", "Redis under petal exec, and its client without",
	  { { &redis }, &redis_benchmark, "exec " REDIS_ALONE "-c 1", .size = 10000 },
	  NO_HARM },
	{ "chain", "wrk, an nginx proxy and nginx; one connection; the kernel chooses the CPUs",
	  { { &nginx, &proxy }, &wrk, WRK "-c 1 http://$HOST:7001/", .place = EXEC_FREE },
	  .rate_min = 1 },
	{ "idle", "10,000 connections, of which 1,000 were busy",
	  { { &echo }, &lean, "exec $RUN \"$SELF\" --lean hold $N", 10000, .stays = true },
	  .rate_min = 0 },
	{ 0 },
};
/* clang-format on */
