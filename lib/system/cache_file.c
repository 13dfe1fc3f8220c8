/*
 * Derived files. An entry (cache_space.h) is named by the SHA-256 of the key and the stamps of the
 * sources. Its seal is written last, after fsync, and holds the file's own stamp and a digest of
 * both its ends. A file that is incomplete or was modified does not match its seal.
 */
#define _GNU_SOURCE /* flock, memfd_create, O_TMPFILE, mkostemp */
#include "lib/system/cache_file.h"

#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/system/cache.h"
#include "lib/system/cache_space.h"
#include "lib/system/clock.h"
#include "lib/system/digest_cache.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/spool.h"
#include "lib/system/stop.h"

enum { END_BYTES = 1 << 16, SEAL_BYTES = 192 };
enum { UNCHECKED_BYTES = 1 << 20 }; /* measuring the free memory costs more than writing these */
enum { FORECAST_BYTES = 16 << 20 }; /* input between two extrapolations of the final size */

#define WRITING ": writing the result" /* replaces the figures once the sources are read */

#define QUIET_S	 1.0   /* shorter conversions show no progress */
#define STATUS_S 0.2   /* interval of progress reports */
#define LOOK_S	 0.005 /* polling interval of the lock */

struct cache_writer {
	const struct cache_request *request;
	const char *name;
	struct file_stamp *stamps; /* [source_count] */
	uint64_t total;		   /* size of the sources */
	char *cache;		   /* the cache's directory; may be NULL */
	const char *dir;	   /* directory of the spools; NULL: memory */
	char *place;		   /* `dir`, for messages */
	struct spool **spools;	   /* the output, then the scratch spools */
	size_t spool_count;
	bool sized;			    /* the final size was given */
	uint64_t first_done, first_written; /* at the first report of progress */
	uint64_t next_forecast;		    /* value of `done`; 0: there has been no report */
	bool shown;			    /* a status is displayed */
	double next_status;
	double pass_began;	   /* time of the first report of this pass over the sources */
	uint64_t pass_start, done; /* its first and its latest report */
};

static void show_status(struct cache_writer *writer, double fraction, const char *verb,
			const char *figures)
{
	const char *slash = strrchr(writer->name, '/');
	const char *name = slash && slash[1] ? slash + 1 : writer->name;
	/* The copy of a file on a host is named by its digest. */
	SCOPED_FREE char *text = strspn(name, "0123456789abcdef") == DIGEST_HEX - 1
					 ? xasprintf("%s the data%s", verb, figures)
					 : xasprintf("%s '%s'%s", verb, name, figures);

	log_status(fraction, text);
	writer->shown = true;
	writer->next_status = clock_now() + STATUS_S;
}

static void restart_status(struct cache_writer *writer)
{
	if (writer->shown)
		log_status(1, "");
	writer->shown = false;
	writer->next_status = clock_now() + QUIET_S;
}

static int check_signal(const struct cache_writer *writer, struct error *err)
{
	return stop_signal() ? error_set(err, "interrupted while converting '%s'", writer->name)
			     : 0;
}

uint64_t cache_written(const struct cache_writer *writer)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < writer->spool_count; i++)
		bytes += spool_length(writer->spools[i]);
	return bytes;
}

struct spool *cache_output(struct cache_writer *writer)
{
	return writer->spools[0];
}

static int check_space(struct cache_writer *writer, uint64_t bytes, struct error *err)
{
	uint64_t written = cache_written(writer), more = bytes > written ? bytes - written : 0;
	struct cache_space space;
	struct rlimit limit;
	struct units_text needed = units_show_bytes((double)bytes);

	if (getrlimit(RLIMIT_FSIZE, &limit) == 0 && limit.rlim_cur < bytes / writer->spool_count)
		return error_set(err,
				 "converting '%s' needs about %s, but the file size limit is %s; "
				 "raise it with ulimit -f",
				 writer->name, needed.text,
				 units_show_bytes((double)limit.rlim_cur).text);
	if (!writer->dir && bytes < UNCHECKED_BYTES)
		return 0;
	space = cache_space_claim(spool_fd(cache_output(writer)),
				  writer->dir == writer->cache ? writer->cache : NULL, more);
	if (space.available >= more)
		return 0;
	return error_set(
		err, "converting '%s' needs about %s in %s%s, but only %s is available; %s",
		writer->name, needed.text, writer->place,
		space.memory && writer->dir ? ", which is in memory (tmpfs)" : "",
		units_show_bytes((double)(space.available + written)).text, CACHE_SPACE_ADVICE);
}

int cache_expect(struct cache_writer *writer, uint64_t bytes, struct error *err)
{
	writer->sized = true;
	return check_space(writer, bytes, err);
}

