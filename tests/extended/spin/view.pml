/*
 * Membership of a run with a synchronous strategy, for all orders in which workers die, return, are
 * wrongly taken for dead, and messages come. The orchestrator forms views; a worker trains in one.
 * VIEW stands for the messages from PLAN to START, LOST for FAILED because of a peer.
 *
 *	who trains in a view has the weights of all others in it: the same steps, made in the same views
 *	a view begins at the last step that any of its survivors completed: none is trained twice by them
 *	the donor of weights is a survivor, never one that came new; without one it is the checkpoint
 *	no deadlock: in the end all who live have done all steps, or nobody lives
 *
 * Weights stand for their history: hist(w, s) is the view in which step s was made.
 */
#ifndef N
#define N 3
#endif
#ifndef STEPS
#define STEPS 2
#endif
#ifndef DEATHS
#define DEATHS 2
#endif
#ifndef RETURNS
#define RETURNS 1
#endif
#ifndef MISTAKES
#define MISTAKES 0
#endif
#ifndef FIRST
#define FIRST 3		/* bits: who is there at the start; others come later */
#endif

#define HIST(w, s) hist[(w) * (STEPS + 1) + (s)]
#define HAS(set, w) ((set) >> (w) & 1)

mtype = { VIEW, START, BREAK, READY, LOST, OUT };

chan cmd[N] = [2] of { mtype, byte, byte, byte, byte };	/* view, members, step, donor */
chan rep[N] = [3] of { mtype, byte, byte };		/* view, completed */

byte hist[N * (STEPS + 1)];
byte done[N], sent[N], view[N], members[N];
bool alive[N], trains[N], fresh[N];	/* fresh: has no weights of this run */
byte deaths, returns, mistakes, finished, saved;
byte out;	/* bits: taken for dead, or dead; not to be spoken with any more */
byte back;	/* bits: came new, and waits until a view is formed */

/* A peer of `me` whose part of its next step has not come and never will. */
inline look(me, all, lost)
{
	byte p;

	all = true;
	lost = false;
	for (p : 0 .. N - 1) {
		if
		:: HAS(members[me], p) && p != me ->
			if
			:: view[p] != view[me] || sent[p] <= done[me] -> all = false
			:: else
			fi;
			if
			:: !alive[p] || view[p] != view[me] || !members[p] -> lost = true
			:: else
			fi
		:: else
		fi
	}
	p = 0
}

inline take(me, s, donor)
{
	byte k;

	assert(donor >= N || s >= done[me]);	/* no step is made twice */
	if
	:: donor < N && donor != me ->
		for (k : 1 .. STEPS) { HIST(me, k) = HIST(donor, k) }
	:: donor >= N -> /* the checkpoint: of view 0 */
		for (k : 1 .. STEPS) { HIST(me, k) = 0 }
	:: else
	fi;
	k = 0;
	done[me] = s;
	sent[me] = s
}

inline check(me)
{
	byte q, k2;

	for (q : 0 .. N - 1) {
		if
		:: q != me && alive[q] && trains[q] && view[q] == view[me] ->
			for (k2 : 1 .. STEPS) {
				assert(k2 > done[q] || k2 > done[me] || HIST(q, k2) == HIST(me, k2))
			}
		:: else
		fi
	}
	q = 0;
	k2 = 0
}

proctype worker(byte me)
{
	byte v, m, s, d;
	bool all, lost;

end:
	do
	:: atomic { alive[me] && cmd[me]?[VIEW, v, m, s, d] -> cmd[me]?VIEW(v, m, s, d);
		trains[me] = false; view[me] = v; members[me] = m;
		take(me, s, d); fresh[me] = false;
		rep[me]!READY(v, s); v = 0; m = 0; s = 0; d = 0 }
	:: atomic { alive[me] && cmd[me]?[START, v, m, s, d] -> cmd[me]?START(v, m, s, d);
		if
		:: v == view[me] -> trains[me] = true; check(me)
		:: else
		fi; v = 0; m = 0; s = 0; d = 0 }
	:: atomic { alive[me] && cmd[me]?[BREAK, v, m, s, d] -> cmd[me]?BREAK(v, m, s, d);
		trains[me] = false; members[me] = 0;
		rep[me]!OUT(v, done[me]); v = 0; m = 0; s = 0; d = 0 }
	:: atomic { alive[me] && trains[me] && done[me] < STEPS && sent[me] == done[me] -> sent[me]++ }
	:: atomic { alive[me] && trains[me] && sent[me] > done[me] ->
		look(me, all, lost);
		if
		:: all -> done[me]++; HIST(me, done[me]) = view[me]; check(me)
		:: lost -> trains[me] = false; rep[me]!LOST(view[me], done[me])	/* and waits for BREAK */
		:: !all && !lost -> skip
		fi; all = false; lost = false }
	:: atomic { alive[me] && deaths < DEATHS && !finished ->
		deaths++; alive[me] = false; trains[me] = false }
	:: atomic { alive[me] && HAS(out, me) && !HAS(back, me) -> /* nobody speaks with it any more: it ends */
		alive[me] = false; trains[me] = false }
	:: atomic { !alive[me] && HAS(out, me) && returns < RETURNS && !finished ->
		returns++;
		do
		:: cmd[me]?VIEW(v, m, s, d)
		:: cmd[me]?START(v, m, s, d)
		:: cmd[me]?BREAK(v, m, s, d)
		:: rep[me]?READY(v, s)
		:: rep[me]?LOST(v, s)
		:: rep[me]?OUT(v, s)
		:: empty(cmd[me]) && empty(rep[me]) -> break
		od;
		v = 0; m = 0; s = 0; d = 0;
		done[me] = 0; sent[me] = 0; view[me] = 0; members[me] = 0; fresh[me] = true;
		alive[me] = true; back = back | 1 << me }
	od
}

