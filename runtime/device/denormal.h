/*
 * Flush-to-zero mode. Operations on denormals cost about a hundred cycles each, and values that
 * decay at every step become denormal. Between denormal_flush and denormal_restore, this thread
 * treats them as zero, if the CPU supports that.
 */
#ifndef DSTRAIN_RUNTIME_DENORMAL_H
#define DSTRAIN_RUNTIME_DENORMAL_H

#ifdef __SSE2__
#include <xmmintrin.h>

static inline unsigned denormal_flush(void)
{
	enum { RESULTS = 0x8000, OPERANDS = 0x40 };
	unsigned before = _mm_getcsr();

	_mm_setcsr(before | RESULTS | OPERANDS);
	return before;
}

static inline void denormal_restore(unsigned before)
{
	_mm_setcsr(before);
}
#elif defined(__aarch64__)
static inline unsigned denormal_flush(void)
{
	enum { FLUSH = 1 << 24 };
	unsigned long before;

	__asm__ volatile("mrs %0, fpcr" : "=r"(before)::"memory");
	__asm__ volatile("msr fpcr, %0" ::"r"(before | FLUSH) : "memory");
	return (unsigned)before;
}

static inline void denormal_restore(unsigned before)
{
	__asm__ volatile("msr fpcr, %0" ::"r"((unsigned long)before) : "memory");
}
#else
static inline unsigned denormal_flush(void)
{
	return 0;
}

static inline void denormal_restore(unsigned before)
{
	(void)before;
}
#endif

#endif
