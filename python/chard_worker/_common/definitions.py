"""Finds the syntax tree of a function."""

import ast
import functools
import inspect
from types import CodeType

Definition = ast.FunctionDef | ast.AsyncFunctionDef


@functools.lru_cache(256)
def definition_of(code: CodeType, file: str) -> Definition | None:
    """Parses a function's source, keeping the line numbers of its file. Returns None if there is no source.

    Pass `code.co_filename` as `file`. It is part of the cache key, because equal code objects can come from different
    files.
    """
    try:
        lines, start = inspect.getsourcelines(code)
        source = "".join(lines)
        # `dedent` fails on a string that has a line without indentation.
        is_indented = source[:1].isspace()
        tree = ast.parse(f"if True:\n{source}" if is_indented else source, file)
    except (OSError, SyntaxError):
        return None
    ast.increment_lineno(tree, start - 1 - is_indented)
    first = tree.body[0].body[0] if isinstance(tree.body[0], ast.If) else tree.body[0]
    return first if isinstance(first, Definition) and first.name == code.co_name else None
