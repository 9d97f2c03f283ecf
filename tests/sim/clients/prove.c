/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Histories with real clients and fronts, one after the other.
 *
 *    prove-sim-clients KIND SEED SEEDS STEPS
 *
 * The arguments and the output are those of ../prove.c. These kinds have a program of their own,
 * because it replaces system calls.
 */
#include "tests/sim/clients/admin.h"

#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

struct counts *met;

static const struct history {
	const char *kind;
	void (*run)(uint64_t seed, unsigned steps);
	bool has_shards;
} histories[] = {
	{ "clients", clients_history_run, false },
	{ "states", states_history_run, false },
	{ "actors", actors_history_run, false },
	{ "shards", shards_history_run, true },
	{ "shard-actors", actors_history_run, true },
	{ "bank", bank_history_run, true },
	{ "admin", admin_history_run, true },
};

static const struct history *find(const char *kind)
{
	for (size_t i = 0; i < COUNT(histories); i++) {
		if (strcmp(histories[i].kind, kind) == 0)
			return &histories[i];
	}
	return NULL;
}

static bool play(const char *kind, uint64_t seed, unsigned steps)
{
	pid_t pid = fork();
	int status;

	if (pid == 0) {
		sharding.is_on = find(kind)->has_shards;
		find(kind)->run(seed, steps);
		_exit(judge_has_failed());
	}
	if (pid < 0 || waitpid(pid, &status, 0) < 0) {
		perror("prove-sim-clients: cannot run a history");
		return false;
	}
	if (WIFSIGNALED(status))
		fprintf(stderr, "seed %" PRIu64 ": signal %d\n", seed,
			WTERMSIG(status));
	return status == 0;
}

static void print_pairs(void)
{
	for (unsigned a = 0; a < ACTIONS; a++) {
		for (unsigned b = a + 1; b < ACTIONS; b++) {
			if (met->pairs[a][b] != 0)
				printf(", \"%s+%s\": %" PRIu64, actions[a].name,
				       actions[b].name, met->pairs[a][b]);
		}
	}
}

int main(int argc, char **argv)
{
	uint64_t seed, end;

	if (argc != 5 || find(argv[1]) == NULL) {
		fputs("Usage: prove-sim-clients KIND SEED SEEDS STEPS\n"
		      "KIND is clients, states, actors, shards, shard-actors, bank or admin.\n",
		      stderr);
		return 2;
	}
	met = mmap(NULL, sizeof(*met), PROT_READ | PROT_WRITE,
		   MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (met == MAP_FAILED)
		abort();
	/* Outside of a test, cmocka explains a failed assertion only with this. */
	setenv("CMOCKA_TEST_ABORT", "1", 1);
	setvbuf(stdout, NULL, _IONBF, 0);
	seed = strtoull(argv[2], NULL, 10);
	for (end = seed + strtoull(argv[3], NULL, 10); seed < end; seed++) {
		if (!play(argv[1], seed, (unsigned)strtoul(argv[4], NULL, 10)))
			return 1;
	}
	printf("{\"failed\": 0, \"tried\": %" PRIu64 ", \"hash\": \"%016" PRIx64
	       "\"",
	       met->steps, met->hash);
#define PRINT(name) printf(", \"" #name "\": %" PRIu64, met->name);
	SITUATIONS(PRINT)
	print_pairs();
	puts("}");
	return 0;
}
