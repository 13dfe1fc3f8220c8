/*
 * The static libevent of Debian calls these two functions, which glibc added in 2.36. Defining them
 * here lets the program run on glibc 2.34, as in RHEL 9. They are hidden from shared libraries.
 */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/system/digest.h"

__attribute__((visibility("hidden"))) void arc4random_buf(void *out, size_t length);
__attribute__((visibility("hidden"))) uint32_t arc4random(void);

void arc4random_buf(void *out, size_t length)
{
	if (random_bytes(out, length, IGNORE_ERROR) < 0)
		abort(); /* as glibc does: the interface cannot report a failure */
}

uint32_t arc4random(void)
{
	uint32_t value;

	arc4random_buf(&value, sizeof(value));
	return value;
}
