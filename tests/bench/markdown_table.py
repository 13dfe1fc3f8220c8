"""Prints the Markdown tables that tests/bench/publish copies into man/benchmarks."""


def row(*cells: object) -> None:
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def head(*headings: str) -> None:
    print()
    row(*headings)
    print("|" + "---|" * len(headings), flush=True)
