/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Firewalls, by their files. ufw and firewalld let nobody in by default, and
 * both name each open port in a file. Rules that other programs have loaded can
 * be seen by root alone, and are not asked for. A rule that may let the other
 * nodes in counts as one that does.
 */
#include "fabric/cli/doctor/check.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/config/host.h"

struct ports {
	unsigned count;
	unsigned numbers[4];
};

static struct ports list_ports(const struct doctor_host *host)
{
	const struct petal_config_node *self = doctor_self(host);
	const char *own[] = { self->member.address, self->registry,
			      self->clients };
	struct ports ports = { 0 };

	for (unsigned i = 0; i < 3; i++) {
		const char *colon = strrchr(own[i], ':');

		if (colon != NULL)
			ports.numbers[ports.count++] =
				(unsigned)strtoul(colon + 1, NULL, 10);
	}
	/* An RDMA adapter bypasses the firewall. */
	if (host->relay_port != 0 &&
	    strncmp(host->config.provider, "verbs", strlen("verbs")) != 0)
		ports.numbers[ports.count++] = host->relay_port;
	return ports;
}

/* "any", or numbers and ranges such as "7101,7200:7300" or "7200-7300". */
static bool covers(const char *text, unsigned port)
{
	while (*text >= '0' && *text <= '9') {
		char *end;
		unsigned long from = strtoul(text, &end, 10), to = from;

		if (*end == ':' || *end == '-')
			to = strtoul(end + 1, &end, 10);
		if (port >= from && port <= to)
			return true;
		text = *end == ',' ? end + 1 : end;
		if (*end != ',')
			break;
	}
	return strncmp(text, "any", 3) == 0;
}

static bool has_line(const struct doctor_host *host, const char *path,
		     const char *wanted)
{
	FILE *file = doctor_open(host, "%s", path);
	bool found = false;
	char line[256];

	while (file != NULL && !found && fgets(line, sizeof(line), file))
		found = strncmp(line, wanted, strlen(wanted)) == 0;
	if (file != NULL)
		fclose(file);
	return found;
}

/*
 * ufw writes "### tuple ### allow tcp 7101 TO any FROM in" above each rule.
 * Rules of hand are in other files, and name "--dport 7101".
 */
static bool ufw_opens(FILE *rules, unsigned port)
{
	char line[1024], action[32], protocol[16], ports[256];
	bool is_open = false;

	while (!is_open && fgets(line, sizeof(line), rules)) {
		const char *option = strstr(line, "--dport");

		if (sscanf(line, "### tuple ### %31s %15s %255s", action,
			   protocol, ports) == 3)
			is_open = (strncmp(action, "allow", 5) == 0 ||
				   strncmp(action, "limit", 5) == 0) &&
				  strcmp(protocol, "udp") != 0 &&
				  covers(ports, port);
		else if (line[0] != '#' && option != NULL)
			is_open =
				strstr(line, "ACCEPT") != NULL &&
				covers(option + strcspn(option, " ") + 1, port);
	}
	return is_open;
}

/* Returns 1 if a rule opens the port, 0 if none does, or -EACCES. */
static int ask_ufw(const struct doctor_host *host, unsigned port)
{
	static const char *const names[] = { "user.rules", "user6.rules",
					     "before.rules", "before6.rules" };
	bool is_open = false;

	for (unsigned i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		FILE *rules = doctor_open(host, "/etc/ufw/%s", names[i]);

		if (rules == NULL && errno == EACCES)
			return -EACCES;
		if (rules == NULL)
			continue;
		is_open |= ufw_opens(rules, port);
		fclose(rules);
	}
	return is_open;
}

static bool has_ufw(const struct doctor_host *host)
{
	return has_line(host, "/etc/ufw/ufw.conf", "ENABLED=yes") &&
	       !has_line(host, "/etc/default/ufw",
			 "DEFAULT_INPUT_POLICY=\"ACCEPT\"");
}

/* A rule for all of a network or a zone has no port. */
static bool zone_opens(FILE *zone, unsigned port)
{
	char line[1024];
	bool is_open = false;

	while (!is_open && fgets(line, sizeof(line), zone)) {
		const char *at = strstr(line, "port=\"");

		is_open = strstr(line, "target=\"ACCEPT\"") != NULL ||
			  strstr(line, "<accept") != NULL ||
			  (at != NULL && strstr(line, "\"udp\"") == NULL &&
			   covers(at + strlen("port=\""), port));
	}
	return is_open;
}

