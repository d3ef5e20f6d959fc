"""One internal name of a library, and how to compare it with the shape that Chard expects."""

import importlib
import inspect
import math
import re
from collections.abc import Callable, Iterator
from types import CodeType
from typing import Any, NamedTuple


class Entry(NamedTuple):
    """One name that Chard relies on in a library, and what Chard expects of it.

    Lists of names are separated by spaces.
    """

    #: `module:attribute.attribute`. After `/` comes a function that is defined inside that one. If versions differ,
    #: `|` separates its names, and the first that exists counts.
    path: str
    #: Completes "needed to ...".
    purpose: str
    #: The first parameters, in order. Any further ones must be optional.
    parameters: str = ""
    #: Further parameters that Chard passes or reads by name.
    keywords: str = ""
    #: Whether Chard's replacement accepts only `parameters`, so that even an optional new one would break it.
    exact: bool = False
    #: Names that the function's code must contain: attributes that it sets, and functions that it calls.
    uses: str = ""
    #: Whether Chard recognizes the function by the name of its frame.
    frame: bool = False
    #: Completes "no longer ...", and a test of the object that has no side effects.
    shape: tuple[str, Callable[[Any], object]] | None = None
    #: Whether Chard also works if the name is missing.
    optional: bool = False
    #: The versions of Celery with which Chard uses it.
    since: tuple[int, ...] = ()
    before: tuple[float, ...] = (math.inf,)

    @property
    def library(self) -> str:
        return self.path.partition(":")[0].partition(".")[0]

    @property
    def name(self) -> str:
        return re.sub(r"\w+\|", "", self.path).replace(":", ".").replace("/", ".")

    def change(self) -> str | None:
        """How the installed library differs, as the rest of a sentence that starts with `name`."""
        path, _, inner = self.path.partition("/")
        module, _, attributes = path.partition(":")
        try:
            value: Any = importlib.import_module(module)
            for attribute in attributes.split("."):
                value = getattr(value, attribute)
        except ImportError as error:
            return f"cannot be imported: {error}"
        except AttributeError:
            return None if self.optional else "is missing"

        if self.shape and not _holds(self.shape[1], value):
            return f"no longer {self.shape[0]}"
        if not (self.parameters or self.uses or self.frame or inner):
            return None

        function = inspect.unwrap(getattr(value, "fget", value))
        if not callable(function):
            return "is no longer a function"

        # Instrumentation that hides the original function leaves nothing to compare.
        if getattr(function, "__globals__", {}).get("__name__", "").partition(".")[0] != self.library:
            return None
        if not inner:
            return self._change_in_code(function.__code__) or self._new_requirement(function)
        matches = (code for name in inner.split("|") for code in _nested(function.__code__) if code.co_name == name)
        code = next(matches, None)
        return self._change_in_code(code) if code else "is missing"

    def _change_in_code(self, code: CodeType) -> str | None:
        """Compares a function's parameters, the names that it uses and its own name with this entry."""
        expected = self.parameters.split()
        actual = _parameters(code)
        leading = actual if self.exact else actual[: len(expected)]
        if leading != expected:
            return f"takes ({', '.join(actual)}) instead of ({', '.join(expected)})"
        if missing := [name for name in self.keywords.split() if name not in actual]:
            return f"has no parameter {', '.join(missing)}"

        # A frame's name counts only for the calls that this code makes itself.
        codes = [code] if self.frame else [code, *_nested(code)]
        used = {
            name for part in codes for name in (*part.co_names, *part.co_varnames, *part.co_freevars, *_strings(part))
        }
        if missing := [name for name in self.uses.split() if name not in used]:
            return f"no longer uses {', '.join(missing)}"
        if self.frame and code.co_name not in re.split(r"[:./]", self.path)[-1].split("|"):
            return f"runs under the name {code.co_name}"
        return None

    def _new_requirement(self, function: Any) -> str | None:
        """Describes the required parameters that Chard does not pass, if there are any."""
        if not self.parameters:
            return None
        code = function.__code__
        names = _parameters(function.__code__)
        first_optional = code.co_argcount - len(function.__defaults__ or ())
        optional = {*names[first_optional : code.co_argcount], *(function.__kwdefaults__ or ())}
        known = {*self.parameters.split(), *self.keywords.split(), *optional}
        new = [name for name in names if name not in known]
        return f"requires the new parameter {', '.join(new)}" if new else None


def _holds(test: Callable[[Any], object], value: Any) -> bool:
    try:
        return bool(test(value))
    except Exception:
        return False


def _parameters(code: CodeType) -> list[str]:
    """Returns the names of the parameters, without `*args` and `**kwargs`.

    Not `inspect.signature`, which evaluates annotations on Python 3.14.
    """
    return list(code.co_varnames[: code.co_argcount + code.co_kwonlyargcount])


def _strings(code: CodeType) -> Iterator[str]:
    """Yields the string constants of the code, including those in tuples, such as the keys of a dict literal."""
    for constant in code.co_consts:
        yield from (item for item in (constant if isinstance(constant, tuple) else [constant]) if isinstance(item, str))


def _nested(code: CodeType) -> Iterator[CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _nested(constant)
