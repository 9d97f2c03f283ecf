/* SPDX-License-Identifier: Apache-2.0 */
/* The faults of a run. Either the rules pick them, or a plan lists them. */
#include "actors/sched/simulated.h"
#include "topology/sim/private.h"

#define DOWN_NS PETAL_MS(100)
#define FOR_NONE UINT64_MAX

int sim_fault_compare(const void *first, const void *second)
{
	const struct sim_fault *a = first, *b = second;
	const uint64_t as[] = { a->from, a->to, a->type, a->number, a->kind };
	const uint64_t bs[] = { b->from, b->to, b->type, b->number, b->kind };

	for (size_t i = 0; i < sizeof(as) / sizeof(as[0]); i++) {
		if (as[i] != bs[i])
			return as[i] < bs[i] ? -1 : 1;
	}
	return 0;
}

static const struct sim_fault *planned(const struct petal_sim *sim,
				       struct sim_fault fault,
				       enum petal_fault_kind kind)
{
	const struct sim_faults *faults = &sim->plan.faults;

	fault.kind = kind;
	return faults->count ? bsearch(&fault, faults->at, faults->count,
				       sizeof(fault), sim_fault_compare)
			     : NULL;
}

/* ---- messages ---- */

static uint64_t type_count(struct sim_way *way, uint32_t type)
{
	struct sim_count *types;

	for (size_t i = 0; i < way->type_count; i++) {
		if (way->types[i].type == type)
			return ++way->types[i].count;
	}
	types = sim_grow(way->types, way->type_count, sizeof(*types));
	if (!types) {
		sim_lack(way->from->sim);
		return 0;
	}
	way->types = types;
	types[way->type_count++] = (struct sim_count){ type, 1 };
	return 1;
}

static bool names_actor(const char *pattern)
{
	return strchr(pattern, '@') != strrchr(pattern, '@');
}

static bool is_actor(const char *pattern, const struct sim_process *process,
		     struct petal_address address)
{
	char name[PETAL_SCHED_NAME_BYTES + SIM_NAME_BYTES];

	if (!names_actor(pattern))
		return true;
	snprintf(name, sizeof(name), "%s@%s",
		 process->sched ? petal_sched_name_of(process->sched, address)
				: "",
		 process->name);
	return petal_fault_matches(pattern, name);
}

static bool is_process(const char *pattern, const struct sim_process *process)
{
	return petal_fault_matches(
		names_actor(pattern) ? strchr(pattern, '@') + 1 : pattern,
		process->name);
}

static void rules_pick(struct sim_way *way, struct petal_address from,
		       struct petal_address to,
		       struct petal_fault_effect *effect)
{
	struct petal_sim *sim = way->from->sim;

	for (size_t i = 0; i < sim->rule_count; i++) {
		const struct petal_fault *rule = &sim->rules[i];

		if (i == way->pick_count) {
			uint64_t *picks =
				sim_grow(way->picks, i, sizeof(*picks));

			if (!picks) {
				sim_lack(sim);
				return;
			}
			way->picks = picks;
			picks[way->pick_count++] =
				is_process(rule->from, way->from) &&
						is_process(rule->to, way->to)
					? 0
					: FOR_NONE;
		}
		if (way->picks[i] != FOR_NONE &&
		    petal_fault_is_on(rule, petal_sim_now_ns(sim)) &&
		    is_actor(rule->from, way->from, from) &&
		    is_actor(rule->to, way->to, to) &&
		    petal_fault_pick(rule, sim->plan.seed, way->key,
				     ++way->picks[i], effect))
			record_rule(sim, rule, true);
	}
}

static void plan_pick(const struct petal_sim *sim, struct sim_fault message,
		      struct petal_fault_effect *effect)
{
	const struct sim_fault *delay =
		planned(sim, message, PETAL_FAULT_DELAY);
	const struct sim_fault *aside =
		planned(sim, message, PETAL_FAULT_REORDER);

	effect->is_dropped = planned(sim, message, PETAL_FAULT_DROP) != NULL;
	effect->is_repeated = planned(sim, message, PETAL_FAULT_REPEAT) != NULL;
	effect->damage = planned(sim, message, PETAL_FAULT_DAMAGE) != NULL;
	effect->delay_ns = delay ? delay->ns : 0;
	effect->aside_ns = aside ? aside->ns : 0;
}

static void happen(struct petal_sim *sim, struct sim_fault fault,
		   enum petal_fault_kind kind, uint64_t ns)
{
	fault.kind = kind;
	fault.ns = ns;
	record_fault(sim, fault);
}

void fate_decide(struct sim_way *way, uint32_t type, struct petal_address from,
		 struct petal_address to, struct sim_fate *fate)
{
	struct petal_sim *sim = way->from->sim;
	struct petal_fault_effect *effect = &fate->effect;
	const struct sim_fault message = { .from = way->from->id,
					   .to = way->to->id,
					   .type = type,
					   .number = type_count(way, type) };
	uint64_t luck = petal_mix(
		petal_mix(petal_mix(sim->plan.seed) + way->key + type) +
		message.number);

