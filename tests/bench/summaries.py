"""The short forms in which man/benchmarks shows long tables.

A benchmark prints every case within `summarised`, which sends those tables to standard error as
they grow, and then passes them to one of the functions below. Ranges always include the worst case.
"""

from __future__ import annotations

import contextlib
import io
import re
import sys
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from markdown_table import head, row

NOISE = 0.5  # points of accuracy
NUMBER = re.compile(r"[-+]?(\d+\.?\d*|inf)")

Row = dict[str, str]  # cells by heading


class Table(NamedTuple):
    title: str  # the text since the previous table
    rows: list[Row]


class Transcript(io.StringIO):
    def write(self, text: str) -> int:
        sys.stderr.write(text)
        return super().write(text)


def parse(text: str) -> list[Table]:
    """Returns the tables that have rows."""
    parts = re.split(r"((?:^\|.*\n)+)", text, flags=re.MULTILINE)
    tables = []
    for title, body in zip(parts[::2], parts[1::2]):
        lines = [[cell.strip() for cell in line.split("|")[1:-1]] for line in body.splitlines()]
        if rows := [dict(zip(lines[0], cells)) for cells in lines[2:]]:
            tables.append(Table(title.strip(), rows))
    return tables


@contextlib.contextmanager
def summarised(summary: Callable[..., None]) -> Iterator[None]:
    with contextlib.redirect_stdout(Transcript()) as transcript:
        yield
    if tables := parse(transcript.getvalue()):
        summary(*tables)


def print_table(title: str, rows: list[Row]) -> None:
    if not rows:
        return
    if title:
        print(f"\n{title}")
    headings = dict.fromkeys(heading for cells in rows for heading in cells)
    head(*headings)
    for cells in rows:
        row(*(cells.get(heading, "") for heading in headings))


def number(cell: str) -> float:
    """A cell without a number, such as "diverged", sorts first."""
    found = NUMBER.search(cell.replace(",", ""))
    return float(found[0]) if found else float("-inf")


def span(rows: list[Row], *headings: str) -> str:
    cells = sorted((each[h] for each in rows for h in headings if each[h]), key=number)
    ends = {number(cell): cell for cell in cells[:1] + cells[-1:]}
    return " to ".join(ends.values())


def spans(rows: list[Row], *headings: str) -> Row:
    return {heading: span(rows, heading) for heading in headings}


def select(cells: Row, *headings: str) -> Row:
    return {heading: cells[heading] for heading in headings if heading in cells}


def omit(cells: Row, *headings: str) -> Row:
    return {heading: cell for heading, cell in cells.items() if heading not in headings}


def groups(rows: Iterable[Row], *headings: str) -> list[tuple[Row, list[Row]]]:
    """Returns the distinct cells of some columns, each with the rows that have them."""
    members: dict[tuple[str, ...], list[Row]] = {}
    for each in rows:
        members.setdefault(tuple(each[heading] for heading in headings), []).append(each)
    return [(dict(zip(headings, key)), group) for key, group in members.items()]


def without(*headings: str) -> Callable[..., None]:
    """Returns a summary that only leaves out columns."""

    def summary(*tables: Table) -> None:
        for title, rows in tables:
            print_table(title, [omit(each, *headings) for each in rows])

    return summary


def gemm(*tables: Table) -> None:
    short = []
    for title, rows in tables:
        kernels = {"kernels of dstrain, OpenBLAS": ", ".join(re.findall(r"'s (\w+)", title))}
        for each in rows:
            side = min(each["m x n x k"].split(" x "), key=int)
            each["shortest dimension"] = "128 or 384" if side in ("128", "384") else side
        rows.sort(key=lambda each: (each["threads"], number(each["shortest dimension"])))
        for key, group in groups(rows, "threads", "shortest dimension"):
            short.append(kernels | key | spans(group, "dstrain", "OpenBLAS", "speedup"))
    print_table("Ranges over the forward and backward products, in GFLOP/s:", short)


