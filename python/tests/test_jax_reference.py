"""The reference of the checks computes what JAX computes with its compiler."""

from collections.abc import Callable
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
import pytest
from dlnode.keras._jax_reference import as_function
from dlnode.keras._jax_reference._rules import RULES
from jax import lax


def assert_same_results(function: Callable[..., Any], *arrays: Any) -> None:
    compiled = jax.jit(function)
    results = as_function(compiled.trace(*arrays))(*arrays)
    for got, wanted in zip(results, jax.tree.leaves(compiled(*arrays)), strict=True):
        assert (got.shape, got.dtype) == (wanted.shape, wanted.dtype)
        np.testing.assert_allclose(got, wanted, rtol=1e-4, atol=1e-4)


def test_a_random_convolution_and_its_gradients(seed: int) -> None:
    random = np.random.default_rng(seed)
    rank, groups, inputs, outputs = random.integers(1, 4, 4).tolist()
    sizes, strides, of_input, of_kernel = random.integers(1, 4, (4, rank)).tolist()
    padding = random.integers(-1, 3, (rank, 2)).tolist()
    spatial = "DHW"[:rank]
    axes = f"N{spatial}C", f"{spatial}IO", f"NC{spatial}"

    def convolve(x: Any, kernel: Any) -> Any:
        return jnp.sin(lax.conv_general_dilated(x, kernel, strides, padding, of_input, of_kernel, axes, groups))

    def with_gradients(x: Any, kernel: Any) -> Any:
        result, backward = jax.vjp(convolve, x, kernel)
        return result, backward(result)

    x = random.normal(size=(2, *[9] * rank, groups * inputs)).astype("float32")
    assert_same_results(with_gradients, x, random.normal(0, 0.2, (*sizes, inputs, groups * outputs)).astype("float32"))


def operations(x: Any, y: Any) -> Any:
    """Take positive arrays of the shapes (2, 3, 4) and (4, 2, 5)."""
    counts = lax.broadcasted_iota("int32", x.shape, 1)
    return [
        [function(x) for function in (jnp.exp, jnp.log, jnp.sqrt, jnp.square, jnp.tanh, lax.rsqrt, jax.nn.sigmoid)],
        [function(x, x[:1]) for function in (lax.add, lax.sub, lax.mul, lax.div, lax.max, lax.min)],
        [function(x, x[:1]).astype("float32") for function in (lax.eq, lax.ge, lax.gt, lax.le, lax.lt)],
        [jnp.where(x > 1, abs(-x) ** -2, lax.stop_gradient(x)), jax.grad(lambda x: (x * x.sum(1)[:, None]).sum())(x)],
        [lax.dot_general(x, y, (([2], [0]), ([0], [1]))), lax.dot_general(x, y, (([], []), ([], [])))],
        [lax.pad(x, 7.0, [(1, 0, 2), (-1, 2, 0), (0, -2, 1)]), lax.slice(x, (0, 1, 0), (2, 3, 4), (1, 1, 3))],
        [lax.reshape(x, (4, 6), (2, 0, 1)), x.transpose(1, 2, 0), jnp.flip(x, (0, 2)), x[:1].squeeze(0)],
        [jnp.concatenate([x, 2 * x], 1), lax.broadcast_in_dim(x[:, :1], (2, 5, 3, 4), (0, 2, 3))],
        [lax.conv(x, x[:, :, :2], [1], "SAME"), x.argmax(1) // 2, jax.random.uniform(jax.random.key(1), (3,))],
        [x.max(1), x.prod((0, 2)), x**x, jnp.copy(x), ((x > 1) & (x < 1.5)) | (x > 1.9)],
        [counts * counts - 7, -counts // 2, counts.astype("uint32") * 2**30 * 3, (3 * x).astype("int32"), counts.sum()],
        [lax.select_n(counts, x, 2 * x, 3 * x), counts.astype("float32")],
        lax.reduce_window(x, 0.0, lax.add, (1, 2, 3), (1, 2, 1), [(0, 0), (1, 0), (2, 1)], (1, 2, 1), (1, 1, 2)),
        lax.scan(lambda total, row: (total + row, total), x[0], x),
    ]


def test_each_rule(costly_seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    unused = set(RULES)
    for name, rule in RULES.items():
        monkeypatch.setitem(RULES, name, lambda *args, name=name, rule=rule: (unused.discard(name), rule(*args))[1])
    random = np.random.default_rng(costly_seed)
    x, y = (random.uniform(0.5, 2, shape).astype("float32") for shape in [(2, 3, 4), (4, 2, 5)])
    assert_same_results(operations, x, y)
    assert unused == set()


def test_a_nan_that_the_compiler_removes_is_removed() -> None:
    x = np.array([1, np.nan], "float32")
    assert as_function(jax.jit(lambda x: x * (x > 0)).trace(x))(x)[0].tolist() == [1, 0]
