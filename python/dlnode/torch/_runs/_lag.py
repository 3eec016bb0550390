"""Watches the user's tensors between two calls, and gives them their values if they lag.

A tensor *lags* after a finished call whose state was not kept, and after a call that has left its state on the nodes.
Only the digest or the name of its value is known then, which is all that the next call needs. A tripwire notices any
other use. In the first run of a script with `dir=`, the same tripwire shows which states the script needs.
"""

import collections
import gc
import math
import sys
import threading
from collections.abc import Callable, Collection, Iterable
from typing import Any

import torch

from dlnode.torch import _private
from dlnode.torch._lost import Lost
from dlnode.torch._runs._hashes import digest_of
from dlnode.torch._runs._journal import CorruptError
from dlnode.torch._runs._slots import Content, State
from dlnode.torch._trace._reach import Snapshot
from dlnode.torch._trace._steps import Trace, Variable
from dlnode.torch._tripwire import Tripwire, bypassing

_MOST_STORED_BYTES = 1 << 20  # of the values that a finished call has beside its state


class Lag:
    """`on_use` is called before anything needs the state after the latest call. It must end the lag by `fill`.

    With `watches_always`, it is also called if nothing lags.
    """

    def __init__(self, on_use: Callable[[str], None], watches_always: bool) -> None:
        self.on_use, self.watches_always = on_use, watches_always
        self.wire = self._new_wire()
        self.variables: dict[Variable, Content] = {}  # those of the running call that lag
        self._tensors: dict[int, tuple[torch.Tensor, Content]] = {}  # the user's that lag, by their ids
        self._sources: dict[Variable, int] = {}  # the id of the tensor from which each variable has its first value
        self._written: set[Variable] = set()  # by the running call
        self._replaced: set[Variable] = set()  # those whose place gets a new tensor in each step
        self._watched: dict[Any, list[torch.Tensor]] = {}  # each with its aliases; they are new since the last use
        self._views: dict[Variable, torch.Tensor] = {}  # those that have their values from a part of a lagging tensor
        self._find_traces: Callable[[], Iterable[Trace]] = list
        self._suspects: set[int] = set()  # the ids of the aliases that the last call has examined
        self._has_array = False  # whether one of them may belong to an array of NumPy
        self._is_in_call = False
        self.lock = threading.RLock()  # is held during a use

    def __bool__(self) -> bool:
        return bool(self.variables or self._tensors or self._views)

    def note_read(self, variable: Variable, tensor: torch.Tensor) -> None:
        """Let a new variable lag with its tensor, even if no trace turns out to need it."""
        if id(tensor) in self._tensors:
            variable.value, self.variables[variable] = variable.outdated_value(), self._tensors[id(tensor)][1]

    def _new_wire(self) -> Tripwire[None]:
        wire = Tripwire[None](self._trip, lambda _: bool(self))
        wire.minds_attributes = self.watches_always
        return wire

    def _trip(self, _: None) -> None:
        if self._watched:
            self.use("the script uses its model")

    def use(self, reason: str) -> None:
        with self.lock:
            self.on_use(reason)
            self._watched = {}
            if not self._is_in_call:  # otherwise the tripwire of the call shares tensors with this one
                self.wire.disarm()
                self.wire = self._new_wire()

    def rearm(self) -> None:
        """Arm the tensors again that the tripwire of an ended call has disarmed."""
        if not self._is_in_call:
            self.wire.is_armed = False
            self.wire.arm()

    def close(self) -> None:
        """If an error has ended the cluster while some tensors lag, any use of these fails."""
        self.on_use, self._is_in_call = _refuse, False
        self.wire.disarm()
        self.wire = self._new_wire()
        self.wire.add((x, None) for tensors in self._watched.values() for x in tensors if self)
        self.wire.arm()

    # A call

    def begin_call(self, find_traces: Callable[[], Iterable[Trace]]) -> None:
        self._find_traces, self._is_in_call = find_traces, True

    def adopt(self) -> list[Variable]:
        """Find the variables that the tracer has made of lagging tensors. Return those that have got other values."""
        self._find_sources()
        if views := list(self._views):
            self.use(f"the step reads {views[0].path}, which shares its memory with another tensor")
        return views

    def _find_sources(self) -> None:
        storages = {_storage(tensor) for tensor, _ in self._tensors.values()}
        for trace in self._find_traces():
            for variable in trace.reads | trace.writes:
                before, after = variable.tensor_in(trace.before), variable.tensor_in(trace.after)
                if before is not None and before is not after and not variable.is_gradient:
                    self._replaced.add(variable)
                if before is None or variable in self._sources or variable in self._written:
                    continue
                self._sources[variable] = id(before)
                if variable.value is not None and id(before) in self._tensors:
                    self.variables[variable] = self._tensors[id(before)][1]
                elif variable.value is not None and _storage(before) in storages:
                    self._views[variable] = before

    def outlasting(self, written: Collection[Variable]) -> set[Content]:
        """Return the lagging values that are still of use after some variables have been written."""
        superseded = set(map(self._sources.get, written))
        contents = {content for key, (_, content) in self._tensors.items() if key not in superseded}
        return contents | {content for variable, content in self.variables.items() if variable not in written}

    def never_lagging(self, written: Iterable[Variable]) -> list[Variable]:
        """Return the counters, which the tracer reads, and any small tensors that no tripwire could follow."""
        written = list(written)
        counters = [variable for variable in written if variable.value is not None and variable.value.numel() <= 1]
        replaced = [variable for variable in written if variable in self._replaced]
        size = sum(variable.value.nbytes for variable in replaced if variable.value is not None)
        return list(dict.fromkeys(counters + replaced)) if size <= _MOST_STORED_BYTES else counters

    def can_lag(self, written: list[Variable], known: Collection[Variable]) -> bool:
        """Report whether all of some variables can, apart from those whose values are known."""
        self._find_sources()
        unknown = (variable for variable in written if variable not in known)
        return all(math.prod(variable.shape) > 1 and variable not in self._replaced for variable in unknown)

    def note_written(self, written: Iterable[Variable], lagging: dict[Variable, str] | None = None) -> None:
        """Note the end of an epoch. `lagging` has the digests of the variables that lack their new values."""
        for variable in written:
            self._written.add(variable)
            self.variables.pop(variable, None)
            self._tensors.pop(self._sources.pop(variable, 0), None)
        for variable, digest in (lagging or {}).items():
            self.variables[variable] = Content(digest, variable.dtype, variable.shape)

    def end_call(self, find_snapshot: Callable[[], Snapshot], guarded: Iterable[torch.Tensor]) -> None:
        """Watch the tensors that a call has written. `guarded` has their aliases."""
        self.wire.disarm()
        if not (self or self.watches_always):
            self._watched, self._written = {}, set()
        is_exposed = bool(self._written) and self._watch(find_snapshot(), guarded)
        self.variables, self._sources, self._views = {}, {}, {}
        self._written, self._replaced = set(), set()
        self._find_traces, self._is_in_call = list, False
        self.wire = self._new_wire()
        self.wire.add((tensor, None) for tensors in self._watched.values() for tensor in tensors)
        self.wire.arm()
        if is_exposed:
            self.use("the script may use its model unnoticed")

    def _watch(self, snapshot: Snapshot, guarded: Iterable[torch.Tensor]) -> bool:
        """Report whether the script could use a lagging tensor without tripping the wire."""
        sharing = collections.defaultdict(list)
        for tensor in guarded:
            sharing[_storage(tensor)].append(tensor)
        is_exposed = not set(self.never_lagging(self._written)).issuperset(self._replaced & self._written)
        suspects: list[torch.Tensor] = []
        for variable in self._written:
            if (tensor := variable.tensor_in(snapshot)) is None or isinstance(tensor, Lost):
                continue
            if variable in self.variables:
                self._tensors[id(tensor)] = tensor, self.variables[variable]
            if variable in self._replaced or tensor.numel() <= 1:
                continue
            aliases = [alias for alias in sharing[_storage(tensor)] if alias is not tensor]
            owner = snapshot.tensors.get(variable.path.removesuffix(".grad"), tensor)
            self._watched[id(owner), variable.is_gradient] = [tensor, *aliases]
            with _private.ignoring_subclasses():
                is_exposed |= tensor.is_cpu and tensor.untyped_storage().is_shared()  # with other processes
                suspects += () if tensor.untyped_storage().resizable() else aliases  # NumPy has had that storage
        if (keys := set(map(id, suspects))) != self._suspects:
            self._suspects, self._has_array = keys, _may_belong_to_array(suspects)
        return is_exposed or self._has_array

    # Values

    def fill(self, state: State, is_verified: bool = True, has_names: bool = False) -> dict[str, str]:
        """Give all that lags its value, as far as a state has it. Raise CorruptError if a value has another digest.

        If the state has names in place of digests, return the digest for each.
        """
        digests = {}
        places, reader, holders = state.places(), state.reader(), dict[Content, list[Any]]()
        self._find_sources()  # also in the traces of later epochs
        for holder, content in [*self.variables.items(), *self._tensors.values()]:
            holders.setdefault(content, []).append(holder)
        for content in holders.keys() & places.keys():
            value = reader.read(places[content])
            if not is_verified and digest_of(value) != content.digest:
                raise CorruptError(f"{state.path} is corrupt")
            if has_names and content.digest:
                digests[content.digest] = digest_of(value)
            for index, holder in enumerate(holders[content]):
                if isinstance(holder, Variable):
                    holder.value = value.clone() if index else value
                    del self.variables[holder]
                else:
                    _assign(holder, value)
                    del self._tensors[id(holder)]
        while self._views and not self._tensors:
            variable, view = self._views.popitem()
            assert variable.value is not None, "it has one from the start"
            with bypassing(view):
                variable.value = view.detach().to("cpu", variable.value.dtype, copy=True)
        return digests


