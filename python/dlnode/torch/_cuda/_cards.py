"""Brings the tensors of a step from their cards to the CPU for each trace, and back afterwards.

So a trace is the same as on a machine without a card, and no activation takes memory from the node on that card. The
source and the body of the loop only ever see the tensors where the script has put them.
"""

import contextlib
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

import torch
from torch import Tensor
from torch.utils.weak import WeakIdKeyDictionary

from dlnode.torch import _private
from dlnode.torch._cuda._redirection import Redirection
from dlnode.torch._nests import map_leaves
from dlnode.torch._trace import _tensors
from dlnode.torch._trace._numbers import Number
from dlnode.torch._trace._observer import unobserved
from dlnode.torch._trace._reach import Snapshot
from dlnode.torch._trace._tensors import tensors_in

_COUNTERS = "step", "mu_product"  # an optimizer keeps these on the CPU, unless it is fused or capturable
_LEAST_OFFSET = 4  # by which a generator on a card can advance

_stand_ins: dict[int, torch.Generator] = {}  # by the identity of a generator on a card


class _Home(NamedTuple):
    """Where a tensor goes after the trace."""

    tensor: Tensor
    card: torch.device
    is_hollow: bool  # whether it gets only its shape there, as a gradient does until the nodes have computed it


class Cards:
    """Where the tensors of one call live. If none is on a card, this only redirects the calls of the step."""

    def __init__(self) -> None:
        self.card: torch.device | None = None  # of the first tensor that had one; it gets those that the step creates
        self._homes: dict[int, _Home] = {}  # by the id of the tensor
        self._twins: dict[int, tuple[Any, Any]] = {}  # each storage with its copy on the other side, by its id
        self._hollows: dict[int, tuple[Any, Tensor]] = {}  # the storage of each hollow tensor with its values, likewise
        self._following = _Following([])  # of the latest call of the step

    @contextlib.contextmanager
    def on_cpu(self, tensors: Iterable[Tensor], of_batch: Iterable[torch.device | None]) -> Iterator[None]:
        """Keep some tensors on the CPU during the block. They stay the same objects, and return to the same memory."""
        with contextlib.ExitStack() as stack:
            stack.callback(self._return_all)
            if torch.get_default_device().type == "cuda":
                stack.enter_context(torch.device("cpu"))
            copied: set[int] = set()
            for tensor in tensors:
                self._bring(tensor, copied)
            self.card = next(filter(None, [self.card, *of_batch]), None)
            yield

    @contextlib.contextmanager
    def redirecting(self, on_cpu: Iterable[Tensor]) -> Iterator[None]:
        """Surround a call of the step. `on_cpu` has the tensors of its batch that have not come from a card."""
        mode = self._following = _Following(on_cpu)
        with _private.within_backward(mode), mode:
            yield

    def cards_of(self, returned: Any) -> list[torch.device | None]:
        """Return the card for each leaf of what the step has returned, or None if it belongs on the CPU."""
        cards: list[torch.device | None] = []
        map_leaves(lambda leaf: cards.append(self._card_for(leaf) if isinstance(leaf, Tensor) else None), returned)
        return cards

    def adopt(self, before: Snapshot, after: Snapshot, unnamed: Iterable[Tensor]) -> None:
        """Give each tensor that the step has created the card on which the eager loop would have it.

        `unnamed` has tensors that are older than the step, although `before` may lack them.
        """
        if not self.card:
            return
        cards = {id(tensor): self._card_for(tensor) for tensor in after.tensors.values()}
        cards |= {id(new): self._home_of(old) for path, old in before.tensors.items() for new in _at(after, path)}
        for optimizer in after.all(torch.optim.Optimizer):
            cards |= self._cards_of_state(optimizer)
        parameters = [x for x in after.tensors.values() if x.is_leaf and x.grad is not None]
        gradients = {id(x.grad): cards[id(x)] for x in parameters}
        cards |= gradients
        older = {*before.objects, *self._homes, *map(id, unnamed)}
        for tensor in after.tensors.values():
            if id(tensor) not in older and (card := cards[id(tensor)]):
                self._homes[id(tensor)] = _Home(tensor, card, is_hollow=id(tensor) in gradients)

    def _card_for(self, tensor: Tensor) -> torch.device | None:
        return None if tensor in self._following.marks else self._home_of(tensor) or self.card

    def _home_of(self, tensor: Tensor) -> torch.device | None:
        return self._homes[id(tensor)].card if id(tensor) in self._homes else None

    def _cards_of_state(self, optimizer: Any) -> dict[int, torch.device | None]:
        cards = {}
        for group in optimizer.param_groups:
            counters = () if group.get("fused") or group.get("capturable") else _COUNTERS
            for parameter in group["params"]:
                for name, value in optimizer.state.get(parameter, {}).items():
                    cards[id(value)] = None if name in counters else self._home_of(parameter)
        return cards

    # Moving

    def _bring(self, tensor: Tensor, copied: set[int]) -> None:
        if id(tensor) in self._homes or torch.nn.parameter.is_lazy(tensor) or not (card := _tensors.card_of(tensor)):
            return
        hollow = self._hollows.pop(id(tensor.untyped_storage()), None) if _is_dense(tensor) else None
        self.card, self._homes[id(tensor)] = self.card or card, _Home(tensor, card, is_hollow=bool(hollow))
        tensor.data = hollow[1] if hollow else self._copy(tensor, torch.device("cpu"), copied)

    def _return_all(self) -> None:
        homes, self._homes = self._homes, {}
        copied: set[int] = set()
        for tensor, card, is_hollow in homes.values():
            if is_hollow and _is_dense(tensor) and tensor.numel() > 1:
                values = tensor.detach()
                tensor.data = torch.zeros((), dtype=tensor.dtype, device=card).expand(tensor.shape)
                self._hollows[id(tensor.untyped_storage())] = tensor.untyped_storage(), values
            else:
                tensor.data = self._copy(tensor, card, copied)
        if homes:
            torch.cuda.empty_cache()  # the node cannot use what PyTorch has reserved

    def _copy(self, tensor: Tensor, device: torch.device, copied: set[int]) -> Tensor:
        """Copy its whole storage, unless that is among `copied`. So tensors that share their memory still do."""
        if not _is_dense(tensor):
            return tensor.detach().to(device)
        storage = tensor.untyped_storage()
        _, twin = self._twins.get(id(storage), (None, None))
        if twin is None or twin.nbytes() != storage.nbytes():
            twin = torch.empty(storage.nbytes(), dtype=torch.uint8, device=device).untyped_storage()
            self._twins |= {id(storage): (storage, twin), id(twin): (twin, storage)}
        if id(storage) not in copied:
            copied.add(id(storage))
            twin.copy_(storage)
        with torch.inference_mode(tensor.is_inference()):
            blank = torch.empty(0, dtype=tensor.dtype, device=twin.device)
            return blank.set_(twin, tensor.storage_offset(), tensor.shape, tensor.stride())