	if (sim->plan.mode == SIM_RULES) {
		effect->delay_ns = luck % (sim->more_ns + 1);
		/* People read these times. */
		if (sim->more_ns >= PETAL_US(100))
			effect->delay_ns -= effect->delay_ns % PETAL_US(1);
		rules_pick(way, from, to, effect);
	} else {
		plan_pick(sim, message, effect);
	}
	if (effect->is_dropped) {
		*effect = (struct petal_fault_effect){ .is_dropped = true };
		happen(sim, message, PETAL_FAULT_DROP, 0);
		return;
	}
	if (effect->delay_ns || sim->plan.mode == SIM_SEARCH)
		happen(sim, message, PETAL_FAULT_DELAY, effect->delay_ns);
	if (effect->aside_ns)
		happen(sim, message, PETAL_FAULT_REORDER, effect->aside_ns);
	if (effect->is_repeated)
		happen(sim, message, PETAL_FAULT_REPEAT, 0);
	if (effect->damage) {
		effect->damage = petal_mix(luck) | 1;
		happen(sim, message, PETAL_FAULT_DAMAGE, 0);
	}
}

/* ---- cuts and crashes ---- */

static void cut_say(struct petal_sim *sim, const struct petal_fault *rule,
		    const char *what)
{
	record_alarm(sim, SIM_NOBODY, "the link between %.24s and %.24s %s",
		     rule->from, rule->to[0] ? rule->to : "all others", what);
}

static void cut_end(void *arg, const void *bytes, size_t length)
{
	const struct petal_fault *rule = bytes;
	struct petal_sim *sim = arg;
	size_t i = 0;

	(void)length;
	sim_event_begin(sim);
	while (strcmp(sim->cuts[i].from, rule->from) != 0 ||
	       strcmp(sim->cuts[i].to, rule->to) != 0)
		i++;
	sim->cuts[i] = sim->cuts[--sim->cut_count];
	cut_say(sim, rule, "returns");
	network_cut(sim);
	store_cut(sim);
}

static int rule_add(struct petal_sim *sim, struct petal_fault **rules,
		    size_t *count, const struct petal_fault *rule)
{
	struct petal_fault *grown = sim_grow(*rules, *count, sizeof(*rule));

	if (!grown)
		return sim_lack(sim);
	*rules = grown;
	grown[(*count)++] = *rule;
	return 0;
}

/* A rule that names nobody would let each run pass. */
static bool is_known(struct petal_sim *sim, const struct petal_fault *rule,
		     const char *pattern)
{
	char text[PETAL_FAULT_TEXT_BYTES];

	for (const struct sim_process *process = sim->first; process;
	     process = process->next) {
		if (is_process(pattern, process))
			return true;
	}
	petal_fault_format(rule, text);
	sim_misuse(
		sim, -EINVAL,
		"the rule '%.200s' names '%s': "
		"expected a node or a process that exists when the rule begins",
		text, pattern);
	return false;
}

static void cut_begin(struct petal_sim *sim, const struct petal_fault *rule)
{
	if (rule_add(sim, &sim->cuts, &sim->cut_count, rule))
		return;
	cut_say(sim, rule, "is cut");
	if (rule->for_ns != PETAL_CLOCK_NEVER)
		sim_after(sim, rule->for_ns, cut_end, sim, rule, sizeof(*rule));
	network_cut(sim);
}

/* A host loses its links and its router, too. */
static void crash(struct petal_sim *sim, const struct petal_fault *rule)
{
	struct petal_fault cut = { .kind = PETAL_FAULT_CUT,
				   .for_ns = rule->for_ns == PETAL_CLOCK_NEVER
						     ? DOWN_NS
						     : rule->for_ns };
	bool is_host = !strchr(rule->to, '@');

	if (is_host) {
		strcpy(cut.from, rule->to);
		cut_begin(sim, &cut);
	}
	for (struct sim_process *process = sim->first; process;
	     process = process->next) {
		if (is_process(rule->to, process))
			sim_crash(process, cut.for_ns, is_host);
	}
}

static void rule_begin(void *arg, const void *bytes, size_t length)
{
	const struct petal_fault *rule = bytes;
	struct petal_sim *sim = arg;
	struct sim_fault fault = { .kind = rule->kind,
				   .number = rule->at_ns,
				   .ns = rule->for_ns };

	(void)length;
	sim_event_begin(sim);
	if (!is_known(sim, rule, rule->from) ||
	    !is_known(sim, rule, rule->to) || rule->kind < PETAL_FAULT_CUT)
		return;
	fault.from = record_name(sim->record, rule->from);
	fault.to = record_name(sim->record, rule->to);
	if (sim->plan.mode == SIM_REPLAY && !planned(sim, fault, fault.kind))
		return;
	record_fault(sim, fault);
	record_hash(sim, petal_fault_way(rule->from, rule->to));
	record_rule(sim, rule, true);
	if (rule->kind == PETAL_FAULT_CRASH)
		crash(sim, rule);
	else
		cut_begin(sim, rule);
}

int petal_sim_faults(struct petal_sim *sim, const char *rules)
{
	char why[PETAL_FAULT_TEXT_BYTES];
	struct petal_fault rule;
	int err;

	while ((err = petal_fault_parse(&rules, &rule, why)) == 0) {
		uint64_t delay_ns = rule.at_ns;

		record_rule(sim, &rule, false);
		rule.at_ns += petal_sim_now_ns(sim);
		if (rule.kind < PETAL_FAULT_CUT &&
		    rule_add(sim, &sim->rules, &sim->rule_count, &rule))
			return -ENOMEM;
		sim_after(sim, delay_ns, rule_begin, sim, &rule, sizeof(rule));
	}
	return err < 0 ? sim_misuse(sim, err, "%s", why) : 0;
}
