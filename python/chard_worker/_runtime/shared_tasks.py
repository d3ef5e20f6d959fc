"""Celery's `shared_task`, with the option `chard` for type checkers. `celery-types` rejects options that it lacks."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Concatenate, Literal, ParamSpec, TypeVar, overload

__all__ = ["shared_task"]

if TYPE_CHECKING:
    # It adds `delay_on_commit`, which every task of a Django project has.
    from celery.contrib.django.task import DjangoTask as Task

    from ..options import Options

    P = ParamSpec("P")
    R = TypeVar("R")

    @overload
    def shared_task(function: Callable[P, R], /) -> Task[P, R]: ...
    @overload
    def shared_task(
        *, bind: Literal[False] = False, chard: Options = ..., **options: Any
    ) -> Callable[[Callable[P, R]], Task[P, R]]: ...
    @overload
    def shared_task(
        *, bind: Literal[True], chard: Options = ..., **options: Any
    ) -> Callable[[Callable[Concatenate[Any, P], R]], Task[P, R]]: ...
    def shared_task(*args: Any, **options: Any) -> Any: ...
else:
    from celery import shared_task
