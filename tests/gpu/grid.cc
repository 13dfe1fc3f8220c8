/* Runs a grid of threads on the CPU: see grid.hh. */
#include "tests/gpu/grid.hh"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <sys/mman.h>
#include <vector>

#include "tests/gpu/double.hh"

enum : size_t { WARP = 32, STACK = (64 << 10) + 9 * 64 }; /* no power of two, so that stacks do not
							      share cache sets */

grid_state grid_here;
static void *scheduler; /* its stack pointer while a fiber runs */
static void (*body)(const void *);
static const void *argument;
static bool has_barriers, shared_is_new;
static uint32_t slots[1024 / WARP][2][WARP]; /* values that the lanes of each warp exchange */

/* Saves the registers and the stack pointer in *from, and continues at `to`. */
extern "C" void grid_switch(void **from, void *to);
__asm__(".text\n.globl grid_switch\n.type grid_switch, @function\ngrid_switch:\n"
	"push %rbp\npush %rbx\npush %r12\npush %r13\npush %r14\npush %r15\n"
	"mov %rsp, (%rdi)\nmov %rsi, %rsp\n"
	"pop %r15\npop %r14\npop %r13\npop %r12\npop %rbx\npop %rbp\n"
	"pop %rax\njmp *%rax\n" /* the processor would mispredict every ret */
	".size grid_switch, .-grid_switch\n");

static void enter()
{
	body(argument);
	grid_here.fiber->ended = true;
	grid_switch(&grid_here.fiber->stack, scheduler);
	abort();
}

void grid_wait(int barrier, uint32_t lanes)
{
	grid_fiber *self = grid_here.fiber;

	if (lanes == 0 && !has_barriers)
		return;
	self->waits_at = barrier;
	self->lanes = lanes;
	grid_switch(&self->stack, scheduler);
}

/* Returns the values of all lanes. Two sets alternate, because a lane may run one exchange ahead. */
static const uint32_t *exchange(int barrier, uint32_t lanes, uint32_t value)
{
	grid_fiber *self = grid_here.fiber;
	uint32_t *values = slots[self->number / WARP][self->exchanges++ % 2];

	values[self->number % WARP] = value;
	grid_wait(barrier, lanes);
	return values;
}

uint32_t grid_shuffle(int barrier, uint32_t lanes, uint32_t value, uint32_t from)
{
	const uint32_t *values = exchange(barrier, lanes, value);

	return lanes >> from & 1 ? values[from] : ~0u; /* undefined on a GPU */
}

uint32_t grid_ballot(int barrier, uint32_t lanes, bool value)
{
	const uint32_t *values = exchange(barrier, lanes, value);
	uint32_t mask = 0;

	for (size_t i = 0; i < WARP; i++)
		mask |= (values[i] & 1) << i;
	return mask & lanes;
}

char *grid_shared(size_t bytes)
{
	alignas(128) static char shared[48 << 10];

	if (shared_is_new)
		memset(shared, 0xff, bytes);
	shared_is_new = false;
	return shared;
}

struct block {
	std::vector<grid_fiber> fibers;
	std::vector<uint32_t> order;
	char *stacks = nullptr;
	size_t room = 0;
	uint64_t seed = 0; /* 0: a constant order */

	void shuffle()
	{
		for (size_t i = order.size(); i > 1; i--) {
			seed = seed * 6364136223846793005u + 1442695040888963407u;
			std::swap(order[i - 1], order[(seed >> 33) % i]);
		}
	}
};
static block own;