def _may_belong_to_array(aliases: list[torch.Tensor]) -> bool:
    """An array of NumPy keeps an alias of its tensor, by a reference that the garbage collector cannot see."""
    if not aliases:
        return False
    tensors = [torch.empty(0), *aliases]  # the first shows how many references the counting itself adds
    visible = collections.Counter(map(id, gc.get_referents(*gc.get_referrers(*tensors))))
    hidden = [count - visible[key] for key, count in zip(map(id, tensors), map(sys.getrefcount, tensors))]
    return max(hidden) > hidden[0]


def _refuse(_: str) -> None:
    cause = "its cluster has ended while it took the results of finished calls, before it had their state"
    raise RuntimeError(f"this tensor lacks its trained values, since {cause}. Run the script again")


def _storage(tensor: torch.Tensor) -> int:
    with _private.ignoring_subclasses():
        return id(tensor.untyped_storage()) if tensor.layout == torch.strided else 0


def _assign(tensor: torch.Tensor, value: torch.Tensor) -> None:
    """Write in place, so that all aliases get the value. No tripwire and no counter of versions notices it."""
    with bypassing(tensor), torch.inference_mode(tensor.is_inference()):
        if 0 in tensor.stride():
            tensor.data = value.to(tensor.device, tensor.dtype, copy=True)
        else:
            tensor.data.copy_(value)