static int ask_folder(const struct doctor_host *host, const char *folder,
		      unsigned port)
{
	DIR *list = doctor_list(host, "%s", folder);
	const char *name;
	bool is_open = false;

	if (list == NULL)
		return errno == EACCES ? -EACCES : 0;
	while (!is_open && (name = doctor_next(list)) != NULL) {
		FILE *zone = doctor_open(host, "%s/%s", folder, name);

		if (zone == NULL)
			continue;
		is_open = zone_opens(zone, port);
		fclose(zone);
	}
	closedir(list);
	return is_open;
}

/* A zone that nobody has changed is a file of the distribution. */
static bool default_zone_opens(const struct doctor_host *host, unsigned port)
{
	FILE *file = doctor_open(host, "/etc/firewalld/firewalld.conf");
	char line[256], name[64] = "public";
	bool is_open = false;

	while (file != NULL && fgets(line, sizeof(line), file))
		sscanf(line, "DefaultZone=%63[^ \n/]", name);
	if (file != NULL)
		fclose(file);
	file = doctor_open(host, "/usr/lib/firewalld/zones/%s.xml", name);
	if (file != NULL) {
		is_open = zone_opens(file, port);
		fclose(file);
	}
	return is_open;
}

/* As ask_ufw(). */
static int ask_firewalld(const struct doctor_host *host, unsigned port)
{
	static const char *const folders[] = { "/etc/firewalld/zones",
					       "/etc/firewalld/services",
					       "/etc/firewalld/policies" };
	struct stat direct;
	int answer = default_zone_opens(host, port);

	for (unsigned i = 0;
	     answer == 0 && i < sizeof(folders) / sizeof(folders[0]); i++)
		answer = ask_folder(host, folders[i], port);
	if (answer == 0 &&
	    doctor_stat(host, &direct, "/etc/firewalld/direct.xml") == 0)
		return -EACCES;
	return answer;
}

static bool has_firewalld(const struct doctor_host *host)
{
	DIR *processes = doctor_list(host, "/proc");
	const char *name;
	char program[32];
	bool found = false;

	while (processes != NULL && !found &&
	       (name = doctor_next(processes)) != NULL)
		found = name[0] >= '0' && name[0] <= '9' &&
			doctor_line(host, program, sizeof(program),
				    "/proc/%s/comm", name) &&
			strcmp(program, "firewalld") == 0;
	if (processes != NULL)
		closedir(processes);
	return found;
}

static void look_firewall(const struct doctor_host *host,
			  struct doctor_finding *finding)
{
	bool is_ufw = has_ufw(host);
	struct ports ports = list_ports(host);

	if (doctor_is_loopback(doctor_self(host)->member.address) ||
	    (!is_ufw && !has_firewalld(host))) {
		doctor_say(finding, DOCTOR_IDLE,
			   "neither ufw nor firewalld guards the node's ports");
		return;
	}
	doctor_say(finding, DOCTOR_HEALTHY, "%s opens the node's ports",
		   is_ufw ? "ufw" : "firewalld");
	for (unsigned i = 0; i < ports.count; i++) {
		unsigned port = ports.numbers[i];
		int answer = is_ufw ? ask_ufw(host, port)
				    : ask_firewalld(host, port);

		if (answer < 0) {
			doctor_say(finding, DOCTOR_HIDDEN,
				   "the rules of %s cannot be judged: root "
				   "may list them",
				   is_ufw ? "ufw" : "firewalld");
			return;
		}
		if (answer > 0)
			continue;
		doctor_say(finding, DOCTOR_FAULT, "%s does not open port %u",
			   is_ufw ? "ufw" : "firewalld", port);
		doctor_effect(finding, "other nodes do not reach this one");
		if (is_ufw)
			doctor_mend(finding, "ufw allow %u/tcp", port);
		else
			doctor_mend(finding,
				    "firewall-cmd --permanent --add-port=%u/tcp"
				    " && firewall-cmd --reload",
				    port);
		return;
	}
}

const struct doctor_check doctor_firewall[] = {
	{ "firewall", look_firewall, true },
	{ NULL, NULL, false },
};
