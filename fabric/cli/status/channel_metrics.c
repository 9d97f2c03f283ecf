/* SPDX-License-Identifier: Apache-2.0 */
/* The metrics of channels. The labels "folder" and "channel" name a channel. */
#include <inttypes.h>
#include <string.h>

#include "fabric/cli/status/channel_view.h"
#include "fabric/cli/status/metrics.h"
#include "fabric/program/ask.h"

#define COUNT(list) (sizeof(list) / sizeof((list)[0]))

struct family {
	const char *name;
	const char *help;
	const char *in; /* an object in the channel that has the key; or NULL */
	const char *key;
};

static const struct family of_channels[] = {
	{ "petal_channel_sent_messages_total", "Messages or requests sent.",
	  NULL, "sent" },
	{ "petal_channel_sent_bytes_total", "Payload of the sent messages.",
	  NULL, "sent_bytes" },
	{ "petal_channel_received_messages_total",
	  "Messages taken; each subscriber counts.", NULL, "received" },
	{ "petal_channel_lost_messages_total",
	  "Messages that subscribers have missed.", NULL, "lost" },
	{ "petal_channel_redelivered_messages_total",
	  "Messages that came again after the death of a reader.", NULL,
	  "again" },
	{ "petal_channel_expired_requests_total",
	  "Requests that no server got, because they were cancelled or too old.",
	  NULL, "expired" },
	{ "petal_channel_depth_messages", "Messages that wait in the channel.",
	  NULL, "depth" },
	{ "petal_channel_oldest_seconds",
	  "Age of the oldest message that waits.", NULL, "oldest_ns" },
	{ "petal_channel_unfinished_seconds",
	  "Age of the oldest message that a receiver or server is "
	  "working on.",
	  NULL, "unfinished_ns" },
	{ "petal_channel_held_seconds",
	  "Time for which the channel has been held up; 0: it is not.", NULL,
	  "held_ns" },
	{ "petal_channel_writers", "Living senders, publishers or callers.",
	  NULL, "writers" },
	{ "petal_channel_readers", "Living receivers, subscribers or servers.",
	  NULL, "readers" },
	{ "petal_channel_memory_bytes", "Memory that the channel takes.",
	  "memory", "used_bytes" },
};

/* A PID would make a new series at each restart, so only the holder has one. */
static const struct family of_programs[] = {
	{ "petal_channel_program_messages_total",
	  "Messages that a living program has sent or taken.", NULL,
	  "messages" },
	{ "petal_channel_program_lost_messages_total",
	  "Messages that a living subscriber has missed.", NULL, "lost" },
	{ "petal_channel_program_behind_messages",
	  "Messages of a living program that are not finished.", NULL,
	  "behind" },
};

static void label(struct cli_metrics *out, const json_t *object,
		  const char *key)
{
	cli_metrics_label(out, key, json_object_get(object, key));
}

static void begin(struct cli_metrics *out, const char *name,
		  const json_t *channel)
{
	fputs(name, out->to);
	out->has_labels = false;
	label(out, channel, "folder");
	cli_metrics_label(out, "channel", json_object_get(channel, "name"));
}

static void end(struct cli_metrics *out, const json_t *object, const char *key)
{
	int64_t number = cli_view_number(object, key);

	if (strstr(key, "_ns") != NULL)
		fprintf(out->to, "} %.9f\n", (double)number / 1e9);
	else
		fprintf(out->to, "} %" PRId64 "\n", number);
}

static void print_family(struct cli_metrics *out, const struct family *family,
			 const json_t *channels)
{
	const json_t *channel;
	size_t i;

	cli_metrics_head(out, family->name, family->help);
	json_array_foreach (channels, i, channel) {
		begin(out, family->name, channel);
		end(out,
		    family->in == NULL ? channel
				       : json_object_get(channel, family->in),
		    family->key);
	}
}

static void print_programs(struct cli_metrics *out, const struct family *family,
			   const json_t *channels)
{
	const json_t *channel, *program;
	size_t i, j;

	cli_metrics_head(out, family->name, family->help);
	json_array_foreach (channels, i, channel) {
		json_array_foreach (json_object_get(channel, "programs"), j,
				    program) {
			if (!json_is_true(json_object_get(program, "alive")))
				continue;
			begin(out, family->name, channel);
			label(out, program, "role");
			label(out, program, "seat");
			label(out, program, "program");
			end(out, program, family->key);
		}
	}
}

static void print_holders(struct cli_metrics *out, const json_t *channels)
{
	static const char name[] = "petal_channel_holder_seconds";
	const json_t *channel;
	size_t i;

	cli_metrics_head(
		out, name,
		"Time for which this program has held the channel up.");
	json_array_foreach (channels, i, channel) {
		const json_t *holder = json_object_get(channel, "holder");

		if (holder == NULL || !json_object_get(channel, "fault"))
			continue;
		begin(out, name, channel);
		label(out, holder, "program");
		label(out, holder, "pid");
		label(out, holder, "host");
		end(out, channel, "held_ns");
	}
}

