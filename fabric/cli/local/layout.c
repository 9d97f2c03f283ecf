/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/local/layout.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "fabric/config/quote.h"
#include "fabric/config/replace.h"
#include "fabric/program/folder.h"

int cli_layout_place(struct cli_layout *layout, in_addr_t host)
{
	uint16_t ports[CLI_PORTS_MAX];
	int err = cli_ports_choose(host, ports, 4 * layout->count);

	for (unsigned i = 0; err == 0 && i < layout->count; i++) {
		struct cli_layout_node *node = &layout->nodes[i];

		node->name[0] = (char)('a' + i);
		inet_ntop(AF_INET, &host, node->host, sizeof(node->host));
		node->fabric = ports[4 * i];
		node->registry = ports[4 * i + 1];
		node->clients = ports[4 * i + 2];
		node->relay = ports[4 * i + 3];
	}
	return err;
}

static void print_nodes(const struct cli_layout *layout, FILE *file)
{
	fputs("\n# All nodes have the same list. When the cluster has started, petal node changes\n"
	      "# it. A domain names what fails together, such as a host or a rack.\n",
	      file);
	for (unsigned i = 0; i < layout->count; i++) {
		const struct cli_layout_node *node = &layout->nodes[i];

		fprintf(file, "\n[node %u]\nname = %s\n", i + 1, node->name);
		if (layout->has_racks)
			fprintf(file, "domain = rack-%u\n", i + 1);
		else
			fprintf(file, "domain = %s\n", node->name);
		fprintf(file, "fabric = %s:%u\nregistry = %s:%u\n", node->host,
			node->fabric, node->host, node->registry);
		if (layout->has_clients)
			fprintf(file, "clients = %s:%u\n", node->host,
				node->clients);
		if (node->is_client)
			fputs("role = client\n", file);
	}
}

static int create(const char *path, const char *text, size_t length)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666), err;

	if (fd < 0)
		return -errno;
	err = petal_file_fill(fd, text, length);
	close(fd);
	if (err < 0)
		unlink(path);
	return err;
}

void cli_layout_say_memory(const char *dir)
{
	if (cli_folder_is_in_memory(dir))
		fprintf(stderr,
			"petal: %s is in memory, so these nodes have no disk: "
			"a reboot erases their data, at any level\n",
			PETAL_QUOTED(dir));
}

static bool is_in_memory(const char *path)
{
	char copy[PATH_MAX];

	snprintf(copy, sizeof(copy), "%s", path);
	return cli_folder_is_in_memory(dirname(copy));
}

int cli_layout_write(const struct cli_layout *layout, unsigned self,
		     const char *path, const char *format, ...)
{
	char *text = NULL;
	size_t length;
	FILE *file = open_memstream(&text, &length);
	va_list args;
	int err = -ENOMEM;

	if (file == NULL)
		return err;
	fprintf(file,
		"# A node of a Petalith cluster. petald.conf(5) describes each key.\n\n"
		"[petal]\nnode = %u\ncluster = %s\n",
		self + 1, layout->cluster);
	va_start(args, format);
	vfprintf(file, format, args);
	va_end(args);
	if (layout->is_trial && is_in_memory(path))
		fputs("allow_memory_journal = yes\n", file);
	print_nodes(layout, file);
	if (fclose(file) == 0)
		err = layout->replaces ? petal_file_replace(path, text, length)
				       : create(path, text, length);
	free(text);
	return err;
}
