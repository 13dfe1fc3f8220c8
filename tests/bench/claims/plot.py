"""Draws the plots of man/benchmarks, and prints the Markdown that shows them."""

from __future__ import annotations

import contextlib
import tempfile
from collections.abc import Iterator, Sequence
from typing import Any

import matplotlib
from matplotlib.figure import Figure
from runs import ROOT

Points = Sequence[tuple[float, float]]


@contextlib.contextmanager
def panels(name: str, description: str, count: int = 1) -> Iterator[list[Any]]:
    """Yields axes side by side. Saves plots/NAME.svg, and a PNG copy among the temporary files."""
    style = {"svg.fonttype": "none", "svg.hashsalt": name, "font.size": 9}
    with matplotlib.rc_context(style | {"axes.spines.top": False, "axes.spines.right": False}):
        figure = Figure(figsize=(8, 3.2), layout="constrained")
        yield list(figure.subplots(1, count, squeeze=False)[0])
        path = ROOT / "man/benchmarks/plots" / f"{name}.svg"
        path.parent.mkdir(exist_ok=True)
        figure.savefig(path, metadata=dict.fromkeys(("Creator", "Date", "Format", "Type")))
        path.write_text("".join(f"{line.rstrip()}\n" for line in path.read_text().splitlines()))
        figure.savefig(f"{tempfile.gettempdir()}/{name}.png")
    print(f"\n![{description}](plots/{name}.svg)")


def lines(axes: Any, series: dict[str, Points], **settings: Any) -> None:
    """`settings` are those of Axes.set, such as xlabel, title and xscale."""
    for label, points in series.items():
        axes.plot(*zip(*points), label=label, marker="o" if len(points) < 12 else "", markersize=3)
    axes.set(**settings)
    axes.legend(frameon=False)


def bars(
    axes: Any, groups: Sequence[str], series: dict[str, Sequence[float]], **settings: Any
) -> None:
    """Each series has one value for each group."""
    width = 0.8 / len(series)
    for i, (label, values) in enumerate(series.items()):
        axes.bar([k + i * width for k in range(len(groups))], values, width, label=label)
    axes.set_xticks([k + (0.8 - width) / 2 for k in range(len(groups))], groups)
    axes.set(**settings)
    axes.legend(frameon=False)
