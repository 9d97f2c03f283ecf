/* SPDX-License-Identifier: Apache-2.0 */
/* The life of rules, and those that need no message: see fault.h. report.h has the requests. */
#include "fabric/router/fault.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <sys/stat.h>

#include "fabric/router/gates.h"
#include "rings/channel_look.h"
#include "shm/kernel/calls.h"
#include "shm/kernel/packet.h"

#define DEFAULT_NS PETAL_S(60)
#define LONGEST_NS PETAL_S(3600)
#define CUT "a rule of petal fault cuts the link"

/* Return: the next rule behind @rule, or the first one after NULL. */
static struct fault_rule *rule_next(const struct petal_router *router,
				    struct fault_rule *rule)
{
	struct fault_rule *rules = router->faults->rules;

	for (rule = rule ? rule + 1 : rules; rule < rules + ROUTER_RULES_MAX;
	     rule++) {
		if (rule->id)
			return rule;
	}
	return NULL;
}

/* ---- cuts ---- */

void faults_cut(struct router_link *link)
{
	for (struct fault_rule *rule = NULL;
	     (rule = rule_next(link->router, rule));) {
		if (link->fault || !rule->is_on ||
		    !petal_fault_cuts(&rule->fault, link->router->node,
				      link->node))
			continue;
		rule->hits++;
		link_bye(link, -ENOLINK, CUT, CUT);
	}
}

/* ---- crashes ---- */

static bool is_named(const struct petal_router *router,
		     const struct fault_rule *rule, const char *name)
{
	char full[ROUTER_TEXT_BYTES + ROUTER_NODE_BYTES];

	snprintf(full, sizeof(full), "%s@%s", name, router->node);
	return petal_fault_matches(rule->fault.to, full);
}

/* The program of an embedded router stays alive. */
static void process_kill(struct petal_router *router, struct fault_rule *rule,
			 const struct petal_peer *process)
{
	if (process->id.pid == (uint32_t)getpid() || petal_peer_dead(process) ||
	    petal_pidfd_signal(petal_peer_fd(process), SIGKILL))
		return;
	rule->hits++;
	router_say(router, "rule %" PRIu32 " has killed the process %" PRIu32,
		   rule->id, process->id.pid);
}

/* Any program of the folder can write a pid into a seat, so only the kernel's word counts. */
static bool has_open(uint32_t pid, const struct stat *file)
{
	const struct dirent *entry;
	bool is_found = false;
	struct stat status;
	char path[32];
	DIR *fds;

	snprintf(path, sizeof(path), "/proc/%" PRIu32 "/fd", pid);
	fds = opendir(path);
	if (!fds)
		return false;
	while (!is_found && (entry = readdir(fds)) != NULL)
		is_found = fstatat(dirfd(fds), entry->d_name, &status, 0) ==
				   0 &&
			   status.st_dev == file->st_dev &&
			   status.st_ino == file->st_ino;
	closedir(fds);
	return is_found;
}

static bool is_writer(uint32_t role)
{
	return role == PETAL_CHANNEL_SEND || role == PETAL_CHANNEL_PUBLISH ||
	       role == PETAL_CHANNEL_CALL;
}

/* Kills the programs on the other side of the router's seat. */
static void channel_crash(const struct router_mirror *mirror,
			  struct fault_rule *rule)
{
	struct petal_router *router = mirror->router;
	bool writes = is_writer(mirror->is_near ? mirror->kind->near_role
						: mirror->kind->far_role);
	struct petal_channel_snapshot *snapshot;
	const struct petal_channel_peer *peer;
	struct stat file;

	if (fstatat(router->folder_fd, mirror->file, &file,
		    AT_SYMLINK_NOFOLLOW) ||
	    petal_channel_look(mirror->file, router->folder, &snapshot))
		return;
	for (uint32_t i = 0;
	     (peer = petal_channel_snapshot_peer(snapshot, i)) != NULL; i++) {
		struct petal_peer process;
		struct petal_peer_id id;

		if (is_writer(peer->role) == writes || !peer->is_alive ||
		    peer->is_foreign ||
		    petal_peer_identify((int)peer->pid, &id) ||
		    petal_peer_open(&id, &process))
			continue;
		if (has_open(peer->pid, &file))
			process_kill(router, rule, &process);
		petal_peer_close(&process);
	}
	petal_channel_snapshot_free(snapshot);
}

