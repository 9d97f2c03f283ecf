/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/peers/erl.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#define MODULE "PETAL_ERL_MODULE"

static const char boot[] =
	"Split = fun F(T, A) -> case erl_scan:tokens([], T, 1) of "
	"{done, {ok, K, _}, Rest} -> {ok, Form} = erl_parse:parse_form(K), "
	"F(Rest, [Form | A]); _ -> lists:reverse(A) end end, "
	"{ok, M, B} = compile:forms(Split(os:getenv(\"" MODULE "\"), [])), "
	"{module, M} = code:load_binary(M, \"\", B), M:main().";

static _Noreturn void run(const struct petal_erl *erl, const char *module,
			  pid_t parent, int in, int out)
{
	cpu_set_t all;

	/* It ends, too, when nobody is left to write to it. */
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent || setenv(MODULE, module, 1) != 0)
		_exit(1);
	/* Its schedulers are as many as the CPUs. */
	memset(&all, 0xff, sizeof(all));
	if (!erl->keeps_cpus)
		sched_setaffinity(0, sizeof(all), &all);
	dup2(in, STDIN_FILENO);
	dup2(out, STDOUT_FILENO);
	execl(PETAL_ERL_PATH, PETAL_ERL_PATH, "-noshell", "-eval", boot,
	      (char *)NULL);
	_exit(127);
}

int petal_erl_hear(struct petal_erl *erl, char *line, int size)
{
	return fgets(line, size, erl->from) == NULL ? -EPIPE : 0;
}

static int listen_to(struct petal_erl *erl, int to, int from)
{
	char line[32];
	int err;

	erl->to = fdopen(to, "w");
	erl->from = fdopen(from, "r");
	if (erl->to == NULL || erl->from == NULL)
		return -errno;
	setvbuf(erl->to, NULL, _IONBF, 0);
	setvbuf(erl->from, NULL, _IONBF, 0);
	err = petal_erl_hear(erl, line, sizeof(line));
	if (err == 0)
		snprintf(erl->version, sizeof(erl->version), "Erlang/OTP %.*s",
			 (int)strcspn(line, "\n"), line);
	return err;
}

int petal_erl_open(struct petal_erl *erl, const char *module)
{
	pid_t parent = getpid(), child;
	int in[2], out[2];

	if (pipe2(in, O_CLOEXEC) != 0 || pipe2(out, O_CLOEXEC) != 0)
		return -errno;
	child = fork();
	if (child == 0)
		run(erl, module, parent, in[0], out[1]);
	erl->pid = child;
	close(in[0]);
	close(out[1]);
	return child < 0 ? -errno : listen_to(erl, in[1], out[0]);
}
