#include "bench/method/row.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "fabric/cli/report/table.h"

/* The build writes it; a program built by hand does not know its commit. */
#if __has_include("bench/commit.h")
#include "bench/commit.h"
#else
#define PETAL_COMMIT "unknown"
#endif

#define BAR_MAX 60u

/* A program prints one table, even if it has several sinks. */
static struct petal_table table;
/* The process that prints the table. Its children inherit its handlers of exit(). */
static pid_t printer;
static const char *current_way;

void petal_row_set_way(const char *way)
{
	current_way = way;
}

void petal_row_init(struct petal_row *row, const char *bench)
{
	memset(row, 0, sizeof(*row));
	row->bench = bench;
	row->question = "";
	row->impl = "";
	row->wait = "sleep";
	row->level = "none";
	row->way = current_way;
	row->version = "";
	row->note = "";
	row->producers = 1;
	row->consumers = 1;
	row->window = 1;
}

/* The middle of a bucket, as shm/histogram.h draws them. */
static double bucket_ns(unsigned bucket)
{
	unsigned each = 1u << PETAL_HISTOGRAM_BITS;

	if (bucket < 2 * each)
		return bucket;
	return ldexp(each + bucket % each + 0.5, (int)(bucket / each) - 1);
}

static void take_moments(struct petal_row *row,
			 const struct petal_histogram *histogram)
{
	double mean = 0, variance = 0, n = (double)histogram->count;

	for (unsigned i = 0; i < PETAL_HISTOGRAM_BUCKETS; i++)
		mean += (double)histogram->bucket[i] / n * bucket_ns(i);
	for (unsigned i = 0; i < PETAL_HISTOGRAM_BUCKETS; i++)
		variance += (double)histogram->bucket[i] / n *
			    (bucket_ns(i) - mean) * (bucket_ns(i) - mean);
	row->mean_ns = mean;
	row->deviation_ns = sqrt(variance);
}

static void take_percentile(struct petal_row *row,
			    const struct petal_histogram *histogram,
			    uint32_t ppm)
{
	row->percentiles[row->percentile_count++] = (struct petal_percentile){
		.ppm = ppm,
		.ns = petal_histogram_quantile(histogram, ppm),
	};
}

/* Seven steps for each further nine, as long as a sample lies above the step. */
static void take_percentiles(struct petal_row *row,
			     const struct petal_histogram *histogram)
{
	static const uint32_t above[] = { 100, 75, 50, 40, 30, 20, 15 };

	for (uint32_t unit = 10000; unit > 0; unit /= 10)
		for (size_t i = 0; i < sizeof(above) / sizeof(*above); i++)
			if (row->n * above[i] * unit >= PETAL_HISTOGRAM_MAX)
				take_percentile(row, histogram,
						PETAL_HISTOGRAM_MAX -
							above[i] * unit);
	take_percentile(row, histogram, PETAL_HISTOGRAM_MAX);
}

void petal_row_take(struct petal_row *row,
		    const struct petal_histogram *histogram)
{
	row->n = histogram->count;
	row->p50_ns = petal_histogram_quantile(histogram, PETAL_HISTOGRAM_P50);
	row->p99_ns = petal_histogram_quantile(histogram, PETAL_HISTOGRAM_P99);
	row->p999_ns =
		petal_histogram_quantile(histogram, PETAL_HISTOGRAM_P999);
	row->max_ns = histogram->max;
	row->percentile_count = 0;
	if (row->n == 0)
		return;
	take_moments(row, histogram);
	take_percentiles(row, histogram);
}

static void print_string(FILE *out, const char *text)
{
	fputc('"', out);
	for (; *text; text++) {
		unsigned char c = (unsigned char)*text;

		if (c == '"' || c == '\\')
			fprintf(out, "\\%c", c);
		else if (c < 0x20 || c == 0x7f)
			fprintf(out, "\\u%04x", c);
		else
			fputc(c, out);
	}
	fputc('"', out);
}

static void print_key_string(FILE *out, const char *key, const char *text)
{
	fprintf(out, ",\"%s\":", key);
	print_string(out, text);
}

static void print_key_bool(FILE *out, const char *key, bool value)
{
	fprintf(out, ",\"%s\":%s", key, value ? "true" : "false");
}

static void print_key_count(FILE *out, const char *key, uint64_t value)
{
	fprintf(out, ",\"%s\":%" PRIu64, key, value);
}

/* A locale may write 1,5 and JSON may not, hence the fraction by hand. */
static void print_key_parts(FILE *out, const char *key, double value,
			    int digits)
{
	uint64_t scale = 1;
	uint64_t parts;

	for (int i = 0; i < digits; i++)
		scale *= 10;
	/* Also catches what is not a number, which JSON cannot hold. */
	if (!(value > 0 && value < 1e15))
		value = 0;
	parts = (uint64_t)(value * (double)scale + 0.5);
	fprintf(out, ",\"%s\":%" PRIu64 ".%0*" PRIu64, key, parts / scale,
		digits, parts % scale);
}

