"""Lets the traces of a call serve later calls, so that each shape of a batch is traced only once.

Any state may change between two calls, also where no watch sees it. So a later call first traces one batch itself. If
that trace, the *witness*, equals one of a family, and the step finds the same Python state, the whole family holds. Its
traces then get the variables and objects of the witness. A family itself refers to no model.
"""

import dataclasses
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from dlnode._graph._functions import Value
from dlnode._walk import is_scalar
from dlnode.torch._trace._conditions import Outcomes
from dlnode.torch._trace._formulas import leaves_of
from dlnode.torch._trace._reach import Snapshot
from dlnode.torch._trace._recording import Origin
from dlnode.torch._trace._steps import Trace, Variable
from dlnode.torch._trace._watch import Watch, watch_of

_MOST_FAMILIES = 16
_MOST_FORMS = 256  # in a family

_NOTHING = Snapshot({})


class _Member(NamedTuple):
    trace: Trace  # without the objects of its call
    digest: str
    unknown: list[Any]  # the keys of the variables in its Origin
    outcomes: Outcomes  # as there


class Family:
    """Traces of one structure that lead from the same state to the same state. `names` is as in a Tracer."""

    def __init__(self, traits: list[Any], names: frozenset[str]) -> None:
        self.traits, self.names = traits, names
        self.members: dict[Any, list[_Member]] = {}  # by the form of their batch

    def has_witness(self, form: Any, trace: Trace, origin: Origin, lifted: frozenset[str]) -> bool:
        if not any(member.digest == trace.digest for member in self.members.get(form, ())):
            return False
        return _traits(form, trace, origin, self.names, lifted) == self.traits

    def add(self, form: Any, trace: Trace, origin: Origin) -> None:
        members = self.members.pop(form, [])
        if not any(member.digest == trace.digest for member in members):
            unknown = list(map(_key, origin.unknown))
            members.append(_Member(_without_objects(trace), trace.digest, unknown, origin.outcomes))
        self.members[form] = members[-_MOST_FORMS:]
        if len(self.members) > _MOST_FORMS:
            del self.members[next(iter(self.members))]

    def traces_for(self, form: Any, witness: Trace, origin: Origin) -> Iterator[tuple[Trace, Origin]]:
        """Yield those for a form, as the call of a witness with some origin would have made them."""
        variables = {_key(variable): variable for variable in (*witness.reads, *witness.writes)}
        for member in self.members.get(form, ()):
            unknown = frozenset(variables[key] for key in member.unknown if key in variables)
            own = origin._replace(unknown=unknown, outcomes=member.outcomes)
            trace = _beside(member.trace, witness, variables)
            trace.structure, trace.digest = witness.structure, member.digest  # which take long to compute
            yield trace, own


def keep(
    families: list[Family],
    traces: Iterable[tuple[Any, Trace, Origin]],
    witnesses: Iterable[tuple[Any, Trace, Origin, Family]],
    names: frozenset[str],
    lifted: frozenset[str],
) -> None:
    """Add some traces of a call, each with its form. They join the families that the call has found to hold."""
    own = []
    for form, trace, origin, family in witnesses:
        if family not in own and (traits := _traits(form, trace, origin, names | family.names, lifted)):
            family.traits, family.names = traits, names | family.names
            own.append(family)
    for form, trace, origin in traces:
        found = next((each for each in own if _traits(form, trace, origin, each.names, lifted) == each.traits), None)
        if not found and (traits := _traits(form, trace, origin, names, lifted)):
            own.append(found := Family(traits, names))
        if found:
            found.add(form, trace, origin)
    others = [family for family in families if family not in own]
    families[:] = [*others, *(family for family in own if len(family.members) > 1)][-_MOST_FAMILIES:]


def _key(variable: Variable) -> tuple[Any, ...]:
    return variable.path, variable.role, variable.dtype, variable.shape, *variable.order


def _traits(form: Any, trace: Trace, origin: Origin, names: frozenset[str], lifted: frozenset[str]) -> list[Any] | None:
    """Return all that the traces of a family have in common, or None if a trace can belong to none.

    Their batches differ only in their shapes. A text, a flag or a number may choose state that no witness has read.
    """
    before, after = (watch_of(snapshot, names, lifted) for snapshot in (trace.before, trace.after))
    formulas = [formula for phase in trace.phases for formula in phase.formulas]
    operands = leaves_of([(formula.args, formula.options) for formula in formulas])
    has_objects = not all(isinstance(x, Value) or is_scalar(x) or callable(x) for x in operands)
    if has_objects or not before.is_complete or any(use.last_state is not None for use in trace.generators):
        return None
    return [
        trace.structure,
        [_state(watch) for watch in (before, after)],
        [set(map(_key, variables)) for variables in (trace.reads, trace.writes, trace.consumed, trace.disposable)],
        [trace.before.path_of(phase.scheduler) if phase.scheduler else None for phase in trace.phases],
        [*(formula.function for formula in formulas), *filter(callable, operands)],
        [(use.path, bool(use.key), use.advances) for use in trace.generators],
        [trace.outcomes, origin.texts, [part for part in form if isinstance(part, str)]],
        [guard.expected for phase in trace.phases for guard in phase.guards],
    ]


def _state(watch: Watch) -> tuple[Any, ...]:
    return watch.signature, watch.checksums


def _without_objects(trace: Trace) -> Trace:
    phases = [dataclasses.replace(phase, scheduler=None) for phase in trace.phases]
    copies = dict(trace.copies)  # to which a call may add
    return dataclasses.replace(trace, before=_NOTHING, after=_NOTHING, optimizers=[], phases=phases, copies=copies)


def _beside(trace: Trace, witness: Trace, variables: dict[Any, Variable]) -> Trace:
    """Return a kept trace with the variables and objects of a witness."""
    return dataclasses.replace(
        trace,
        reads={variables[_key(variable)]: value for variable, value in trace.reads.items()},
        writes={variables[_key(variable)]: value for variable, value in trace.writes.items()},
        phases=[dataclasses.replace(own, scheduler=x.scheduler) for own, x in zip(trace.phases, witness.phases)],
        copies=dict(trace.copies),
        generators=[use._replace(key=own.key) for own, use in zip(trace.generators, witness.generators)],
        **{name: getattr(witness, name) for name in "before after overwritten consumed disposable optimizers".split()},
    )
