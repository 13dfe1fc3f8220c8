/* The dstrain binaries that can be uploaded to hosts: the running binary, and static builds of the
 * same sources, which need no C library. */
#include "lib/provision/upload/provision_program.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/utsname.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/stream/gzip.h"
#include "lib/system/file.h"
#include "lib/system/program.h"

enum { MOST_BYTES = 1 << 30 };
enum { OLDEST_GLIBC = 34 }; /* the sources need glibc 2.34 */

/* Architectures for which dstrain can be built. */
static const char *const machines[] = { "x86_64", "aarch64" };

static struct provision_program *push(struct provision_programs *programs, const char *machine)
{
	struct provision_program *program = &programs->entries[programs->count++];

	snprintf(program->machine, sizeof(program->machine), "%s", machine);
	pthread_mutex_init(&program->lock, NULL);
	return program;
}

/* Names a build without reading it, which takes milliseconds: most runs need no other than this. */
static void name_static(struct provision_program *program, const char *build,
			const struct stat *about)
{
	SCOPED_FREE char *name = xasprintf(
		"%s %s %lld %lld.%09ld", program->machine, build, (long long)about->st_size,
		(long long)about->st_mtim.tv_sec, about->st_mtim.tv_nsec);

	digest_bytes(program->digest, name, strlen(name));
}

/* Adds the static program for a machine, if there is one from the same sources. */
static void find_static(struct provision_programs *programs, const char *machine)
{
	/* Installed, and in the source tree. */
	static const char *const places[] = { "../lib/dstrain", "../build/hosts" };
	char own[DIGEST_HEX], other[DIGEST_HEX] = "";

	program_build_id(own);
	for (size_t i = 0; i < ARRAY_SIZE(places); i++) {
		SCOPED_FREE char *name = path_join(places[i], machine),
				 *path = program_relative(name);
		struct stat about;

		if (path)
			program_build_id_of(other, path);
		if (path && strcmp(own, other) == 0 && stat(path, &about) == 0) {
			struct provision_program *program = push(programs, machine);

			program->path = xstrdup(path);
			program->bytes = (uint64_t)about.st_size;
			name_static(program, own, &about);
			return;
		}
	}
}

void provision_programs_find(struct provision_programs *out, const char *path,
			     const struct buf *content, const char digest[DIGEST_HEX])
{
	struct provision_programs programs = {
		.entries = xcalloc(1 + ARRAY_SIZE(machines), sizeof(*programs.entries)),
		.loader = program_loader(content),
		.glibc = program_glibc(content),
	};
	struct provision_program *first;
	struct utsname here;

	uname(&here);
	first = push(&programs, here.machine);
	first->path = xstrdup(path);
	first->content = *content;
	first->bytes = content->length;
	memcpy(first->digest, digest, sizeof(first->digest));
	program_checksum(first->checksum, content->data, content->length);
	for (size_t i = 0; i < ARRAY_SIZE(machines); i++)
		if (programs.loader || strcmp(machines[i], first->machine) != 0)
			find_static(&programs, machines[i]);
	*out = programs;
}

/* Prefers the running binary, which can load libraries, if the host can run it. Without getconf
 * that cannot be checked in advance, so a static binary is chosen if there is one. */
void provision_programs_ask(const struct provision_programs *programs, struct buf *script)
{
	const struct provision_program *own = &programs->entries[0];

	buf_addf(script, "dstrain_m=$(uname -m) dstrain_l=$(getconf GNU_LIBC_VERSION 2>/dev/null)\n"
			 "printf '%%s\\n' \"$dstrain_m\" \"$dstrain_l\"\n"
			 "dstrain_l=${dstrain_l#glibc 2.} dstrain_p=\n"
			 "case $dstrain_m in\n");
	for (size_t i = 1; i < programs->count; i++)
		buf_addf(script, "%s) dstrain_p=%s dstrain_b=%llu ;;\n",
			 programs->entries[i].machine, programs->entries[i].digest,
			 (unsigned long long)programs->entries[i].bytes);
	buf_addf(script, "esac\n[ \"$dstrain_m\" = %s ] && ", own->machine);
	if (programs->loader)
		buf_addf(script,
			 "[ -e %s ] && { [ -z \"$dstrain_l$dstrain_p\" ] ||\n"
			 "[ \"${dstrain_l%%%%.*}\" -ge %u ]; } 2>/dev/null && ",
			 programs->loader, programs->glibc);
	buf_addf(script, "dstrain_p=%s dstrain_b=%llu\n", own->digest,
		 (unsigned long long)own->bytes);
}