/* Extrapolates only the growth, because a spool may have had its final size from the start. */
static int forecast_space(struct cache_writer *writer, uint64_t done, struct error *err)
{
	uint64_t written = cache_written(writer);
	bool first = writer->next_forecast == 0;
	double growth;

	if (writer->sized || done < writer->next_forecast || done >= writer->total)
		return 0;
	writer->next_forecast = done + FORECAST_BYTES;
	if (first) {
		writer->first_done = done;
		writer->first_written = written;
	}
	if (written <= writer->first_written)
		return 0;
	growth = (double)(written - writer->first_written) / (double)(done - writer->first_done);
	return check_space(writer, written + (uint64_t)(growth * (double)(writer->total - done)),
			   err);
}

static void show_progress(struct cache_writer *writer)
{
	double total = (double)writer->total, done = fmin((double)writer->done, total);
	double rate =
		(double)(writer->done - writer->pass_start) / (clock_now() - writer->pass_began);
	char figures[5 * sizeof(struct units_text)];

	snprintf(figures, sizeof(figures), ": %s of %s, %s, %s left", units_show_bytes(done).text,
		 units_show_bytes(total).text, units_show_rate(rate).text,
		 units_show_seconds((total - done) / rate).text);
	show_status(writer, done / fmax(total, 1), "converting", done < total ? figures : WRITING);
}

int cache_progress(struct cache_writer *writer, uint64_t done, struct error *err)
{
	if (writer->done == 0 || done < writer->done) {
		writer->pass_began = clock_now();
		writer->pass_start = done;
	}
	writer->done = done;
	if (forecast_space(writer, done, err) < 0)
		return -1;
	if (done > writer->pass_start && clock_now() >= writer->next_status)
		show_progress(writer);
	return writer->dir ? check_signal(writer, err) : 0;
}

/* Returns a file without a name in `dir`, or in memory if `dir` is NULL; or -1. */
static int open_temporary(const char *dir)
{
	int fd = dir ? open(dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600)
		     : memfd_create("dstrain-data", MFD_CLOEXEC);

	if (fd < 0 && dir) {
		SCOPED_FREE char *path = path_join(dir, "dstrain-XXXXXX");

		fd = mkostemp(path, O_CLOEXEC);
		if (fd >= 0)
			unlink(path);
	}
	return fd;
}

static struct spool *add_spool(struct cache_writer *writer, int fd, struct error *err)
{
	int code = errno;

	if (!writer->place)
		writer->place = writer->dir ? xasprintf("'%s'", writer->dir) : xstrdup("memory");
	if (fd < 0) {
		error_set(err, "cannot create a temporary file in %s: %s", writer->place,
			  strerror(code));
		return NULL;
	}
	writer->spools = xgrow(writer->spools, writer->spool_count, sizeof(*writer->spools));
	return writer->spools[writer->spool_count++] = spool_new(fd, writer->place);
}

struct spool *cache_scratch(struct cache_writer *writer, struct error *err)
{
	return add_spool(writer, open_temporary(writer->dir), err);
}

struct spool *cache_spool_of(const struct cache_writer *writer, const void *address, uint64_t *at)
{
	for (size_t i = 0; i < writer->spool_count; i++)
		if (spool_contains(writer->spools[i], address, at))
			return writer->spools[i];
	return NULL;
}

/* A copy that was sent to this host is named by its digest, and is touched by every run. */
static bool is_sent_copy(const struct cache_writer *writer, const char *path)
{
	size_t length = writer->cache ? strlen(writer->cache) : 0;

	return length && strncmp(path, writer->cache, length) == 0 &&
	       strlen(path) == length + DIGEST_HEX &&
	       strspn(path + length + 1, "0123456789abcdef") == DIGEST_HEX - 1;
}

static int read_stamp(const struct cache_writer *writer, size_t source, struct file_stamp *out,
		      struct error *err)
{
	const char *path = writer->request->sources[source];

	if (file_stamp_read(out, path, err) < 0)
		return -1;
	if (is_sent_copy(writer, path))
		*out = (struct file_stamp){ .bytes = out->bytes };
	return 0;
}

static char *entry_name(const struct cache_writer *writer)
{
	const struct cache_request *request = writer->request;
	struct digest *digest = digest_begin();
	char hex[DIGEST_HEX];

	digest_add(digest, request->key, strlen(request->key) + 1);
	for (size_t i = 0; i < request->source_count; i++) {
		digest_add(digest, &writer->stamps[i], sizeof(*writer->stamps));
		if (is_sent_copy(writer, request->sources[i]))
			digest_add(digest, strrchr(request->sources[i], '/'), DIGEST_HEX);
	}
	digest_end(digest, hex);
	return xasprintf("%s/" CACHE_PREFIX "%s", writer->cache, hex);
}