static void print_times(struct cli_metrics *out, const json_t *channels)
{
	static const char name[] = "petal_channel_time_seconds";
	static const char *const quantiles[][2] = { { "0.5", "p50_ns" },
						    { "0.9", "p90_ns" },
						    { "0.99", "p99_ns" },
						    { "0.999", "p999_ns" } };
	const json_t *channel;
	size_t i;

	fprintf(out->to,
		"# HELP %s From sending a message until a reader took it.\n"
		"# TYPE %s summary\n",
		name, name);
	json_array_foreach (channels, i, channel) {
		const json_t *recent = json_object_get(channel, "recent");

		for (unsigned j = 0; j < COUNT(quantiles); j++) {
			if (json_object_get(recent, quantiles[j][1]) == NULL)
				continue;
			begin(out, name, channel);
			fprintf(out->to, ",quantile=\"%s\"", quantiles[j][0]);
			end(out, recent, quantiles[j][1]);
		}
		begin(out, "petal_channel_time_seconds_count", channel);
		end(out, json_object_get(channel, "time"), "samples");
	}
}

static void print_others(struct cli_metrics *out, const json_t *others)
{
	static const char name[] = "petal_channel_unseen";
	const json_t *other;
	size_t i;

	cli_metrics_head(
		out, name,
		"1 for a channel or folder whose counters cannot be read.");
	json_array_foreach (others, i, other) {
		if (strcmp(cli_ask_text(other, "state"), "foreign") == 0)
			continue;
		begin(out, name, other);
		label(out, other, "state");
		fputs("} 1\n", out->to);
	}
}

static const struct family of_links[] = {
	{ "petal_link_up", "1 if the link between two routers works.", NULL,
	  "up" },
	{ "petal_link_round_trip_seconds", "The link's last round trip.", NULL,
	  "round_trip_ns" },
	{ "petal_link_sent_bytes_total", "Bytes sent over the link.", NULL,
	  "sent_bytes" },
	{ "petal_link_received_bytes_total", "Bytes received over the link.",
	  NULL, "received_bytes" },
	{ "petal_link_channels", "Channels that use the link.", NULL,
	  "channels" },
	{ "petal_link_waiting_messages",
	  "Messages and requests that wait for the other node.", NULL,
	  "waiting" },
	{ "petal_link_unconfirmed_bytes",
	  "Bytes that the other node has not confirmed.", NULL,
	  "unconfirmed_bytes" },
	{ "petal_link_held_bytes", "Bytes that wait for a reader on this host.",
	  NULL, "held_bytes" },
};

static void print_links(struct cli_metrics *out, const struct family *family,
			const json_t *routers)
{
	const json_t *router, *link;
	size_t i, j;

	cli_metrics_head(out, family->name, family->help);
	json_array_foreach (routers, i, router) {
		json_array_foreach (json_object_get(router, "links"), j, link) {
			if (json_is_null(json_object_get(link, family->key)))
				continue;
			fputs(family->name, out->to);
			out->has_labels = false;
			label(out, router, "folder");
			cli_metrics_label(out, "peer",
					  json_object_get(link, "node"));
			label(out, link, "direction");
			label(out, link, "carrier");
			if (json_is_true(json_object_get(link, family->key)))
				fputs("} 1\n", out->to);
			else
				end(out, link, family->key);
		}
	}
}

static const struct family of_networks[] = {
	{ "petal_overlay_neighbours", "Neighbours of the router.", NULL,
	  "neighbours" },
	{ "petal_overlay_known_routers", "Its neighbours and their spares.",
	  NULL, "known" },
	{ "petal_overlay_published_total",
	  "Messages that this host has published as NAME@*.", NULL,
	  "published" },
	{ "petal_overlay_delivered_total",
	  "Messages that its subscribers of NAME@* have been given.", NULL,
	  "delivered" },
	{ "petal_overlay_lost_total",
	  "Messages that the network has lost for them.", NULL, "lost" },
};

static void print_networks(struct cli_metrics *out, const struct family *family,
			   const json_t *routers)
{
	const json_t *router;
	size_t i;

	cli_metrics_head(out, family->name, family->help);
	json_array_foreach (routers, i, router) {
		const json_t *network = json_object_get(router, "network");
		const json_t *value = json_object_get(network, family->key);

		fputs(family->name, out->to);
		out->has_labels = false;
		label(out, router, "folder");
		if (json_is_array(value)) {
			label(out, network, "overlay");
			fprintf(out->to, "} %zu\n", json_array_size(value));
		} else {
			end(out, network, family->key);
		}
	}
}

void cli_metrics_channels(FILE *to, enum cli_metrics_form form,
			  const json_t *picture)
{
	const json_t *channels = json_object_get(picture, "channels");
	const json_t *routers = json_object_get(picture, "routers");
	struct cli_metrics out = { .to = to, .form = form };

	for (unsigned i = 0; i < COUNT(of_channels); i++)
		print_family(&out, &of_channels[i], channels);
	for (unsigned i = 0; i < COUNT(of_programs); i++)
		print_programs(&out, &of_programs[i], channels);
	print_holders(&out, channels);
	print_times(&out, channels);
	print_others(&out, json_object_get(picture, "others"));
	for (unsigned i = 0; i < COUNT(of_links) && routers != NULL; i++)
		print_links(&out, &of_links[i], routers);
	for (unsigned i = 0; i < COUNT(of_networks) && routers != NULL; i++)
		print_networks(&out, &of_networks[i], routers);
}
