"""An expression of the Python builder has the value that Python gives it, or is rejected. They are random."""

import json
import os
import random
import sys
from decimal import Decimal

import pytest
from conftest import Command
from support.services import ROOT

sys.path.append(str(ROOT / "python"))
from chard_worker.processes import Process  # noqa: E402

pytestmark = pytest.mark.chard
SEED = int(os.environ.get("CHARD_TEST_SEED", 75))
TEXTS = ["", "u7", "7", "True", "é", "e\u0301", "z", "\uffff", "😀", "a'b", 'a"b', "a\\b", "a\nb", "}}", "%s"]
NUMBERS = [0, 1, -1, 7, -7, 3, 2**63, 0.5, -2.5, 0.1, 1e22, 1e-7]


class Expressions:
    """Python source over the inputs. `both`, `either` and `negated` are `&`, `|` and `~`, or `and`, `or` and `not`."""

    def __init__(self, chance):
        self.pick = pick = chance.choice
        self.inputs = {"n": pick([7, -7]), "x": pick(NUMBERS), "s": "u7", "t": pick(TEXTS), "flag": pick([True, False])}
        self.inputs |= {"nothing": None, "row": [pick(NUMBERS), pick(TEXTS)], "user": {"u7": 2, "a b": pick(TEXTS)}}

    def choose(self, depth, leaves, branches):
        """A capital letter stands for an expression of that kind."""
        kinds = {"N": self.number, "T": self.text, "B": self.condition, "A": self.any, "M": self.money}
        form = self.pick(branches if depth and self.pick([1, 1, 1, 0]) else leaves)
        return form if form in leaves else "".join(kinds[one](depth - 1) if one in kinds else one for one in form)

    def number(self, depth):
        leaves = ["n", "x", "row[0]", "row[-2]", "user[s]", f"({self.pick(NUMBERS)})"]
        return self.choose(depth, leaves, [f"(N {sign} N)" for sign in ("+", "-", "*", "/", "//", "%")])

    def money(self, depth):
        return self.choose(depth, ["(n * Decimal('1.19'))", "Decimal('0.10')"], ["(M + M)", "(M - n)", "(M * M)"])

    def text(self, depth):
        leaves = ["s", "t", "row[1]", "user['a b']", repr(self.pick(TEXTS)), 'f"u{n}"', 'f"{flag}"', 'f"{row}: {t!r}"']
        return self.choose(depth, leaves, ["(T + T)", "'{}'.format(A)", "'<{}|{!r}>'.format(A, A)", "str(A)"])

    def condition(self, depth):
        # Two strings would be compared by Python at once.
        comparisons = [f"({two[0]} {sign} {two[1]})" for two in ("nN", "Nx", "sT", "Tt", "Mn") for sign in SIGNS]
        branches = [*comparisons, *["both(B, B)", "either(B, B)", "negated(B)"] * 5, "(row == [N, T])"]
        return self.choose(depth, ["flag", "(nothing == None)", "(user[f'u{n * n // 7}'] > 1)"], branches)

    def any(self, depth):
        return self.choose(depth, ["nothing", "row", "user"], ["N", "T", "B", "M", "[A, A]", "{'k': A}"])


SIGNS = ("==", "!=", "<", "<=", ">", ">=")
IN_PYTHON = {"both": lambda a, b: a and b, "either": lambda a, b: a or b, "negated": lambda a: not a}
IN_BUILDER = {"both": lambda a, b: a & b, "either": lambda a, b: a | b, "negated": lambda a: ~a}


def as_json(value):
    return json.loads(json.dumps(value, default=lambda one: {"__type__": "decimal", "__value__": str(one)}))


@pytest.mark.parametrize("round", range(3))
def test_an_expression_has_pythons_value(round, tmp_path):
    expressions = Expressions(random.Random(SEED * 100 + round))
    process = Process("random", "1.0.0", input=dict.fromkeys(expressions.inputs, "any?"))
    values = {name: process.input[name] for name in expressions.inputs}
    expected = {}
    built = {}
    while len(expected) < 400:
        source = expressions.pick([expressions.any, expressions.condition, expressions.text])(4)
        try:
            value = eval(source, {"Decimal": Decimal, **IN_PYTHON, **expressions.inputs})
        except ZeroDivisionError:
            continue
        try:
            expression = eval(source, {"Decimal": Decimal, **IN_BUILDER, **values})
            process.output(expression)
        except TypeError as error:
            assert "is a placeholder" in str(error), source
            continue
        expected[source] = as_json(value)
        built[source] = expression
    process.wait("a", 1)
    process.output(list(built.values()))
    (tmp_path / "random.yaml").write_text(process.yaml())
    words = "process", "test", "random.yaml", "--input", json.dumps(expressions.inputs), "--json"
    run = json.loads(Command("", "", tmp_path)(*words)[0])
    # With `repr`, because Python takes 1, 1.0 and True for equal.
    found = dict(zip(expected, map(repr, run["output"]), strict=True))
    assert {source: (one, expected[source]) for source, one in found.items() if one != repr(expected[source])} == {}