/* Runs request->write on the file `fd`, which the writer then owns. */
static int produce(struct cache_writer *writer, int fd, struct error *err)
{
	const struct cache_request *request = writer->request;
	int status;

	if (!add_spool(writer, fd, err) ||
	    (request->estimate && cache_expect(writer, request->estimate, err) < 0))
		return -1;
	for (size_t i = 0; writer->dir && i < request->source_count; i++)
		file_stamp_settle(&writer->stamps[i]);
	restart_status(writer);
	status = request->write(request->arg, writer, err);
	while (writer->spool_count > 1)
		spool_free(writer->spools[--writer->spool_count]);
	for (size_t i = 0; i < request->source_count; i++) { /* a change also explains a failure */
		struct file_stamp now;

		if (read_stamp(writer, i, &now, err) < 0)
			return -1;
		if (!file_stamp_equal(&now, &writer->stamps[i]))
			return error_file(err, request->sources[i],
					  "changed while it was being read; wait until it is "
					  "fully written");
	}
	return status < 0 ? -1 : spool_flush(cache_output(writer), err);
}

int cache_file_adopt(struct cache_file **out, int fd, struct error *err)
{
	void *bytes = MAP_FAILED;
	struct stat about;

	if (fd >= 0 && fstat(fd, &about) == 0) /* mmap refuses an empty range */
		bytes = mmap(NULL, (size_t)about.st_size + 1, PROT_READ, MAP_SHARED, fd, 0);
	if (bytes == MAP_FAILED) {
		error_set(err, "cannot map converted data: %s%s", strerror(errno),
			  errno == ENOMEM ? "; raise the address space limit (ulimit -v)" : "");
		file_close(&fd);
		return -1;
	}
	*out = xmalloc(sizeof(**out));
	**out = (struct cache_file){ .bytes = bytes,
				     .length = (size_t)about.st_size,
				     .path = xasprintf("/proc/%d/fd/%d", (int)getpid(), fd),
				     .fd = fd,
				     .anonymous = true };
	return 0;
}

/* Large inputs go to the first directory that is writable. */
static int open_anonymous(struct cache_file **out, struct cache_writer *writer, bool large,
			  struct error *err)
{
	const char *const dirs[] = { writer->cache, getenv("TMPDIR"), "/var/tmp", "/tmp" };
	int fd = -1;

	for (size_t i = 0; large && fd < 0 && i < ARRAY_SIZE(dirs); i++)
		if ((writer->dir = dirs[i]))
			fd = open_temporary(dirs[i]);
	if (fd < 0) {
		writer->dir = NULL;
		fd = open_temporary(NULL);
	}
	if (produce(writer, fd, err) < 0)
		return -1;
	return cache_file_adopt(out, fcntl(fd, F_DUPFD_CLOEXEC, 0), err);
}

/* Returns the seal that the file should have; "" if it is not a regular file of this user. */
static void compute_seal(char seal[SEAL_BYTES], int fd)
{
	char *ends = xcalloc(2, END_BYTES), hex[DIGEST_HEX];
	struct stat is;

	seal[0] = '\0';
	if (fstat(fd, &is) == 0 && S_ISREG(is.st_mode) && is.st_uid == geteuid() &&
	    pread(fd, ends, END_BYTES, 0) >= 0 &&
	    pread(fd, ends + END_BYTES, END_BYTES,
		  is.st_size > END_BYTES ? is.st_size - END_BYTES : 0) >= 0) {
		digest_bytes(hex, ends, 2 * END_BYTES);
		snprintf(seal, SEAL_BYTES, "%lld %lld.%09ld %lld.%09ld %s\n", (long long)is.st_size,
			 (long long)is.st_mtim.tv_sec, is.st_mtim.tv_nsec,
			 (long long)is.st_ctim.tv_sec, is.st_ctim.tv_nsec, hex);
	}
	free(ends);
}

static int open_entry(const char *path)
{
	return open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
}

/* Returns the file if it matches its seal, or -1. */
static int open_sealed(const char *path, int seal)
{
	char stored[SEAL_BYTES] = "", actual[SEAL_BYTES];
	int fd = open_entry(path);

	compute_seal(actual, fd);
	if (pread(seal, stored, sizeof(stored) - 1, 0) <= 0 || !actual[0] ||
	    strcmp(stored, actual) != 0)
		file_close(&fd);
	return fd;
}

