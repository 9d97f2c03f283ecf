/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers shm/kernel/cgroup.h: which limit counts, in trees of files that look like /proc
 * and /sys with control groups of version 1, of version 2, and of both. The trees
 * are of a service, of a container, and of a machine without limits.
 */
#include "tests/check.h"

#include <sys/stat.h>

#include "shm/kernel/cgroup.h"

#define MIB (UINT64_C(1) << 20)
#define MOUNT_V2 "30 23 0:26 %s /sys/fs/cgroup rw - cgroup2 cgroup rw\n"
#define MOUNT_V1                                                      \
	"31 23 0:27 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n" \
	"32 23 0:28 %s /sys/fs/cgroup/memory rw shared:9 - cgroup cgroup rw,memory\n"

static char *root;

static int begin(void **state)
{
	(void)state;
	root = petal_test_tmpdir();
	return 0;
}

static int end(void **state)
{
	(void)state;
	petal_test_tmpdir_remove(root);
	return 0;
}

/* With the directories above it. */
__attribute__((format(printf, 2, 3))) static void put(const char *path,
						      const char *format, ...)
{
	char whole[512];
	va_list args;
	FILE *file;

	snprintf(whole, sizeof(whole), "%s/%s", root, path);
	for (char *at = whole + strlen(root) + 1; (at = strchr(at, '/'));
	     at++) {
		*at = '\0';
		mkdir(whole, 0700);
		*at = '/';
	}
	file = fopen(whole, "w");
	assert_non_null(file);
	va_start(args, format);
	vfprintf(file, format, args);
	va_end(args);
	fclose(file);
}

static void put_v2(const char *group, const char *max, uint64_t current,
		   uint64_t file_bytes)
{
	char path[256];

	snprintf(path, sizeof(path), "sys/fs/cgroup%s/memory.max", group);
	put(path, "%s\n", max);
	snprintf(path, sizeof(path), "sys/fs/cgroup%s/memory.current", group);
	put(path, "%" PRIu64 "\n", current);
	snprintf(path, sizeof(path), "sys/fs/cgroup%s/memory.stat", group);
	put(path,
	    "anon 1\nfile 99999999999\ninactive_anon 5\n"
	    "active_file 0\ninactive_file %" PRIu64 "\n",
	    file_bytes);
}

static void put_v1(const char *group, uint64_t limit, uint64_t usage,
		   uint64_t file_bytes)
{
	char path[256];

	snprintf(path, sizeof(path),
		 "sys/fs/cgroup/memory%s/memory.limit_in_bytes", group);
	put(path, "%" PRIu64 "\n", limit);
	snprintf(path, sizeof(path),
		 "sys/fs/cgroup/memory%s/memory.usage_in_bytes", group);
	put(path, "%" PRIu64 "\n", usage);
	snprintf(path, sizeof(path), "sys/fs/cgroup/memory%s/memory.stat",
		 group);
	put(path,
	    "inactive_file 77\ntotal_inactive_file 0\n"
	    "total_active_file %" PRIu64 "\n",
	    file_bytes);
}

static void left__own_group_limits(void **state)
{
	(void)state;
	put("proc/self/cgroup", "0::/system.slice/petald.service\n");
	put("proc/self/mountinfo", MOUNT_V2, "/");
	put_v2("/system.slice/petald.service", "50331648", 10 * MIB, 4 * MIB);
	put_v2("/system.slice", "max", 900 * MIB, 0);
	assert_int_equal(cgroup_memory_left(root), 42 * MIB);
}

static void left__group_above_limits_too(void **state)
{
	(void)state;
	put("proc/self/cgroup", "0::/pod/petal\n");
	put("proc/self/mountinfo", MOUNT_V2, "/");
	put_v2("/pod/petal", "104857600", 10 * MIB, 0);
	put_v2("/pod", "104857600", 80 * MIB, 0);
	assert_int_equal(cgroup_memory_left(root), 20 * MIB);
}

static void left__full_group_has_none(void **state)
{
	(void)state;
	put("proc/self/cgroup", "0::/a\n");
	put("proc/self/mountinfo", MOUNT_V2, "/");
	put_v2("/a", "1048576", 2 * MIB, 0);
	assert_int_equal(cgroup_memory_left(root), 0);
}

