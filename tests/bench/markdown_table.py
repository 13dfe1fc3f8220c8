"""Prints the Markdown tables that tests/bench/publish copies into man/benchmarks."""


def row(*cells: object) -> None:
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def head(*headings: str) -> None:
    print()
    row(*headings)
    print("|" + "---|" * len(headings), flush=True)


def show(title: str, rows: list[list[object]]) -> None:
    """Prints a table whose first row has the headings."""
    print(f"\n{title}:")
    head(*map(str, rows[0]))
    for cells in rows[1:]:
        row(*cells)