#define GONE(w) (!alive[w] || HAS(out, w))

proctype orchestrator()
{
	byte v, set, w, s, r, x, last, donor;
	byte known;	/* bits: workers that said OUT with weights, and how far they are */
	byte far[N];
	bool broken;

	do
	:: /* who is there, and who has the newest weights */
		atomic {
			set = 0; donor = N; s = saved;
			for (w : 0 .. N - 1) {
				if
				:: HAS(back, w) -> back = back & ~(1 << w); out = out & ~(1 << w); known = known & ~(1 << w)
				:: else
				fi;
				if
				:: !alive[w] -> out = out | 1 << w; known = known & ~(1 << w)
				:: alive[w] && !HAS(out, w) ->
					set = set | 1 << w;
					if
					:: HAS(known, w) && (donor == N || far[w] > s) -> donor = w; s = far[w]
					:: else
					fi
				:: else
				fi
			}
			w = 0
		}
		if
		:: set == 0 -> /* nobody: wait for a host, or for ever */
			if
			:: atomic { returns == RETURNS || deaths == 0 -> finished = 1 }; break
			:: back != 0
			fi
		:: else ->
			assert(donor == N || s >= last);
			last = s;
			v++;
			broken = false;
			for (w : 0 .. N - 1) {
				if
				:: HAS(set, w) && !GONE(w) -> cmd[w]!VIEW(v, set, s, donor)
				:: else
				fi
			}
			for (w : 0 .. N - 1) {
				if
				:: HAS(set, w) ->
					if
					:: rep[w]?READY(r, x) -> assert(r == v && x == s)
					:: GONE(w) -> broken = true
					fi
				:: else
				fi
			}
			if
			:: !broken ->
				for (w : 0 .. N - 1) {
					if
					:: HAS(set, w) && !GONE(w) -> cmd[w]!START(v, 0, 0, 0)
					:: else
					fi
				}
				if /* until all is done, somebody is lost, taken for lost, or has come new */
				:: atomic { (!HAS(set, 0) || alive[0] && done[0] == STEPS) && (!HAS(set, 1) || alive[1] && done[1] == STEPS) &&
					    (N < 3 || !HAS(set, N - 1) || alive[N - 1] && done[N - 1] == STEPS) -> finished = 1 }; break
				:: rep[0]?LOST(r, x)
				:: rep[1]?LOST(r, x)
				:: rep[N - 1]?LOST(r, x)
				:: HAS(set, 0) && !alive[0] || HAS(set, 1) && !alive[1] || HAS(set, N - 1) && !alive[N - 1]
				:: back != 0
				:: atomic { mistakes < MISTAKES && HAS(set, 0) && alive[0] && set != 1 -> mistakes++; out = out | 1 }
				fi
			:: else
			fi;
			known = 0;
			for (w : 0 .. N - 1) {
				if
				:: HAS(set, w) && !GONE(w) -> cmd[w]!BREAK(v, 0, 0, 0)
				:: else
				fi
			}
			for (w : 0 .. N - 1) {
				if
				:: HAS(set, w) && !HAS(out, w) ->
					do
					:: rep[w]?OUT(r, x) -> known = known | 1 << w; far[w] = x; break
					:: rep[w]?READY(r, x)
					:: rep[w]?LOST(r, x)
					:: GONE(w) -> break
					od
				:: else
				fi
			}
			w = 0; r = 0; x = 0
		fi
	od;
	assert(finished)
}

init
{
	atomic {
		byte i;

		for (i : 0 .. N - 1) {
			fresh[i] = true;
			if
			:: HAS(FIRST, i) -> alive[i] = true
			:: else -> out = out | 1 << i
			fi
		}
		i = 0;
		for (i : 0 .. N - 1) { run worker(i) }
		run orchestrator()
	}
}
