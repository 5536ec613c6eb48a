"""Gives a forked child its own connections, locks and counters, as pre-forking web servers need."""

import os
from abc import ABC, abstractmethod
from weakref import WeakSet


class ProcessLocal(ABC):
    """An object with state that two processes must not share."""

    def __init__(self) -> None:
        self._reset()
        _instances.add(self)

    @abstractmethod
    def _reset(self) -> None:
        """Creates that state. Runs at construction, and in the child after each fork."""


_instances: WeakSet[ProcessLocal] = WeakSet()


def _reset_all() -> None:
    for instance in _instances:
        instance._reset()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_reset_all)
