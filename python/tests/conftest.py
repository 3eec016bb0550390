"""The tests compare dlnode.keras.fit with model.fit. They need the dlnode program on PATH: see `make keras`."""

import os
import signal
import sys

import pytest

os.environ.setdefault("KERAS_BACKEND", "jax")
os.environ.setdefault("XLA_FLAGS", "--xla_backend_optimization_level=0")  # compiling takes most of the time
os.environ.setdefault("TF_ENABLE_ONEDNN_OPTS", "0")  # some processors get it by default, with other gradients at ties


def pytest_addoption(parser):
    parser.addoption("--seeds", default="0:16", help="the seeds of the random programs, as FROM:TO")
    parser.addoption("--update", action="store_true", help="rewrite the generated page of the manual")


def pytest_configure(config):
    config.addinivalue_line("markers", "traced: fit may trace the step of a model that the table refuses")
    config.addinivalue_line("markers", "long: `make keras-core` leaves it out")


def pytest_terminal_summary(terminalreporter):
    if keras := sys.modules.get("keras"):
        terminalreporter.write_line(f"Keras {keras.__version__} with {keras.backend.backend()}")


def pytest_generate_tests(metafunc):
    seeds = range(*map(int, metafunc.config.getoption("seeds").split(":")))
    for name, chosen in ("seed", seeds), ("costly_seed", seeds[: max(1, len(seeds) // 4)]):
        if name in metafunc.fixturenames:
            metafunc.parametrize(name, chosen)


@pytest.fixture(autouse=True)
def cache(tmp_path, monkeypatch):
    """The directory of private runs."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return tmp_path / "cache" / "dlnode" / "fits"


@pytest.fixture(autouse=True)
def without_tracing(request, monkeypatch):
    """Makes fit raise the obstacles of the table, unless the test has the mark `traced`.

    Otherwise a test of the table would pass by tracing, even if the table refused every layer.
    """
    if request.node.get_closest_marker("traced") or "dlnode.keras" not in sys.modules:
        return
    monkeypatch.setattr("dlnode.keras._choice.can_trace", lambda: False)
    monkeypatch.setattr("dlnode.keras._choice.why_no_tracing", list)


@pytest.fixture(autouse=True)
def interruptible():
    """Lets SIGINT raise KeyboardInterrupt. A shell starts a background job with that signal ignored."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


@pytest.fixture(autouse=True)
def seeded():
    if keras := sys.modules.get("keras"):
        keras.utils.set_random_seed(1)
