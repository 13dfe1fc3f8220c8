/* The file of this program, without what follows its segments (elf(5)). */
#define _GNU_SOURCE /* memmem, dl_iterate_phdr; link.h: ElfW */
#include "lib/system/program.h"

#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <link.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/system/file.h"

static const char path[] = "/proc/self/exe";

/* Appends bytes of the file up to `end`; fewer if it ends before. */
static int read_until(int fd, struct buf *out, size_t start, size_t end, struct error *err)
{
	while (out->length - start < end) {
		ssize_t got = file_read_more(out, fd, end - (out->length - start));

		if (got == 0)
			break;
		if (got < 0)
			return error_set(err, "cannot read '%s': %s", path, strerror(errno));
	}
	return 0;
}

static size_t segments_count(const char *bytes)
{
	ElfW(Ehdr) header;

	memcpy(&header, bytes, sizeof(header));
	return header.e_phnum;
}

/* False: its entry lies beyond the end. */
static bool segment_at(ElfW(Phdr) * out, size_t i, const char *bytes, size_t length)
{
	ElfW(Ehdr) header;
	size_t at;

	memcpy(&header, bytes, sizeof(header));
	at = header.e_phoff + i * sizeof(*out);
	if (at > length || length - at < sizeof(*out))
		return false;
	memcpy(out, bytes + at, sizeof(*out));
	return true;
}

/* End of the last segment; the segments' table is near the start of the file. */
static size_t segments_end(const char *bytes, size_t length)
{
	size_t end = 0;
	ElfW(Phdr) segment;

	for (size_t i = 0; i < segments_count(bytes); i++) {
		if (!segment_at(&segment, i, bytes, length))
			return SIZE_MAX;
		if (segment.p_offset + segment.p_filesz > end)
			end = segment.p_offset + segment.p_filesz;
	}
	return end ? end : SIZE_MAX;
}

/* Removes the reference to the table of sections, which is not there any more. */
static void forget_sections(char *bytes)
{
	ElfW(Ehdr) header;

	memcpy(&header, bytes, sizeof(header));
	header.e_shoff = 0;
	header.e_shnum = header.e_shstrndx = 0;
	memcpy(bytes, &header, sizeof(header));
}

int program_read(struct buf *out, struct error *err)
{
	enum { START = 4096 };
	size_t start = out->length, end;
	SCOPED(file_close) int fd = open(path, O_RDONLY | O_CLOEXEC);
	uint64_t size = 0;

	if (fd < 0)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	if (file_size(&size, path, err) < 0 || read_until(fd, out, start, START, err) < 0)
		return -1;
	if (size > START) {
		end = segments_end(out->data + start, START);
		if (read_until(fd, out, start, end < size ? end : (size_t)size, err) < 0)
			return -1;
		if (end < size)
			forget_sections(out->data + start);
	}
	return 0;
}

/* Each step is a bijection of a sum, so that no change of a single word is lost. The sums are
 * independent, as a multiplication takes several cycles. */
void program_checksum(char hex[DIGEST_HEX], const void *bytes, size_t length)
{
	enum { SUMS = 8 };
	static const uint64_t odd = 0x9e3779b97f4a7c15;
	uint64_t sums[SUMS] = { length }, words[SUMS];
	const char *at = bytes;

	while (length > 0) {
		size_t part = length < sizeof(words) ? length : sizeof(words);

		if (part < sizeof(words))
			memset(words, 0, sizeof(words));
		memcpy(words, at, part);
		for (size_t i = 0; i < SUMS; i++) {
			sums[i] = (sums[i] ^ words[i]) * odd;
			sums[i] ^= sums[i] >> 32;
		}
		at += part;
		length -= part;
	}
	for (size_t i = 0; i < SUMS / 2; i++)
		snprintf(hex + 16 * i, 17, "%016" PRIx64, sums[i] * odd ^ sums[i + SUMS / 2]);
}

void program_file_checksum(char hex[DIGEST_HEX], const char *file)
{
	int fd = open(file, O_RDONLY | O_CLOEXEC);
	void *bytes = MAP_FAILED;
	struct stat about;
	size_t size = 0;

	/* By its descriptor: qemu-user has another size for the path of the running program. */
	if (fd >= 0 && fstat(fd, &about) == 0)
		size = (size_t)about.st_size;
	if (size)
		bytes = mmap(NULL, size, PROT_READ, MAP_SHARED | MAP_POPULATE, fd, 0);
	hex[0] = '\0';
	if (bytes != MAP_FAILED) {
		program_checksum(hex, bytes, size);
		munmap(bytes, size);
	}
	file_close(&fd);
}