def _is_dense(tensor: Tensor) -> bool:
    return tensor.layout == torch.strided and not tensor.is_nested


def _at(snapshot: Snapshot, path: str) -> list[Tensor]:
    return tensors_in(snapshot.tensors.get(path))


class _Following(Redirection):
    """Marks each tensor that a step moves to the CPU by name, or computes only from marked ones.

    Any other counts as being on the card. `x.to(y.device)` gives no mark, since all devices are the CPU in a trace.
    """

    def __init__(self, on_cpu: Iterable[Tensor]) -> None:
        super().__init__()
        self.marks = WeakIdKeyDictionary()
        self._mark(on_cpu)

    def __torch_function__(self, function: Any, kinds: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        if (generator := kwargs.get("generator")) is not None and generator.device.type == "cuda":
            kwargs = kwargs | {"generator": _stand_in_for(generator)}
        result = super().__torch_function__(function, kinds, args, kwargs)
        name = getattr(function, "__name__", "")
        device = kwargs.get("device", args[1] if name == "to" and len(args) > 1 else None)
        operands = [x for x in tensors_in([*args, *kwargs.values()]) if type(x) is not Number]
        if isinstance(result, Tensor) and (name in ("cpu", "cuda") or isinstance(device, (str, int, torch.device))):
            return self._moved(result, operands, to_cpu=name == "cpu" or isinstance(device, str) and device == "cpu")
        if operands and all(x in self.marks for x in operands):
            self._mark(tensors_in(result))
        return result

    def _moved(self, result: Tensor, operands: list[Tensor], to_cpu: bool) -> Tensor:
        """A move returns its operand here. An alias tells the two apart, unless it could reorder sums of gradients."""
        is_operand = any(result is x for x in operands)
        if is_operand and to_cpu != (result in self.marks) and type(result) is Tensor and not result.requires_grad:
            result = result.detach()
        if to_cpu:
            self.marks[result] = True
        else:
            self.marks.pop(result, None)
        return result

    def _mark(self, tensors: Iterable[Tensor]) -> None:
        for tensor in tensors:
            self.marks[tensor] = True


def _stand_in_for(generator: torch.Generator) -> torch.Generator:
    """Return a generator on the CPU that lasts until one on a card is seeded again, which resets its offset."""
    identity = _private.identity_of(generator)
    if identity not in _stand_ins or not generator.get_offset():
        with unobserved:  # it is not the step that seeds it
            _stand_ins[identity] = torch.Generator().manual_seed(generator.initial_seed())
        generator.set_offset(generator.get_offset() + _LEAST_OFFSET)
    return _stand_ins[identity]