def allreduce(limits: Table, *tables: Table) -> None:
    names = {"Shared memory:": "shared memory", "TCP without encryption:": "plain TCP"}
    plain, encrypted = [], []
    for title, rows in tables:
        for key, group in groups(rows, "ranks"):
            cells = {each["size"]: each["dstrain"] for each in (group[0], group[-1])}
            cells |= spans(group, *(h for h in group[0] if h.startswith(("ratio", "dstrain /"))))
            if title in names:
                plain.append({"transport": names[title]} | key | cells)
            else:
                encrypted.append({"ranks with TLS": key["ranks"]} | cells)
    sizes = len(groups(tables[0].rows, "size"))
    congestion = limits.title.split()[-1].rstrip(":")
    print(f"dstrain's times, and ranges over {sizes} sizes. TCP uses {congestion}.")
    print_table("", plain)
    print_table("", encrypted)


def compress(table: Table) -> None:
    sizes = sorted({int(each["floats"]) for each in table.rows})
    longest = [each for each in table.rows if int(each["floats"]) == sizes[-1]]
    short = []
    for (_, group), each in zip(groups(table.rows, "scheme"), longest):
        speedups = "encode speedup", "decode speedup"
        lowest = {h: min((cells[h] for cells in group), key=number) for h in speedups}
        short.append(select(each, "scheme", "encode", "decode and add") | lowest)
    counts = " and ".join(f"{size:,}" for size in sizes)
    title = (
        f"GB/s for {sizes[-1]:,} floats, where a copy reaches {span(longest, 'memcpy')}. "
        f"Speedups over PyTorch are the lowest for {counts} floats."
    )
    print_table(title, short)


def predict(table: Table) -> None:
    rows = table.rows
    title = (
        f"Ranges over networks with {span(rows, 'ranks')} ranks, {span(rows, 'Mbit/s')} Mbit/s and "
        f"round trips of {span(rows, 'RTT, ms')} ms:"
    )
    cases = groups(rows, "settings")
    print_table(title, [key | spans(group, "measured, ms", "error") for key, group in cases])


def emulate(table: Table) -> None:
    cases = groups(table.rows, "topology")
    print_table("", [key | spans(group, "lab, ms", "emulated / lab") for key, group in cases])


def memory(table: Table) -> None:
    def name(settings: str) -> str:
        words = re.sub(r"`|sync.strategy=|compress.scheme=|sync.period=2", "", settings).split()
        return " with ".join(f"`{word}`" for word in words)

    predicted = "predicted, bytes per parameter"
    rows = sorted(table.rows, key=lambda each: number(each[predicted]))
    short = []
    for key, group in groups(rows, "ranks", predicted):
        names = ", ".join(name(each["settings"]) for each in group)
        error = max((each["error"] for each in group), key=lambda cell: abs(number(cell)))
        short.append({"strategy, scheme or settings": names} | key | {"largest error": error})
    print_table("", short)


def accuracies(table: Table) -> None:
    kind = next(iter(table.rows[0]))
    tasks = "MLP", "sorted labels", "LeNet-5"
    equal, short = [], []
    for each in table.rows:
        if all(abs(number(each[task])) < NOISE for task in tasks):
            equal.append(each[kind] + (f" ({each['bits']} bits)" if "bits" in each else ""))
            continue
        cells = select(each, kind, *tasks, "bits")
        for task in tasks[:2]:
            if settings := each[f"{task}: suggested"]:
                cells[task] += f" ({each[f'{task}: change with them']} with {settings})"
        short.append(cells)
    print_table(table.title, short)
    if equal:
        print(f"\nNo measurable change: {', '.join(equal)}.")


def transformer(*tables: Table) -> None:
    good, poor, gradients = [], [], []
    for table in tables:
        for each in table.rows:
            each["method"], _, each["with"] = next(iter(each.values())).partition(", ")
            if loss := each.get("loss with `target: gradients`"):
                gradients.append(f"{each['method']} {loss}")
        advice = "suggested settings", "loss with them"
        for key, group in groups(table.rows, "method", "status", *advice):
            schemes = ", ".join(each["with"] for each in group)
            name = f"{key['method']} with {schemes}" if schemes else key["method"]
            cells = {"method": name} | spans(group, "test loss", "KiB")
            if key["status"] == "ok":
                good.append(cells)
            else:
                key[advice[0]] = key[advice[0]] or key["status"]
                poor.append(cells | select(key, *advice))
    print_table("Close to `bsp`, without a warning:", good)
    print_table("The others:", poor)
    if gradients:
        print(f"\nLosses with `target: gradients`: {', '.join(gradients)}.")


