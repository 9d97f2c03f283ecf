/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/doctor/doctor.h"

#include <assert.h>
#include <stddef.h>

#include "fabric/cli/doctor/check.h"
#include "fabric/config/settings.h"

/* In the order in which petald would meet the faults. */
static const struct doctor_check *const topics[] = {
	doctor_setup,    doctor_service, doctor_kernel,  doctor_limits,
	doctor_memory,   doctor_disk,    doctor_network, doctor_front,
	doctor_firewall, doctor_rdma,    doctor_router,  doctor_cpu,
	doctor_logout,
};

static void examine(const struct doctor_host *host,
		    const struct doctor_check *check,
		    struct doctor_finding *finding)
{
	*finding = (struct doctor_finding){ .name = check->name,
					    .state = DOCTOR_HEALTHY };
	if (check->needs_config && !host->has_config)
		doctor_say(finding, DOCTOR_HIDDEN,
			   "there is no configuration to go by");
	else
		check->look(host, finding);
	/* A check may say an effect before it finds that all is well. */
	if (finding->state > DOCTOR_ADVICE)
		finding->effect[0] = finding->command[0] = '\0';
	/* Names in files may hold anything. */
	petal_settings_clean(finding->what);
	petal_settings_clean(finding->effect);
	petal_settings_clean(finding->command);
}

unsigned doctor_examine(const struct doctor_host *host,
			struct doctor_finding ret_findings[DOCTOR_FINDINGS_MAX])
{
	unsigned count = 0;

	for (unsigned i = 0; i < sizeof(topics) / sizeof(topics[0]); i++) {
		for (const struct doctor_check *check = topics[i];
		     check->name != NULL; check++) {
			assert(count < DOCTOR_FINDINGS_MAX);
			examine(host, check, &ret_findings[count++]);
		}
	}
	return count;
}