/* Without a namespace the path is the host's, and the mount begins at our group. */
static void left__container_with_the_path_of_its_host(void **state)
{
	(void)state;
	put("proc/self/cgroup", "0::/docker/c0ffee\n");
	put("proc/self/mountinfo", MOUNT_V2, "/docker/c0ffee");
	put_v2("", "67108864", 0, 0);
	assert_int_equal(cgroup_memory_left(root), 64 * MIB);
}

/* A path that leads out of the mount says only that its root is above us. */
static void left__path_outside_of_the_mount(void **state)
{
	(void)state;
	put("proc/self/cgroup", "0::/../other\n");
	put("proc/self/mountinfo", MOUNT_V2, "/");
	put_v2("", "67108864", 0, 0);
	assert_int_equal(cgroup_memory_left(root), 64 * MIB);
}

static void left__version_1(void **state)
{
	(void)state;
	put("proc/self/cgroup", "5:cpu,cpuacct:/else\n4:memory:/jobs/one\n");
	put("proc/self/mountinfo", MOUNT_V1, "/");
	put_v1("/jobs/one", 96 * MIB, 40 * MIB, 8 * MIB);
	put_v1("/jobs", INT64_MAX / 4096 * 4096, 40 * MIB, 0);
	assert_int_equal(cgroup_memory_left(root), 64 * MIB);
}

/* systemd's hybrid: version 2 is mounted, too, without controllers. */
static void left__both_versions(void **state)
{
	(void)state;
	put("proc/self/cgroup", "4:memory:/one\n0::/one\n");
	put("proc/self/mountinfo",
	    MOUNT_V1
	    "33 23 0:29 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n",
	    "/");
	put("sys/fs/cgroup/unified/one/cgroup.procs", "1\n");
	put_v1("/one", 16 * MIB, 0, 0);
	assert_int_equal(cgroup_memory_left(root), 16 * MIB);
}

static void left__usual_mount_needs_no_mountinfo(void **state)
{
	(void)state;
	put("proc/self/cgroup", "0::/one\n");
	put_v2("/one", "67108864", 0, 0);
	assert_int_equal(cgroup_memory_left(root), 64 * MIB);
	put("proc/self/cgroup", "4:memory:/one\n0::/\n");
	put_v1("/one", 16 * MIB, 0, 0);
	assert_int_equal(cgroup_memory_left(root), 16 * MIB);
}

static void left__mount_with_a_blank(void **state)
{
	(void)state;
	put("proc/self/cgroup", "0::/a b\n");
	put("proc/self/mountinfo",
	    "30 23 0:26 / /sys/fs/control\\040groups rw - cgroup2 c rw\n");
	put("sys/fs/control groups/a b/memory.max", "4096\n");
	put("sys/fs/control groups/a b/memory.current", "0\n");
	assert_int_equal(cgroup_memory_left(root), 4096);
}

static void left__no_limit_that_we_can_read(void **state)
{
	(void)state;
	assert_true(cgroup_memory_left(root) == UINT64_MAX);
	put("proc/self/cgroup", "0::/a\nnonsense\n:\n");
	assert_true(cgroup_memory_left(root) == UINT64_MAX);
	put("proc/self/mountinfo", "short\n - \n" MOUNT_V2, "/");
	assert_true(cgroup_memory_left(root) == UINT64_MAX);
	put_v2("/a", "max", 5 * MIB, 0);
	assert_true(cgroup_memory_left(root) == UINT64_MAX);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(left__own_group_limits, begin,
						end),
		cmocka_unit_test_setup_teardown(left__group_above_limits_too,
						begin, end),
		cmocka_unit_test_setup_teardown(left__full_group_has_none,
						begin, end),
		cmocka_unit_test_setup_teardown(
			left__container_with_the_path_of_its_host, begin, end),
		cmocka_unit_test_setup_teardown(left__path_outside_of_the_mount,
						begin, end),
		cmocka_unit_test_setup_teardown(left__version_1, begin, end),
		cmocka_unit_test_setup_teardown(left__both_versions, begin,
						end),
		cmocka_unit_test_setup_teardown(
			left__usual_mount_needs_no_mountinfo, begin, end),
		cmocka_unit_test_setup_teardown(left__mount_with_a_blank, begin,
						end),
		cmocka_unit_test_setup_teardown(left__no_limit_that_we_can_read,
						begin, end),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