static void explain(const struct provision_programs *programs, const struct host *host,
		    const struct provision_reply *reply, struct error *err)
{
	const char *machine = reply->machine;
	bool known = false;

	for (size_t i = 0; i < ARRAY_SIZE(machines); i++)
		known |= strcmp(machine, machines[i]) == 0;
	if (strcmp(machine, programs->entries[0].machine) == 0)
		error_set(err,
			  "%s: this dstrain binary needs glibc 2.%u, but the host has %s; run "
			  "`make hosts` in the dstrain source tree to build a static binary",
			  host->name, programs->glibc, reply->glibc[0] ? reply->glibc : "none");
	else if (known)
		error_set(err,
			  "%s: no dstrain binary of this version for architecture %s; run `make "
			  "hosts ARCH=%s` in the dstrain source tree to build it",
			  host->name, machine, machine);
	else
		error_set(err, "%s: unsupported architecture %s; run without this host", host->name,
			  machine);
}

struct provision_program *provision_programs_chosen(const struct provision_programs *programs,
						    const struct host *host,
						    const struct provision_reply *reply,
						    struct error *err)
{
	struct provision_program *chosen = NULL;

	for (size_t i = 0; i < programs->count; i++)
		if (strcmp(programs->entries[i].digest, reply->digest) == 0)
			chosen = &programs->entries[i];
	if (!chosen) {
		explain(programs, host, reply, err);
		return NULL;
	}
	pthread_mutex_lock(&chosen->lock);
	if (!chosen->checksum[0])
		program_file_checksum(chosen->checksum, chosen->path);
	pthread_mutex_unlock(&chosen->lock);
	return chosen;
}

bool provision_program_loads(const struct provision_programs *programs,
			     const struct provision_program *program)
{
	return !programs->loader || program == &programs->entries[0];
}

void provision_programs_explain_static(const struct provision_programs *programs,
				       const struct host *host, const struct provision_reply *reply,
				       struct error *why)
{
	unsigned glibc = 0;

	sscanf(reply->glibc, "glibc 2.%3u", &glibc);
	if (glibc < OLDEST_GLIBC)
		error_set(why,
			  "GPUs need glibc 2.%d or later, so use a newer system or a container "
			  "there, such as Ubuntu 22.04 or RHEL 9",
			  OLDEST_GLIBC);
	else if (strcmp(reply->machine, programs->entries[0].machine) != 0)
		error_set(
			why,
			"to use its GPUs, install dstrain on an %s machine and start the run there",
			reply->machine);
	else if (glibc < programs->glibc)
		error_set(
			why,
			"this build needs glibc 2.%u, so to use the GPUs, build dstrain on Debian "
			"12 or on that host",
			programs->glibc);
	else
		error_set(why, "to use its GPUs, build dstrain on that host, which lacks %s",
			  programs->loader);
	error_prefix(why,
		     "%s: this host (%s, %s) can only run the static dstrain binary, which has no "
		     "GPU support",
		     host->name, reply->machine, reply->glibc[0] ? reply->glibc : "no glibc");
}

const struct buf *provision_program_packed(struct provision_program *program, struct error *err)
{
	SCOPED_BUF struct buf file = { 0 };
	const struct buf *content = &program->content;
	int status = 0;

	pthread_mutex_lock(&program->lock);
	if (!program->packed.length) {
		if (!content->length) {
			status = file_read(&file, program->path, MOST_BYTES, err);
			content = &file;
		}
		if (status == 0)
			gzip_pack(&program->packed, content->data, content->length);
	}
	pthread_mutex_unlock(&program->lock);
	return status < 0 ? NULL : &program->packed;
}

void provision_programs_release(struct provision_programs *programs)
{
	for (size_t i = 0; i < programs->count; i++) {
		struct provision_program *program = &programs->entries[i];

		pthread_mutex_destroy(&program->lock);
		buf_release(&program->packed);
		free(program->path);
	}
	free(programs->entries);
	free(programs->loader);
	*programs = (struct provision_programs){ 0 };
}