static void crash(struct petal_router *router, struct fault_rule *rule)
{
	for (const struct router_gate *gate =
		     router->gates ? router->gates->first : NULL;
	     gate; gate = gate->next) {
		if (gate->step.phase == PHASE_OPEN && gate->socket >= 0 &&
		    is_named(router, rule, gate->step.here))
			process_kill(router, rule, &gate->process);
	}
	for (const struct router_mirror *mirror = router->mirrors; mirror;
	     mirror = mirror->next) {
		if (mirror->end && is_named(router, rule,
					    mirror->is_near ? mirror->name.name
							    : mirror->file))
			channel_crash(mirror, rule);
	}
}

/* ---- the life of a rule ---- */

static void rule_say(struct petal_router *router, const struct fault_rule *rule,
		     const char *event, uint64_t number)
{
	char text[PETAL_FAULT_TEXT_BYTES];

	petal_fault_format(&rule->fault, text);
	router_say(router, "rule %" PRIu32 " %s %" PRIu64 ": %s", rule->id,
		   event, number, text);
	router->has_new_link = true;
}

static void rule_end(struct petal_router *router, struct fault_rule *rule)
{
	enum petal_fault_kind kind = rule->fault.kind;

	rule_say(router, rule, "has ended, and its count of hits is",
		 rule->hits);
	*rule = (struct fault_rule){ 0 };
	fault_lines_serve(
		router,
		kind == PETAL_FAULT_DELAY || kind == PETAL_FAULT_REORDER, true);
}

static void rules_serve(struct petal_router *router)
{
	bool has_rules = false;

	for (struct fault_rule *rule = NULL;
	     (rule = rule_next(router, rule));) {
		rule->is_on = router->now_ns >= rule->begin_ns;
		if (rule->is_on && rule->fault.kind == PETAL_FAULT_CRASH) {
			crash(router, rule);
			rule->end_ns = rule->hits ? 0 : rule->end_ns;
		}
		if (router->now_ns >= rule->end_ns) {
			rule_end(router, rule);
			continue;
		}
		router_chores_at(router,
				 rule->is_on ? rule->end_ns : rule->begin_ns);
		has_rules = true;
	}
	for (struct router_link *link = router->links; link && has_rules;
	     link = link->next) {
		if (link->state == LINK_UP)
			faults_cut(link);
	}
	fault_lines_serve(router, false, has_rules);
	router->has_rules = has_rules || router->faults->lines;
}

/* ---- requests ---- */

static int rule_check(const struct petal_router *router,
		      const struct petal_fault *fault)
{
	const char *at = strrchr(fault->to, '@'),
		   *node = at ? at + 1 : fault->to;

	if (fault->at_ns + fault->for_ns > LONGEST_NS)
		return router_refuse(
			-EINVAL,
			"the rule lasts too long: expected its end within 1h");
	if (fault->kind == PETAL_FAULT_CRASH && !at)
		return router_refuse(
			-EINVAL,
			"only the simulator can crash a host: expected 'crash NAME@%s'",
			node);
	if (actor_length(fault->from))
		return router_refuse(
			-EINVAL,
			"a live router cannot name a sending actor: expected 'from %s'",
			strchr(fault->from, '@') + 1);
	if (actor_length(fault->to) && strchr(fault->to, '@')[-1] == '*')
		return router_refuse(
			-EINVAL,
			"a live router cannot search for actors: expected a whole name");
	if (petal_fault_matches(node, router->node) ||
	    (fault->kind == PETAL_FAULT_CUT &&
	     petal_fault_matches(fault->from, router->node)))
		return 0;
	return router_refuse(-ENXIO,
			     "this router is not the node '%s': expected that "
			     "rule on the host of that node",
			     node);
}

static int rule_add(struct petal_router *router,
		    const struct router_rule_request *request, uid_t user)
{
	bool is_check = request->verb == ROUTER_RULE_CHECK;
	uint32_t promised = is_check ? request->id : 0;
	const char *text = request->text;
	char why[PETAL_FAULT_TEXT_BYTES] = "expected a rule";
	struct petal_fault fault;
	int err;

	if (petal_fault_parse(&text, &fault, why))
		return router_refuse(-EINVAL, "%s", why);
	if (fault.for_ns == PETAL_CLOCK_NEVER)
		fault.for_ns = DEFAULT_NS;
	err = rule_check(router, &fault);
	if (err)
		return err;
	for (uint32_t i = 0; i < ROUTER_RULES_MAX; i++) {
		struct fault_rule *rule = &router->faults->rules[i];

		if (rule->id || promised-- > 0)
			continue;
		if (is_check)
			return 0;
		*rule = (struct fault_rule){
			.id = ++router->faults->last_id,
			.fault = fault,
			.begin_ns = router->now_ns + fault.at_ns,
			.end_ns = router->now_ns + fault.at_ns + fault.for_ns,
		};
		rule_say(router, rule, "is added by the user", user);
		return 0;
	}
	return router_refuse(
		-ENOSPC,
		"it takes at most %u rules: give fewer, or end some by petal fault clear",
		ROUTER_RULES_MAX);
}

