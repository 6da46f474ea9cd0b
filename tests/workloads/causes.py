"""Groups the differences that `beside-sqlite` finds by their likely cause."""

import collections
import re

# The differences of the typed grammar that docs/sql.md lists: patterns for the difference and for the statement.
LISTED: list[tuple[str, str]] = []


def is_listed(statement: dict, found: str) -> bool:
    return any(re.fullmatch(difference, found) and re.search(sql, statement["sql"]) for difference, sql in LISTED)


def symptom(found: str) -> str:
    """A difference without the rows, names and numbers that vary between its occurrences."""
    found = re.sub(r"(other rows|slow): .*", r"\1", found, flags=re.DOTALL)
    return re.sub(r"[\w.]*(\d|\bid\b|\bsu\b)[\w.]*", "_", found.replace('"', ""))[:160]


def productions(statement: dict) -> list[str]:
    return re.findall(r"\w+", statement["productions"])


def describe(statement: dict, found: str) -> str:
    params = str(statement["params"])
    return f"{statement['grammar']} seed {statement['seed']}: {statement['sql'][:700]} {params if len(params) < 200 else '…'}\n  {found}"


class Report:
    """The outcome of some clients."""

    def __init__(self) -> None:
        self.counts: collections.Counter[str] = collections.Counter()
        # How many statements had each list of productions.
        self.drawn: collections.Counter[str] = collections.Counter()
        self.differences: list[tuple[dict, str]] = []

    def count(self, statement: dict) -> None:
        self.counts["statements"] += 1
        self.counts["queries"] += statement["kind"] == "Read"
        self.drawn[statement["productions"]] += 1

    def add(self, other: "Report") -> None:
        self.counts += other.counts
        self.drawn += other.drawn
        self.differences += other.differences

    def groups(self) -> dict[str, list[tuple[dict, str]]]:
        """Groups errors by their message, and other differences by the production whose statements have them most often."""
        drawn: collections.Counter[str] = collections.Counter()
        for listed, times in self.drawn.items():
            drawn.update(dict.fromkeys(re.findall(r"\w+", listed), times))
        differed = collections.Counter((symptom(found), name) for statement, found in self.differences for name in productions(statement))
        groups = collections.defaultdict(list)
        for statement, found in self.differences:
            cause = symptom(found)
            if cause.endswith(("other rows", "slow")):
                rates = [(differed[cause, name] / drawn[name], name) for name in productions(statement)]
                cause += f": {max(rates, default=(0, 'unknown'))[1]}"
            groups[cause].append((statement, found))
        return groups

    def print_groups(self) -> None:
        """Prints each group with its first seeds, in the order of their statements' lengths, and its shortest statement."""
        for cause, members in sorted(self.groups().items(), key=lambda group: -len(group[1])):
            members.sort(key=lambda member: len(member[0]["sql"]))
            seeds = list(dict.fromkeys(str(statement["seed"]) for statement, _ in members))
            print(f"{len(members):5}  {cause}\n       seeds {' '.join(seeds[:12])}{' …' * (len(seeds) > 12)}")
            print("       " + describe(*members[0]).replace("\n ", "\n      "))