static void begin(block &b, size_t threads)
{
	const char *how = getenv("GRID_ORDER");

	if (threads > b.room) {
		b.stacks = (char *)mmap(nullptr, threads * STACK, PROT_READ | PROT_WRITE,
					MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
		b.room = threads;
	}
	b.fibers.resize(threads);
	b.order.resize(threads);
	for (size_t i = 0; i < threads; i++)
		b.order[i] = (uint32_t)(how && *how == 'b' ? threads - 1 - i : i);
	b.seed = how ? strtoull(how, nullptr, 10) : 0;
	if (b.seed)
		b.shuffle();
}

static void reset_fibers(block &b)
{
	grid_place size = grid_here.block_size;
	uint32_t number = 0;

	for (uint32_t z = 0; z < size.z; z++)
		for (uint32_t y = 0; y < size.y; y++)
			for (uint32_t x = 0; x < size.x; x++) {
				grid_fiber &fiber = b.fibers[number];

				fiber = grid_fiber();
				fiber.thread = grid_place{ x, y, z };
				fiber.number = number++;
			}
}

/* Runs each fiber up to its first barrier. If it ends before, the next fiber reuses its stack,
 * which is in the cache. */
static void start_fibers(block &b)
{
	char *end = b.stacks + STACK;

	for (uint32_t i : b.order) {
		void **top = (void **)end - 2;

		*top = (void *)enter;
		grid_here.fiber = &b.fibers[i];
		grid_switch(&scheduler, top - 6);
		if (!b.fibers[i].ended)
			end += STACK;
	}
}

static void resume_fibers(block &b)
{
	for (uint32_t i : b.order) {
		grid_fiber &fiber = b.fibers[i];

		if (fiber.ended || fiber.waits_at)
			continue;
		grid_here.fiber = &fiber;
		grid_switch(&scheduler, fiber.stack);
	}
}

/* Releases the lanes of a warp that all wait at the same shuffle; returns their number. */
static size_t release_warp(grid_fiber *lane, size_t lanes)
{
	size_t released = 0;
	uint32_t seen = 0;

	for (size_t first = 0; first < lanes; first++) {
		uint32_t wanted = lane[first].lanes, there = 0;

		if (!lane[first].waits_at || !wanted || seen >> first & 1)
			continue;
		for (size_t i = first; i < lanes; i++)
			there |= (uint32_t)(lane[i].waits_at == lane[first].waits_at &&
					    lane[i].lanes == wanted)
				 << i;
		seen |= there;
		if ((there & wanted) != wanted)
			continue;
		for (size_t i = first; i < lanes; i++)
			if (there >> i & 1) {
				lane[i].waits_at = 0;
				released++;
			}
	}
	return released;
}

/* Called when no fiber can run. Returns NULL, or why none ever will. */
static const char *release(block &b)
{
	size_t waiting = 0, alive = 0, released = 0;
	int barrier = 0;

	for (const grid_fiber &fiber : b.fibers) {
		alive += !fiber.ended;
		if (fiber.ended || fiber.lanes)
			continue;
		waiting++;
		if (barrier && barrier != fiber.waits_at)
			return "threads wait at different barriers";
		barrier = fiber.waits_at;
	}
	if (waiting == alive) {
		for (grid_fiber &fiber : b.fibers)
			fiber.waits_at = 0;
		return nullptr;
	}
	for (size_t warp = 0; warp < b.fibers.size(); warp += WARP)
		released += release_warp(&b.fibers[warp], std::min<size_t>(b.fibers.size() - warp, WARP));
	return released ? nullptr : "lanes wait for others that never come";
}

static bool is_alive(const block &b)
{
	for (const grid_fiber &fiber : b.fibers)
		if (!fiber.ended)
			return true;
	return false;
}

static const char *run_block(block &b)
{
	shared_is_new = true;
	reset_fibers(b);
	start_fibers(b);
	while (is_alive(b)) {
		if (const char *problem = release(b))
			return problem;
		if (b.seed)
			b.shuffle();
		resume_fibers(b);
	}
	return nullptr;
}

const char *grid_run(grid_place size, grid_place block_size, void (*kernel)(const void *),
		     const void *call)
{
	size_t threads = (size_t)block_size.x * block_size.y * block_size.z;
	const char *problem = nullptr;

	body = kernel;
	argument = call;
	has_barriers = !double_plants("barrier");
	grid_here.size = size;
	grid_here.block_size = block_size;
	begin(own, threads);
	for (uint32_t z = 0; z < size.z; z++)
		for (uint32_t y = 0; y < size.y; y++)
			for (uint32_t x = 0; x < size.x && !problem; x++) {
				grid_here.block = grid_place{ x, y, z };
				problem = run_block(own);
			}
	return problem;
}
