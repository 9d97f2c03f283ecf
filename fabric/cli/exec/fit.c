/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/exec/fit.h"

#include <fcntl.h>
#include <link.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#define SCRIPTS_MAX 5u   /* in a row, as in the kernel */
#define FIRST_BYTES 256u /* of a script, which the kernel reads */

static bool is_program(const char *path)
{
	struct stat file;

	return stat(path, &file) == 0 && S_ISREG(file.st_mode) &&
	       access(path, X_OK) == 0;
}

static bool find(const char *name, char path[PATH_MAX])
{
	const char *at = getenv("PATH");

	if (strchr(name, '/') != NULL)
		return snprintf(path, PATH_MAX, "%s", name) < PATH_MAX &&
		       is_program(path);
	for (at = at == NULL ? "/bin:/usr/bin" : at;; at++) {
		int length = (int)strcspn(at, ":");

		if (snprintf(path, PATH_MAX, "%.*s%s%s", length, at,
			     length == 0 ? "" : "/", name) < PATH_MAX &&
		    is_program(path))
			return true;
		at += length;
		if (*at == '\0')
			return false;
	}
}

/* @line follows "#!". The program env only finds the interpreter. */
static bool find_interpreter(char *line, char path[PATH_MAX])
{
	char *rest, *word;

	line[strcspn(line, "\n")] = '\0';
	word = strtok_r(line, " \t", &rest);
	if (word != NULL && strcmp(basename(word), "env") == 0) {
		do
			word = strtok_r(NULL, " \t", &rest);
		while (word != NULL &&
		       (word[0] == '-' || strchr(word, '=') != NULL));
	}
	return word != NULL && find(word, path);
}

static bool read_at(int fd, void *to, size_t bytes, uint64_t offset)
{
	return offset <= INT64_MAX &&
	       pread(fd, to, bytes, (off_t)offset) == (ssize_t)bytes;
}

/* Returns 1 with the path of the loader, 0 if there is none, or -1 if the file is damaged. */
static int read_loader(int fd, const ElfW(Ehdr) * head, char loader[PATH_MAX])
{
	ElfW(Phdr) part;

	for (unsigned i = 0; i < head->e_phnum; i++) {
		if (!read_at(fd, &part, sizeof(part),
			     head->e_phoff + i * sizeof(part)))
			return -1;
		if (part.p_type != PT_INTERP)
			continue;
		if (part.p_filesz >= PATH_MAX ||
		    !read_at(fd, loader, part.p_filesz, part.p_offset))
			return -1;
		loader[part.p_filesz] = '\0';
		return 1;
	}
	return 0;
}

static bool is_go(int fd, const ElfW(Ehdr) * head)
{
	static const char mark[] = ".go.buildinfo";
	ElfW(Shdr) names, section;
	char name[sizeof(mark)];

	if (!read_at(fd, &names, sizeof(names),
		     head->e_shoff + head->e_shstrndx * sizeof(names)))
		return false;
	for (unsigned i = 0; i < head->e_shnum; i++) {
		if (read_at(fd, &section, sizeof(section),
			    head->e_shoff + i * sizeof(section)) &&
		    read_at(fd, name, sizeof(name),
			    names.sh_offset + section.sh_name) &&
		    memcmp(name, mark, sizeof(mark)) == 0)
			return true;
	}
	return false;
}

/* The library was built for the machine and the loader of petal itself. */
static bool read_own(ElfW(Ehdr) * head, char loader[PATH_MAX])
{
	int fd = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
	bool is_read = fd >= 0 && read_at(fd, head, sizeof(*head), 0) &&
		       read_loader(fd, head, loader) > 0;

	if (fd >= 0)
		close(fd);
	return is_read;
}

static void judge_elf(int fd, struct cli_fit *fit)
{
	char loader[PATH_MAX], own_loader[PATH_MAX];
	ElfW(Ehdr) head, own;
	int found;

	if (!read_at(fd, &head, sizeof(head), 0) || !read_own(&own, own_loader))
		return;
	if (head.e_ident[EI_CLASS] != own.e_ident[EI_CLASS] ||
	    head.e_machine != own.e_machine) {
		fit->obstacle = "is built for another architecture";
		fit->is_foreign = true;
		return;
	}
	found = read_loader(fd, &head, loader);
	fit->is_foreign = found > 0 &&
			  strcmp(basename(loader), basename(own_loader)) != 0;
	if (is_go(fd, &head))
		fit->obstacle = "is written in Go";
	else if (fit->is_foreign)
		fit->obstacle = "uses another C library";
	else if (found == 0 &&
		 strcmp(basename(fit->path), basename(own_loader)) != 0)
		fit->obstacle = "is linked statically";
}

/* The loader ignores LD_PRELOAD if an exec gives the process more rights. */
static const char *privilege_of(const char *path)
{
	struct statvfs mount;
	struct stat file;

	if (stat(path, &file) < 0 ||
	    prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) > 0 ||
	    (statvfs(path, &mount) == 0 && (mount.f_flag & ST_NOSUID)))
		return NULL;
	if ((file.st_mode & S_ISUID) && file.st_uid != getuid())
		return "is setuid";
	if ((file.st_mode & S_ISGID) && file.st_gid != getgid())
		return "is setgid";
	if (getuid() != 0 && getxattr(path, "security.capability", NULL, 0) > 0)
		return "has file capabilities";
	return NULL;
}

void cli_fit_judge(const char *command, struct cli_fit *ret_fit)
{
	bool is_found;

	*ret_fit = (struct cli_fit){ 0 };
	is_found = find(command, ret_fit->path);
	for (unsigned i = 0; is_found && i <= SCRIPTS_MAX; i++) {
		int fd = open(ret_fit->path, O_RDONLY | O_CLOEXEC);
		char first[FIRST_BYTES + 1] = "";

		if (fd >= 0 && read(fd, first, FIRST_BYTES) > SELFMAG &&
		    memcmp(first, ELFMAG, SELFMAG) == 0)
			judge_elf(fd, ret_fit);
		if (fd >= 0)
			close(fd);
		if (first[0] == '#' && first[1] == '!') {
			is_found = find_interpreter(first + 2, ret_fit->path);
			continue;
		}
		if (ret_fit->obstacle == NULL)
			ret_fit->obstacle = privilege_of(ret_fit->path);
		return;
	}
}