static void print_key_fraction(FILE *out, const char *key, double value)
{
	print_key_parts(out, key, value, 3);
}

static bool has_way(const struct petal_row *row)
{
	return row->way && !row->peer && !row->floor;
}

static void print_optional_keys(FILE *out, const struct petal_row *row)
{
	if (has_way(row))
		print_key_string(out, "way", row->way);
	if (row->floor_ratio_min > 0) {
		print_key_parts(out, "floor_ratio_min", row->floor_ratio_min,
				6);
		print_key_parts(out, "floor_ratio_max", row->floor_ratio_max,
				6);
	}
	if (row->due_per_s > 0)
		print_key_count(out, "due_per_s", row->due_per_s);
	if (row->two_hosts)
		print_key_fraction(out, "far_cpu_ns_per_msg",
				   row->far_cpu_ns_per_msg);
	if (row->energy_nj_per_msg > 0)
		print_key_fraction(out, "energy_nj_per_msg",
				   row->energy_nj_per_msg);
	if (row->n == 0 || row->percentile_count == 0)
		return;
	print_key_fraction(out, "mean_ns", row->mean_ns);
	print_key_fraction(out, "deviation_ns", row->deviation_ns);
	fputs(",\"percentiles\":[", out);
	for (unsigned i = 0; i < row->percentile_count; i++)
		fprintf(out, "%s[%" PRIu32 ",%" PRIu64 "]", i ? "," : "",
			row->percentiles[i].ppm, row->percentiles[i].ns);
	fputc(']', out);
}

static void print_json(FILE *out, const struct petal_row *row)
{
	fputs("{\"bench\":", out);
	print_string(out, row->bench);
	print_key_string(out, "case", row->question);
	print_key_string(out, "impl", row->impl);
	print_key_bool(out, "peer", row->peer);
	print_key_bool(out, "floor", row->floor);
	print_key_count(out, "bytes", row->bytes);
	print_key_count(out, "producers", row->producers);
	print_key_count(out, "consumers", row->consumers);
	print_key_count(out, "window", row->window);
	print_key_string(out, "wait", row->wait);
	print_key_string(out, "level", row->level);
	print_key_count(out, "rounds", row->rounds);
	print_key_count(out, "n", row->n);
	print_key_count(out, "p50_ns", row->p50_ns);
	print_key_count(out, "p99_ns", row->p99_ns);
	print_key_count(out, "p999_ns", row->p999_ns);
	print_key_count(out, "max_ns", row->max_ns);
	print_key_fraction(out, "msgs_per_s", row->msgs_per_s);
	print_key_fraction(out, "cpu_ns_per_msg", row->cpu_ns_per_msg);
	print_key_parts(out, "floor_ratio", row->floor_ratio, 6);
	print_key_string(out, "version", row->version);
	print_key_string(out, "note", row->note);
	print_optional_keys(out, row);
	fputs("}\n", out);
}

/* A row that did not reach its reader must not look like one that did. */
static int flush(FILE *out)
{
	errno = 0;
	if (fflush(out) != 0 || ferror(out))
		return errno ? -errno : -EIO;
	return 0;
}

int petal_row_finish(struct petal_row_sink *sink)
{
	petal_table_finish(&table, sink->out);
	return flush(sink->out);
}

static void finish_at_exit(void)
{
	struct petal_row_sink sink = { .out = stdout };

	/* The program has already reported an earlier error of the stream. */
	if (getpid() != printer || ferror(stdout) ||
	    petal_row_finish(&sink) == 0)
		return;
	fprintf(stderr, "%s: cannot write to standard output\n",
		program_invocation_short_name);
	_exit(1);
}

int petal_row_print(struct petal_row_sink *sink, const struct petal_row *row)
{
	struct petal_row shown = *row;
	char note[2048];
	int err;

	if (sink->json) {
		print_json(sink->out, row);
		return flush(sink->out);
	}
	if (sink->out == stdout && printer == 0) {
		printer = getpid();
		atexit(finish_at_exit);
	}
	sink->headed = true;
	if (has_way(row)) {
		snprintf(note, sizeof(note), "%s%sreplicates by %s", row->note,
			 *row->note ? "; " : "", row->way);
		shown.note = note;
	}
	err = petal_table_add(&table, sink->out, &shown);
	return err < 0 ? err : flush(sink->out);
}

static void print_usl_json(FILE *out, const struct petal_row *row,
			   unsigned points, const struct petal_usl *usl)
{
	fputs("{\"usl\":{\"bench\":", out);
	print_string(out, row->bench);
	print_key_string(out, "case", row->question);
	print_key_string(out, "impl", row->impl);
	print_key_bool(out, "peer", row->peer);
	print_key_count(out, "bytes", row->bytes);
	print_key_count(out, "window", row->window);
	print_key_string(out, "wait", row->wait);
	print_key_count(out, "points", points);
	print_key_fraction(out, "lambda_per_s", usl->lambda);
	print_key_parts(out, "sigma", usl->sigma, 6);
	print_key_parts(out, "kappa", usl->kappa, 6);
	print_key_fraction(out, "error", usl->error);
	fputs("}}\n", out);
}

