"""Recognises the SQL statements that certainly leave nothing behind in their session."""

import re

_PLAIN = re.compile(r"[\s(]*(select|insert|update|delete|with|values)\b", re.I)
#: A second statement, a variable of MySQL, or `SELECT … INTO`.
_SUSPECT = re.compile(r";\s*\S|(?<![@<])@\w|\bselect\b.*\binto\b", re.I | re.S)
_CALLS = re.compile(r"""(\binto\s+[\w."`]*?)?\b(\w+)["`]?\s*\(""", re.I)
#: Any other function may set something, as `set_config` and `pg_advisory_lock` do.
_HARMLESS = set(
    """
    abs all and any array array_agg as avg between by cast ceil coalesce concat conflict count date date_part date_trunc
    dense_rank distinct else exists extract filter floor from greatest in join json_agg json_build_object jsonb_agg
    jsonb_build_object lag lateral lead least left length lower max md5 min not now nullif on or over random rank
    replace returning right round row_number select set string_agg substr substring sum then to_char to_date to_jsonb
    to_timestamp to_tsquery to_tsvector trim union unnest upper using values when where
    """.split()
)
_MAX_LENGTH = 10_000


def leaves_no_state(sql: object) -> bool:
    if not isinstance(sql, str) or len(sql) > _MAX_LENGTH or not _PLAIN.match(sql) or _SUSPECT.search(sql):
        return False
    return all(is_table or name.lower() in _HARMLESS for is_table, name in _CALLS.findall(sql))
