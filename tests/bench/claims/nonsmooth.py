"""The solvers for non-smooth losses, and the sampled quasi-Newton method."""

from claims.experiment import Outcome, Runs, claim
from convex import Problem, a9a


@claim("MSPD and DRS (Scaman et al., 2018)",
       "On non-smooth convex problems, local computation can replace most communication",
       "distributed subgradient method")
def scaman(runs: Runs) -> Outcome:
    rows, ranks, rounds = 2000, 8, 200
    problem = Problem(a9a(runs.scratch, rows), "hinge", 0, 0)

    def reached(strategy: str, settings: str) -> float:
        recipe = problem.recipe({"strategy": strategy}, {"dirichlet": 1.0})
        return problem.reached(runs.train(recipe, settings, "--hosts", f"local:{ranks}"))

    mspd = reached("mspd", f"sync.gossip_rounds=2 train.epochs={rounds // 2}")
    # A sum over a spanning tree of the ring takes twice its diameter in rounds.
    drs = reached("drs", f"sync.draws=8 train.epochs={rounds // ranks}")
    plain = min(reached("dpsgd", f"train.batch={rows} train.epochs={rounds} train.eval_every=1000 "
                        f"train.optimizer.name=sgd train.optimizer.lr={rate} "
                        f"train.optimizer.momentum=0 train.schedule={schedule}")
                for rate in (0.3, 1, 3) for schedule in ("constant", "cosine"))
    wins = (mspd < plain) + (drs < plain)
    return (f"{rows} rows of a9a, ring of {ranks}, hinge loss after {rounds} rounds: `mspd` "
            f"{mspd:.4f}, `drs` {drs:.4f}, baseline {plain:.4f}",
            None if wins == 1 else wins == 2)


@claim("DS-LSR1 (Jahani et al., 2020)",
       "Sampled SR1 needs far less traffic per iteration",
       "naive distributed S-LSR1")
def ds_lsr1(runs: Runs) -> Outcome:
    pairs, iterations = 16, 30
    recipe = {"hosts": "local:4", "data": a9a(runs.scratch, 2000).data,
              "model": {"layers": [{"layer": "linear", "outputs": 16}, "tanh",
                                   {"layer": "linear", "outputs": 1}]},
              "train": {"epochs": iterations, "eval_every": 1000}}
    run = runs.train(recipe, f"sync=ds_lsr1 sync.pairs={pairs}")
    descents = [runs.train(recipe, "train.batch=2000 train.optimizer.name=sgd "
                           f"train.optimizer.momentum=0 train.optimizer.lr={rate}")
                for rate in (0.3, 1, 3)]
    sent = run.result["payload_sent"] / iterations
    # Summing the gradient and Y costs as much as pairs + 1 steps of gradient descent.
    naive = (pairs + 1) * descents[0].result["payload_sent"] / iterations
    return (f"tanh MLP, 2000 rows of a9a, 4 ranks, {pairs} pairs: {sent / 1000:.0f} kB per "
            f"iteration, compared with {naive / 1000:.0f} kB (calculated). Loss after {iterations} "
            f"iterations {run.result['loss']:.3f}; tuned gradient descent "
            f"{min(descent.result['loss'] for descent in descents):.3f}", 2 * sent < naive)
