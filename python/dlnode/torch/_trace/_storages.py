"""A table of storages that keeps none of them alive."""

import weakref

from torch import Tensor


class ByStorage[T]:
    """Has a value for the storages of some tensors. Each operation of a trace uses it several times.

    A WeakKeyDictionary would be slower, and the observer would take its code for that of the step.
    """

    def __init__(self) -> None:
        self._items: dict[int, tuple[T, object]] = {}  # each with the weak reference that removes it

    def get(self, tensor: Tensor) -> T | None:
        item = self._items.get(id(tensor.untyped_storage()))
        return item[0] if item else None

    def set(self, tensor: Tensor, value: T) -> T:
        storage, items = tensor.untyped_storage(), self._items
        key = id(storage)
        items[key] = value, weakref.ref(storage, lambda _: items.pop(key, None))
        return value

    def remove(self, tensor: Tensor) -> None:
        del self._items[id(tensor.untyped_storage())]
