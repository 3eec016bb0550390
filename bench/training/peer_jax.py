"""Trains one net with JAX and prints a report in JSON, as peer.py does for PyTorch.

A step is one jitted function with donated buffers: it picks a batch by index from
arrays in memory, then does forward, loss, backward and Adam of optax. The process is
bound to as many CPUs as the turn has threads.
"""
import functools
import json
import os
import signal
import sys
import time

turn = json.loads(sys.argv[1])
threads = turn["threads"]
os.environ["XLA_FLAGS"] = (
    f"--xla_cpu_multi_thread_eigen={'true' if threads > 1 else 'false'} intra_op_parallelism_threads={threads}"
)
os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:threads])

import jax  # reads the environment
import jax.numpy as jnp
import numpy as np
import optax
from jax import lax, nn

rng = np.random.default_rng(0)


def weights(*shape):
    """Returns a kernel and a bias, initialised as Keras does (Glorot)."""
    area = int(np.prod(shape[:-2]))
    limit = np.sqrt(6 / (area * (shape[-2] + shape[-1])))
    return jnp.asarray(rng.uniform(-limit, limit, shape), jnp.float32), jnp.zeros(shape[-1])


def dense(p, x):
    return x @ p[0] + p[1]


def conv(p, x):
    return nn.relu(lax.conv_general_dilated(x, p[0], (1, 1), "VALID", dimension_numbers=("NHWC", "HWIO", "NHWC")) + p[1])


def pool(x):
    return lax.reduce_window(x, -jnp.inf, lax.max, (1, 2, 2, 1), (1, 2, 2, 1), "VALID")


def mlp(p, x):
    for layer in p[:-1]:
        x = nn.relu(dense(layer, x))
    return dense(p[-1], x)


def mnistcnn(p, x):
    x = pool(conv(p[1], conv(p[0], x)))
    return mlp(p[2:], x.reshape(len(x), -1))


def catsdogs(p, x):
    for layer in p[:3]:
        x = pool(conv(layer, x))
    return mlp(p[3:], x.reshape(len(x), -1))


def lstm(p, x):
    embedding, (w, b), u, last = p
    inputs = (embedding[x] @ w + b).swapaxes(0, 1)  # of all steps at once

    def step(state, gates):
        h, c = state
        i, f, g, o = jnp.split(gates + h @ u, 4, axis=1)
        c = nn.sigmoid(f) * c + nn.sigmoid(i) * jnp.tanh(g)
        return (nn.sigmoid(o) * jnp.tanh(c), c), None

    zeros = jnp.zeros((len(x), 128))
    (h, _), _ = lax.scan(step, (zeros, zeros), inputs)
    return dense(last, h)


def lstm_weights():
    w, b = weights(128, 512)
    return [weights(10000, 128)[0], (w, b.at[128:256].set(1)), weights(128, 512)[0], weights(128, 1)]


def many(out, y):
    return optax.softmax_cross_entropy_with_integer_labels(out, y).mean()


def one(out, y):
    return optax.sigmoid_binary_cross_entropy(out[:, 0], y).mean()


# weights, forward, loss, shape of a sample, classes
NETS = {
    "mlp": (lambda: [weights(784, 128), weights(128, 10)], mlp, many, (784,), 10),
    "widemlp": (lambda: [weights(784, 1024), weights(1024, 1024), weights(1024, 10)], mlp, many, (784,), 10),
    "mnistcnn": (
        lambda: [weights(3, 3, 1, 32), weights(3, 3, 32, 64), weights(64 * 12 * 12, 128), weights(128, 10)],
        mnistcnn, many, (28, 28, 1), 10,
    ),
    "lstm": (lstm_weights, lstm, one, (200,), 2),
    "catsdogs": (
        lambda: [weights(3, 3, 3, 32), weights(3, 3, 32, 64), weights(3, 3, 64, 128), weights(128 * 17 * 17, 512), weights(512, 1)],
        catsdogs, one, (150, 150, 3), 2,
    ),
}

make, forward, loss, shape, classes = NETS[turn["net"]]
n, batch = turn["samples"], turn["batch"]
started = time.perf_counter()
if turn["net"] == "lstm":
    X = jnp.asarray(rng.integers(0, 10000, (n, *shape), np.int32))
else:
    X = jnp.asarray(2 * rng.random((n, *shape), np.float32) - 1)
Y = jnp.asarray(rng.integers(0, classes, n, np.int32))
data = time.perf_counter() - started
params = make()
adam = optax.adam(1e-3)
state = adam.init(params)


@functools.partial(jax.jit, donate_argnums=(0, 1))
def update(params, state, X, Y, index):
    grads = jax.grad(lambda p: loss(forward(p, X[index]), Y[index]))(params)
    change, state = adam.update(grads, state)
    return optax.apply_updates(params, change), state


def batches():
    """Yields the indices of complete batches. Each epoch has another order."""
    while True:
        order = rng.permutation(n).astype(np.int32)
        for i in range(0, n - batch + 1, batch):
            yield order[i : i + batch]


chosen = batches()


def steps(count):
    """Does that many steps and waits for the last one."""
    global params, state
    for _ in range(count):
        params, state = update(params, state, X, Y, next(chosen))
    jax.block_until_ready(params)


def pause():
    """Stops this process before a window if the turn has pauses; see process.go. Pauses don't count as time."""
    global wall
    if turn.get("pauses"):
        started = time.perf_counter()
        signal.raise_signal(signal.SIGSTOP)
        wall += time.perf_counter() - started


def window(count):
    """Trains for a window's time and returns samples per second."""
    pause()
    started, done = time.perf_counter(), 0
    while True:
        steps(count)
        done += count * batch
        took = time.perf_counter() - started
        if took >= turn["seconds"] / turn["windows"]:
            return done / took


def peak():
    """Returns the largest resident memory of this process, in bytes."""
    with open("/proc/self/status") as status:
        return next(int(line.split()[1]) * 1024 for line in status if line.startswith("VmHWM:"))


steps(1)
first = time.time()
started = time.perf_counter()
steps(turn["warm_up"] - 1)
at_a_time = max(1, int(0.02 / ((time.perf_counter() - started) / (turn["warm_up"] - 1))))  # steps are dispatched ahead for 20 ms
wall, cpu = time.perf_counter(), time.process_time()
rates = [window(at_a_time) for _ in range(turn["windows"])]
busy = (time.process_time() - cpu) / (time.perf_counter() - wall)
print(json.dumps(dict(version="jax " + jax.__version__, first=first, data=data, rates=rates, busy=busy, peak=peak())))
