"""The choice between versions of dqlite, and the table of targets for the hot path."""

from collections.abc import Iterable, Iterator

# A measurement: its "value", and the latencies "p50" and "p99" in milliseconds.
Figure = dict[str, float]
Figures = dict[str, Figure]

# The minimum ratios of Ferrolite's throughput to dqlite's, by number of clients.
THROUGHPUT_TARGETS = [
    ("prepared primary-key reads, 1 / 16 / 64 clients, to dqlite", "read", {1: 1.1, 16: 1.2, 64: 1.3}),
    ("rows in transactions of 1,000, one client, to dqlite", "transaction", {1: 1.5}),
]
MAX_INSERT_TO_SYNC = 1.7
MAX_P99_TO_P50 = 4.0


def best(versions: Iterable[Figures], costs: set[str]) -> Figures:
    """Returns the best figure of any version under each name: the lowest for `costs`, otherwise the highest."""
    candidates: dict[str, list[Figure]] = {}
    for figures in versions:
        for name, figure in figures.items():
            candidates.setdefault(name, []).append(figure)
    return {name: (min if name in costs else max)(figures, key=lambda figure: figure["value"])
            for name, figures in candidates.items()}


def row(title: str, ratios: list[float | None], targets: list[float], *, is_cost: bool) -> list[str]:
    """Formats a row. A ratio is None if it was not measured."""
    results = ["—" if ratio is None else "met" if (ratio <= target if is_cost else ratio >= target) else "missed"
               for ratio, target in zip(ratios, targets, strict=True)]
    return [
        title,
        " / ".join("—" if ratio is None else f"{ratio:.2f}" for ratio in ratios),
        ("at most " if is_cost else "at least ") + " / ".join(f"{target:g}" for target in targets),
        " / ".join(results),
    ]


def quotient(dividend: float | None, divisor: float | None) -> float | None:
    return dividend / divisor if dividend is not None and divisor else None


def table(ours: Figures, dqlite: Figures, sync_ms: float) -> Iterator[list[str]]:
    """Yields the heading and the rows. `sync_ms` is the median time of a sync."""
    yield ["hot path", "ratio", "target", "result"]
    for title, phase, targets in THROUGHPUT_TARGETS:
        names = [f"{phase} {clients}" for clients in targets]
        ratios = [quotient(ours.get(name, {}).get("value"), dqlite.get(name, {}).get("value")) for name in names]
        yield row(title, ratios, list(targets.values()), is_cost=False)
    one, many = ours.get("insert 1", {}), ours.get("insert 16", {})
    yield row("one client's insert, median, to the disk's sync",
              [quotient(one.get("p50"), sync_ms)], [MAX_INSERT_TO_SYNC], is_cost=True)
    yield row("p99 to p50 of inserts from 16 clients",
              [quotient(many.get("p99"), many.get("p50"))], [MAX_P99_TO_P50], is_cost=True)
