"""Compiles the references of the checks. These run once, on a few samples, so their speed matters little."""

from __future__ import annotations

import functools
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import jax

_OPTIONS = {
    "xla_backend_optimization_level": 0,
    "xla_llvm_disable_expensive_passes": True,
    "xla_cpu_parallel_codegen_split_count": 1,
    "xla_cpu_use_fusion_emitters": False,
}


def compile_in_background(lowered: Any) -> Callable[..., Any]:
    """Return a lowered function at once. XLA compiles it on another thread, for which its first call waits."""
    pool = ThreadPoolExecutor(1)
    compiled = pool.submit(lambda: lowered.compile(known_options()))
    pool.shutdown(wait=False)
    return lambda *arguments: compiled.result()(*arguments)


@functools.cache
def known_options() -> dict[str, Any]:
    """Return those of _OPTIONS that this release of XLA has. It adds and removes such options freely."""
    known, lowered = {}, jax.jit(lambda: None).lower()
    for name, value in _OPTIONS.items():
        try:
            lowered.compile({name: value})
        except jax.errors.JaxRuntimeError as error:
            if "No such compile option" not in str(error):
                raise
        else:
            known[name] = value
    return known