void program_own_checksum(char hex[DIGEST_HEX])
{
	program_file_checksum(hex, path);
}

/* The first segment of a type, within the program; false: it has none. */
static bool program_part(const struct buf *program, uint32_t type, const char **part,
			 size_t *length)
{
	ElfW(Phdr) segment;

	for (size_t i = 0; i < segments_count(program->data); i++)
		if (segment_at(&segment, i, program->data, program->length) &&
		    segment.p_type == type && segment.p_offset <= program->length &&
		    segment.p_filesz <= program->length - segment.p_offset) {
			*part = program->data + segment.p_offset;
			*length = segment.p_filesz;
			return true;
		}
	return false;
}

char *program_loader(const struct buf *program)
{
	const char *name;
	size_t length;

	return program_part(program, PT_INTERP, &name, &length) ? xstrndup(name, length) : NULL;
}

/* The names of versions are in the first segment that is loaded, before the code. */
unsigned program_glibc(const struct buf *program)
{
	static const char name[] = "GLIBC_2.";
	unsigned newest = 0;
	const char *at, *found;
	size_t left;

	if (!program_part(program, PT_LOAD, &at, &left))
		return 0;
	while ((found = memmem(at, left, name, strlen(name)))) {
		unsigned minor = 0;

		left -= (size_t)(found + strlen(name) - at);
		at = found + strlen(name);
		if (sscanf(at, "%3u", &minor) == 1 && minor > newest)
			newest = minor;
	}
	return newest;
}

char *program_relative(const char *name)
{
	char program[PATH_MAX];
	SCOPED_FREE char *found = NULL;
	ssize_t length = readlink(path, program, sizeof(program) - 1);

	if (length <= 0)
		return NULL;
	program[length] = '\0';
	found = path_sibling(program, name);
	return file_exists(found) ? TAKE(found) : NULL;
}

/* elf(5): three words, then name and content, each padded to four bytes. */
static void read_notes(const unsigned char *at, size_t left, char hex[DIGEST_HEX])
{
	ElfW(Nhdr) note;

	while (left >= sizeof(note)) {
		size_t name, whole;

		memcpy(&note, at, sizeof(note));
		name = slice_round_up(note.n_namesz, 4);
		whole = sizeof(note) + name + slice_round_up(note.n_descsz, 4);
		if (whole > left)
			return;
		if (note.n_type == NT_GNU_BUILD_ID && note.n_namesz == sizeof(ELF_NOTE_GNU) &&
		    memcmp(at + sizeof(note), ELF_NOTE_GNU, sizeof(ELF_NOTE_GNU)) == 0)
			for (size_t i = 0; i < note.n_descsz && 2 * i + 2 < DIGEST_HEX; i++)
				snprintf(hex + 2 * i, 3, "%02x",
					 (unsigned)at[sizeof(note) + name + i]);
		at += whole;
		left -= whole;
	}
}

static int look_into(struct dl_phdr_info *object, size_t size, void *hex)
{
	(void)size;
	for (size_t i = 0; i < object->dlpi_phnum; i++) {
		const ElfW(Phdr) *part = &object->dlpi_phdr[i];

		if (part->p_type == PT_NOTE)
			read_notes((const unsigned char *)(uintptr_t)(object->dlpi_addr +
								      part->p_vaddr),
				   part->p_memsz, hex);
	}
	return 1; /* the program comes first; libraries are skipped */
}

/* The linker's note is the cheapest to read. */
void program_build_id(char hex[DIGEST_HEX])
{
	hex[0] = '\0';
	dl_iterate_phdr(look_into, hex);
	if (!hex[0] && digest_file(hex, path, IGNORE_ERROR) < 0)
		hex[0] = '\0';
}

void program_build_id_of(char hex[DIGEST_HEX], const char *file)
{
	char start[4096]; /* has the notes */
	int fd = open(file, O_RDONLY | O_CLOEXEC);
	ssize_t got = fd < 0 ? -1 : pread(fd, start, sizeof(start), 0);
	size_t length = got > 0 ? (size_t)got : 0;
	ElfW(Phdr) part;

	hex[0] = '\0';
	file_close(&fd);
	if (length < sizeof(ElfW(Ehdr)))
		return;
	for (size_t i = 0; i < segments_count(start) && segment_at(&part, i, start, length); i++)
		if (part.p_type == PT_NOTE && part.p_offset <= length &&
		    part.p_filesz <= length - part.p_offset)
			read_notes((unsigned char *)start + part.p_offset, part.p_filesz, hex);
}
