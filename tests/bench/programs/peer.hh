// What the peers' programs have in common: the same loop as `dstrain bench`, around another
// library. Warm-up, then iterations that all ranks begin together; of each the slowest rank's
// time, and of those the median. Rank 0 prints "NAME BYTES MICROSECONDS WRONG".
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <string>
#include <unistd.h>
#include <vector>

struct Peer {
	int rank, world;
	unsigned limit_s; // of one allreduce, and roughly of all for one size; 0: none
	std::function<void()> barrier;
	// Everybody's doubles behind each other, on every rank.
	std::function<std::vector<double>(std::vector<double> &)> gather;
};

inline double now()
{
	using namespace std::chrono;
	return duration<double>(steady_clock::now().time_since_epoch()).count();
}

// Times one allreduce after a barrier. SIGALRM ends the process if it exceeds the time limit.
inline double timed(Peer &peer, unsigned limit_s, const std::function<void()> &allreduce)
{
	peer.barrier();
	alarm(limit_s);
	double began = now();
	allreduce();
	double took = now() - began;
	alarm(0);
	return took;
}

// Runs one allreduce and counts its wrong elements on all ranks. Returns the slowest rank's time.
inline double check(Peer &peer, std::vector<float> &x, const std::function<void()> &allreduce,
		    double *wrong)
{
	std::vector<double> mine(2), all;
	double slowest = 0;

	for (size_t i = 0; i < x.size(); i++)
		x[i] = static_cast<float>(i % 97 + peer.rank);
	mine[0] = timed(peer, 2 * peer.limit_s, allreduce); // TCP may still be in slow start
	for (size_t i = 0; i < x.size(); i++)
		mine[1] += x[i] != static_cast<float>(peer.world * (i % 97) +
						      peer.world * (peer.world - 1) / 2);
	all = peer.gather(mine);
	for (int r = 0; r < peer.world; r++) {
		slowest = std::max(slowest, all[2 * r]);
		*wrong += all[2 * r + 1];
	}
	return slowest;
}

inline void measure(Peer &peer, const char *name, std::vector<float> &x, int iterations,
		    const std::function<void()> &allreduce)
{
	double wrong = 0, first = check(peer, x, allreduce, &wrong);
	int runs = std::min(5, (iterations + 1) / 2) + iterations;

	if (peer.limit_s && runs * first > peer.limit_s) {
		runs = std::max(1, static_cast<int>(peer.limit_s / first));
		iterations = std::min(iterations, (runs + 1) / 2);
	}

	std::vector<double> took, all, slowest(iterations);

	std::fill(x.begin(), x.end(), 0.0F);
	for (int i = 0; i < runs; i++)
		took.push_back(timed(peer, peer.limit_s, allreduce));
	took.erase(took.begin(), took.end() - iterations);
	all = peer.gather(took);
	if (peer.rank != 0)
		return;
	for (size_t i = 0; i < all.size(); i++)
		slowest[i % iterations] = std::max(slowest[i % iterations], all[i]);
	std::sort(slowest.begin(), slowest.end());
	std::printf("%s %zu %.3f %.0f\n", name, x.size() * sizeof(float),
		    (slowest[(iterations - 1) / 2] + slowest[iterations / 2]) / 2 * 1e6, wrong);
	std::fflush(stdout);
}