int petal_row_usl_print(struct petal_row_sink *sink,
			const struct petal_row *row, unsigned points,
			const struct petal_usl *usl)
{
	if (sink->json)
		print_usl_json(sink->out, row, points, usl);
	else
		fprintf(sink->out,
			" %s %s %s x%u: sigma %.4f, kappa %.5f, lambda %.3g M/s; "
			"%u rows, off by %.0f %%\n",
			row->impl, row->question, row->wait, row->window,
			usl->sigma, usl->kappa, usl->lambda / 1e6, points,
			usl->error * 100);
	return flush(sink->out);
}

static void print_ticks_json(FILE *out, const struct petal_row *row,
			     const unsigned *ticks, unsigned count,
			     uint64_t tick_ns)
{
	const char *comma = "";

	fputs("{\"ticks\":{\"bench\":", out);
	print_string(out, row->bench);
	print_key_string(out, "case", row->question);
	print_key_string(out, "impl", row->impl);
	print_key_string(out, "level", row->level);
	print_key_count(out, "tick_ns", tick_ns);
	fputs(",\"counts\":[", out);
	for (unsigned i = 0; i < count; i++) {
		if (ticks[i] == 0)
			continue;
		fprintf(out, "%s[%u,%u]", comma, i, ticks[i]);
		comma = ",";
	}
	fputs("]}}\n", out);
}

static void print_bar(FILE *out, unsigned samples, unsigned most)
{
	unsigned length = most > BAR_MAX ? samples * BAR_MAX / most : samples;

	/* What is there is seen. */
	if (samples > 0 && length == 0)
		length = 1;
	for (unsigned i = 0; i < length; i++)
		fputc('#', out);
}

/* Long stretches of nothing are one line. */
static void print_ticks_text(FILE *out, const unsigned *ticks, unsigned count,
			     uint64_t tick_ns)
{
	double tick_ms = (double)tick_ns / 1e6;
	unsigned most = 0, before = count;

	for (unsigned i = 0; i < count; i++)
		most = ticks[i] > most ? ticks[i] : most;
	for (unsigned i = 0; i < count; i++) {
		if (ticks[i] == 0)
			continue;
		if (before < i - 1 && i > 0)
			fprintf(out, "%11s\n", "...");
		before = i;
		fprintf(out, "%8.0f ms %5u  ", i * tick_ms, ticks[i]);
		print_bar(out, ticks[i], most);
		fputc('\n', out);
	}
}

int petal_row_ticks_print(struct petal_row_sink *sink,
			  const struct petal_row *row, const unsigned *ticks,
			  unsigned count, uint64_t tick_ns)
{
	if (sink->json)
		print_ticks_json(sink->out, row, ticks, count, tick_ns);
	else
		print_ticks_text(sink->out, ticks, count, tick_ns);
	return flush(sink->out);
}

int petal_row_host_print(struct petal_row_sink *sink, const char *key,
			 const struct petal_machine *machine)
{
	char verdict[PETAL_MACHINE_VERDICT_BYTES], date[32], line[768];
	bool busy = petal_machine_judge(machine, verdict);
	time_t now = time(NULL);
	FILE *out = sink->out;
	struct tm utc;

	strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%SZ",
		 gmtime_r(&now, &utc));
	if (!sink->json) {
		bool is_own = strcmp(key, "machine") == 0;

		table.busy |= busy;
		snprintf(line, sizeof(line),
			 "%s%s, %u cpus, Linux %s, hugepages %s%s%s%s",
			 is_own ? "" : "Listener: ", machine->cpu,
			 machine->cpus, machine->kernel,
			 machine->hugepages ? "yes" : "no", is_own ? ", " : "",
			 is_own ? date : "", is_own ? ", " PETAL_COMMIT : "");
		petal_table_wrap(out, "", line);
		if (*verdict)
			petal_table_wrap(out, "  ", verdict);
		return flush(out);
	}
	fprintf(out, "{\"%s\":{\"cpu\":", key);
	print_string(out, machine->cpu);
	print_key_count(out, "cpus", machine->cpus);
	print_key_string(out, "kernel", machine->kernel);
	print_key_bool(out, "hugepages", machine->hugepages);
	print_key_bool(out, "busy", busy);
	print_key_string(out, "verdict", verdict);
	print_key_string(out, "date", date);
	print_key_string(out, "commit", PETAL_COMMIT);
	fputs("}}\n", out);
	return flush(out);
}

int petal_row_machine_print(struct petal_row_sink *sink)
{
	struct petal_machine machine;

	petal_machine_read(&machine);
	return petal_row_host_print(sink, "machine", &machine);
}