static int rules_clear(struct petal_router *router, uint32_t id)
{
	bool is_found = id == 0;

	for (struct fault_rule *rule = NULL;
	     (rule = rule_next(router, rule));) {
		if (id && rule->id != id)
			continue;
		rule_end(router, rule);
		is_found = true;
	}
	return is_found ? 0
			: router_refuse(-ENOENT, "it has no rule %" PRIu32, id);
}

static void request_serve(struct petal_router *router,
			  struct router_rule_request *request, int caller)
{
	struct pollfd hang_up = { .fd = caller };
	struct ucred who;
	socklen_t size = sizeof(who);

	/* A caller that has given up must not get its rule later. */
	if (getsockopt(caller, SOL_SOCKET, SO_PEERCRED, &who, &size) ||
	    poll(&hang_up, 1, 0))
		return;
	request->text[sizeof(request->text) - 1] = '\0';
	if (who.uid != 0 && who.uid != geteuid())
		request->err = router_refuse(
			-EACCES,
			"only its own user and root may give it rules");
	else if (request->verb == ROUTER_RULE_ADD ||
		 request->verb == ROUTER_RULE_CHECK)
		request->err = rule_add(router, request, who.uid);
	else if (request->verb == ROUTER_RULE_CLEAR)
		request->err = rules_clear(router, request->id);
	else
		request->err = 0;
	snprintf(request->text, sizeof(request->text), "%s",
		 request->err ? petal_router_explain() : "");
	rules_serve(router);
	status_write(router);
	petal_packet_send(caller, request, sizeof(*request), NULL, 0,
			  MSG_DONTWAIT);
}

void faults_chores(struct petal_router *router)
{
	struct router_rule_request request;
	int caller;

	if (!router->faults)
		return;
	if (petal_packet_receive(router->faults->socket, &request,
				 sizeof(request), &caller, 1,
				 MSG_DONTWAIT) == sizeof(request))
		request_serve(router, &request, caller);
	petal_packet_close(&caller, 1);
	rules_serve(router);
}

uint32_t faults_report(const struct petal_router *router,
		       struct router_rule_report *ret_rows)
{
	uint32_t count = 0;

	if (!router->faults)
		return 0;
	for (struct fault_rule *rule = NULL;
	     (rule = rule_next(router, rule));) {
		ret_rows[count] = (struct router_rule_report){
			.id = rule->id,
			.hits = rule->hits,
			.begin_ns = rule->begin_ns,
			.end_ns = rule->end_ns,
		};
		petal_fault_format(&rule->fault, ret_rows[count++].text);
	}
	return count;
}

/* ---- opening ---- */

int faults_open(struct petal_router *router)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int fd, err;

	/* A killed router may have left its socket. */
	unlinkat(router->folder_fd, ROUTER_RULES_FILE, 0);
	if (!(router->flags & PETAL_ROUTER_FAULTS))
		return 0;
	router->faults = calloc(1, sizeof(*router->faults));
	if (!router->faults)
		return router_refuse(-ENOMEM,
				     "there is no memory for the router");
	randombytes_buf(&router->faults->seed, sizeof(router->faults->seed));
	/* The folder's own path may be too long for a socket. */
	snprintf(address.sun_path, sizeof(address.sun_path),
		 "/proc/self/fd/%d/" ROUTER_RULES_FILE, router->folder_fd);
	fd = router->faults->socket = petal_descriptor_raise(
		socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
	err = fd < 0 ? fd
	      : fchmod(fd, 0600) || bind(fd, (const struct sockaddr *)&address,
					 sizeof(address))
		      ? -errno
		      : router_watch(router, fd, EVENT_LOOKUP);
	return err ? router_refuse(
			     err,
			     "cannot make the socket for rules in '%s': %s",
			     router->folder, petal_strerror(err))
		   : 0;
}

void faults_close(struct petal_router *router)
{
	if (!router->faults)
		return;
	rules_clear(router, 0);
	if (!router->is_removed)
		unlinkat(router->folder_fd, ROUTER_RULES_FILE, 0);
	if (router->faults->socket >= 0)
		close(router->faults->socket);
	free(router->faults);
}
