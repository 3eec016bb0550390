"""Lets a framework's loop and its step see other attributes of the same objects."""

import contextlib
from collections.abc import Iterator
from typing import Any

ABSENT: Any = object()  # the value of an attribute that an object lacks, or takes from its class


class View:
    """Other values of some attributes. Each side keeps what is assigned to them while it is shown."""

    def __init__(self) -> None:
        self._others: list[tuple[dict[str, Any], dict[str, Any]]] = []  # an object's attributes, and the other values

    def add(self, owner: Any, **attributes: Any) -> View:
        self._others.append((vars(owner), attributes))
        return self

    @contextlib.contextmanager
    def switched(self) -> Iterator[None]:
        """Show the other values in the block. A block within that one shows the first values again."""
        self._exchange()
        try:
            yield
        finally:
            self._exchange()

    def _exchange(self) -> None:
        for present, others in self._others:
            for name, other in others.items():
                others[name] = present.get(name, ABSENT)
                if other is ABSENT:
                    present.pop(name, None)
                else:
                    present[name] = other


def assigned(owner: Any, **attributes: Any) -> contextlib.AbstractContextManager[None]:
    """Give an object some attributes during a block. They may shadow its methods."""
    return View().add(owner, **attributes).switched()


class Unwatched:
    """Stands for an object that a step does not depend on, such as a dataset or a callback.

    The tracer does not look into it. So it costs no time, and the loop may change it during a call.
    """

    def __init__(self, thing: Any) -> None:
        vars(self)["__wrapped__"] = thing

    def __getattr__(self, name: str) -> Any:
        return getattr(vars(self)["__wrapped__"], name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self.__wrapped__, name, value)

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        return self.__wrapped__(*arguments, **options)

    def __len__(self) -> int:
        return len(self.__wrapped__)

    def __getitem__(self, key: Any) -> Any:
        return self.__wrapped__[key]

    def __bool__(self) -> bool:
        return bool(self.__wrapped__)