def solvers(table: Table) -> None:
    ranks = [heading for heading in table.rows[0] if heading.endswith(" ranks")]
    short = [
        key | {each["problem"]: max((each[h] for h in ranks), key=number) for each in group}
        for key, group in groups(table.rows, "solver", "iterations")
    ]
    counts = ", ".join(heading.split()[0] for heading in ranks)
    print_table(f"The worst result over the numbers of ranks ({counts}):", short)


def regret(results: Table, decisions: Table) -> None:
    ranks = groups(results.rows, "ranks")
    short = []
    for each, details in zip(results.rows, decisions.rows):
        if not each["situation"].endswith("known links"):  # the network of the row above
            each["situation"] += f": {details['network']}"
        short.append(omit(each, "ranks") if len(ranks) == 1 else each)
    print_table(results.title, short)


def quality(table: Table) -> None:
    short = []
    for cells, group in groups(table.rows, "Model", "Network", "Shards"):
        for each in group:
            method = each["Method"]
            cells[f"{method}: difference"] = each["Difference from `bsp`"].removesuffix(" points")
            cells[f"{method}: factor"] = f"{each['True factor']} ({each['Estimated factor']})"
        short.append(cells)
    print_table("", short)


def plan(table: Table) -> None:
    short = []
    for cells, group in groups(table.rows, "network"):
        for each in group:
            source = each["input"] if each["input"].startswith("topology") else "matrix"
            cells[f"{source}, s"] = each["time, s"] or each["plan"]  # which gives the failure
        short.append(cells | spans(group, "memory, MiB"))
    print_table("", short)


def uneven(times: Table, steps: Table | None = None) -> None:
    if not steps:
        print_table(*times)
        return
    short = [
        omit(each, "`ds_sync` speedup over ring", "`ds_sync` speedup over PyTorch")
        | {"its steps to the target": counts["`ds_sync`"]}
        for each, counts in zip(times.rows, steps.rows)
    ]
    print_table(times.title, short)
    print(f"\nThe ring's steps to the target: {span(steps.rows, 'ring')}.")


def slow(first: Table, second: Table) -> None:
    for each in first.rows:
        if seconds := each.pop("measured time, s"):
            each["estimated time, s"] += f" (measured: {seconds})"
    print_table(*first)
    columns = "method", "step time, ms", "estimated speedup"
    print_table(second.title, [select(each, *columns) for each in second.rows])


def byzantine(table: Table) -> None:
    short = []
    for cells, group in groups(table.rows, "fault"):
        for heading in "`asp`", "`kardam`", "`robust`", "`kardam` accepts":
            cells[heading] = min((each[heading] for each in group), key=number)
        short.append(cells | spans(group, "slowdown"))
    print_table("The lower test accuracy and acceptance of the two cases:", short)


def startup(starts: Table, training: Table, probes: Table) -> None:
    without("orchestrator CPU, s", "threads")(starts)
    short = [
        select(each, "hosts", "training steps", "step time, s", "orchestrator CPU per step, ms")
        | select(probe, "probe time, s", "pairs measured")
        for each, probe in zip(training.rows, probes.rows)
    ]
    print_table("", short)


def pcie(table: Table) -> None:
    short = [
        {"strategy": "; ".join(each["strategy"] for each in group)} | counts
        for counts, group in groups(table.rows, *omit(table.rows[0], "strategy"))
    ]
    print_table("", short)


if __name__ == "__main__":  # a filter for tests/bench/gemm, whose tables come from a C program
    with summarised(gemm):
        for line in sys.stdin:
            print(line, end="")