/* The mtime is set back, so that even a write in the same clock tick changes it. */
static int install(const char *path, const char *part, int fd, int seal)
{
	const struct timespec times[2] = { { .tv_nsec = UTIME_OMIT },
					   { .tv_sec = (time_t)clock_wall() - 2 } };
	char *self = xasprintf("/proc/self/fd/%d", fd), text[SEAL_BYTES];
	bool good = fdatasync(fd) == 0 && futimens(fd, times) == 0 &&
		    (part ? rename(part, path)
			  : linkat(AT_FDCWD, self, AT_FDCWD, path, AT_SYMLINK_FOLLOW)) == 0;
	int entry = good ? open_entry(path) : -1;

	free(self);
	if (entry < 0)
		return -1;
	compute_seal(text, entry);
	if (file_write_all(seal, text, strlen(text)) < 0)
		file_close(&entry);
	return entry;
}

/* Returns the new file, or -1. With O_TMPFILE, even SIGKILL leaves no data behind. */
static int write_entry(struct cache_writer *writer, const char *path, int seal, struct error *err)
{
	SCOPED_FREE char *part = xasprintf("%s" CACHE_PART, path);
	int fd, entry = -1;
	bool named;

	writer->dir = writer->cache;
	unlink(path);
	unlink(part);
	if (ftruncate(seal, 0) < 0 || cache_space_trim(writer->dir, err) < 0)
		return -1;
	fd = open(writer->dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	named = fd < 0;
	if (named)
		fd = open(part, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (produce(writer, fd, err) == 0) {
		if (writer->shown)
			show_status(writer, 1, "converting", WRITING);
		entry = install(path, named ? part : NULL, fd, seal);
		if (entry < 0)
			error_set(err, "cannot write converted data to %s: %s; %s", writer->place,
				  strerror(errno), CACHE_SPACE_ADVICE);
	}
	return entry;
}

/* Returns 1 if the cache is unusable. */
static int open_cached(struct cache_file **out, struct cache_writer *writer, struct error *err)
{
	SCOPED_FREE char *path = entry_name(writer);
	int seal, fd = -1, status = -1;

	while ((seal = cache_space_lock(path)) < 0 && errno == EWOULDBLOCK && !stop_signal()) {
		if (clock_now() >= writer->next_status)
			show_status(writer, 0, "waiting for another process to convert", "");
		clock_sleep(LOOK_S);
	}
	if (seal < 0)
		return check_signal(writer, err) < 0 ? -1 : 1;
	error_set(err, "cannot write to '%s'", writer->cache);
	fd = open_sealed(path, seal);
	if (fd < 0)
		fd = write_entry(writer, path, seal, err);
	if (fd < 0) {
		cache_space_remove(path);
	} else {
		flock(fd, LOCK_SH | LOCK_NB);
		futimens(seal, NULL);
		status = cache_file_adopt(out, fd, err);
	}
	if (status == 0) {
		free((*out)->path);
		(*out)->path = xstrdup(path);
		(*out)->anonymous = false;
	}
	cache_space_unlock(&seal);
	return status;
}

static int open_any(struct cache_file **out, struct cache_writer *writer, struct error *err)
{
	const struct cache_request *request = writer->request;
	int status = 1;
	bool large;

	for (size_t i = 0; i < request->source_count; i++) {
		if (read_stamp(writer, i, &writer->stamps[i], err) < 0)
			return -1;
		writer->total += writer->stamps[i].bytes;
	}
	large = request->keep || writer->total >= CACHE_SMALL_BYTES;
	if (large && writer->cache && dir_make(writer->cache, IGNORE_ERROR) == 0 && request->key)
		status = open_cached(out, writer, err);
	return status == 1 ? open_anonymous(out, writer, large, err) : status;
}

int cache_file_open(struct cache_file **out, const struct cache_request *request, struct error *err)
{
	struct cache_writer writer = {
		.request = request,
		.name = request->name		? request->name
			: request->source_count ? request->sources[0]
						: "data",
		.stamps = xcalloc(request->source_count + 1, sizeof(*writer.stamps)),
	};
	int status;

	writer.cache = cache_path("data", "", IGNORE_ERROR);
	if (writer.cache)
		*strrchr(writer.cache, '/') = '\0';
	restart_status(&writer);
	status = open_any(out, &writer, err);
	restart_status(&writer);
	for (size_t i = 0; i < writer.spool_count; i++)
		spool_free(writer.spools[i]);
	free(writer.spools);
	free(writer.place);
	free(writer.cache);
	free(writer.stamps);
	return status;
}

void cache_file_close(struct cache_file *file)
{
	if (!file)
		return;
	munmap((void *)(uintptr_t)file->bytes, file->length + 1);
	file_close(&file->fd);
	free(file->path);
	free(file);
}
