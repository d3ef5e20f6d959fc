"""Python values as the YAML of a definition."""

import json
import math
import re
from collections.abc import Mapping
from datetime import date
from decimal import Decimal

from .expressions import Value, of_decimal, template, unmarked

#: What YAML forbids in a file, or reads as a line break.
_UNPRINTABLE = re.compile("[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]")


def text(value: object) -> str:
    """Returns the value as one line of YAML in flow style."""
    if isinstance(value, Decimal):
        value = of_decimal(value)
    if isinstance(value, Value):
        value = template(value)
    elif isinstance(value, str):
        value = unmarked(value)
    if isinstance(value, Mapping):
        for key in value:
            if not isinstance(key, str):
                raise TypeError(f"the keys of a dict in a definition must be strings, not {key!r}")
        return "{" + ", ".join(f"{text(key)}: {text(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(text, value))}]"
    if isinstance(value, date):
        return f'!!timestamp "{value.isoformat()}"'
    if value is None or isinstance(value, str | int) or (isinstance(value, float) and math.isfinite(value)):
        return _UNPRINTABLE.sub(lambda match: f"\\u{ord(match[0]):04x}", json.dumps(value, ensure_ascii=False))
    raise TypeError(f"a definition cannot contain {value!r}; use strings, numbers, dates, lists and dicts")
