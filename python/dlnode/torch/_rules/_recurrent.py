"""One direction of one layer of an LSTM, a GRU or an RNN, and its gradients, each as a loop over the timesteps.

PyTorch would unroll the timesteps. Here only the product with the hidden state is within a loop. All others take the
whole sequence at once. Time is axis 0.
"""

from collections.abc import Callable
from typing import NamedTuple

from dlnode._graph._arrays import Array, apply, concatenate, scan, where

Arrays = list[Array]


class Cell(NamedTuple):
    """`forward` gets the states, and the sums of the input and of the hidden state.

    It returns the next states, and what `backward` needs. That gets the gradients of the next states, the hidden state
    and those values. It returns the gradients of both sums, and what reaches each state other than through a sum.
    """

    forward: Callable[[Arrays, Array, Array], tuple[Arrays, Arrays]]
    backward: Callable[[Arrays, Array, Arrays], tuple[Array, Array, list[Array | None]]]


def _gates(x: Array, count: int) -> Arrays:
    width = x.shape[1] // count
    return [x.part(1, gate * width, (gate + 1) * width) for gate in range(count)]


def _lstm(states: Arrays, of_input: Array, of_hidden: Array) -> tuple[Arrays, Arrays]:
    sums = _gates(of_input + of_hidden, 4)
    i, f, g, o = map(apply, ("logistic", "logistic", "tanh", "logistic"), sums)
    cell = f * states[1] + i * g
    return [o * apply("tanh", cell), cell], [i, f, g, o, states[1]]


def _lstm_backward(gradients: Arrays, hidden: Array, saved: Arrays) -> tuple[Array, Array, list[Array | None]]:
    i, f, g, o, cell = saved
    squashed = apply("tanh", f * cell + i * g)  # which is faster than storing and loading it
    of_cell = gradients[1] + gradients[0] * o * (1 - squashed * squashed)
    of_gates = [of_cell * g * i * (1 - i), of_cell * cell * f * (1 - f), of_cell * i * (1 - g * g)]
    of_sums = concatenate([*of_gates, gradients[0] * squashed * o * (1 - o)], 1)
    return of_sums, of_sums, [None, of_cell * f]


def _gru(states: Arrays, of_input: Array, of_hidden: Array) -> tuple[Arrays, Arrays]:
    inputs, hiddens = _gates(of_input, 3), _gates(of_hidden, 3)
    reset, update = (apply("logistic", inputs[gate] + hiddens[gate]) for gate in range(2))
    new = apply("tanh", inputs[2] + reset * hiddens[2])
    return [new + update * (states[0] - new)], [reset, update, new, hiddens[2]]


def _gru_backward(gradients: Arrays, hidden: Array, saved: Arrays) -> tuple[Array, Array, list[Array | None]]:
    reset, update, new, candidate = saved
    of_new = gradients[0] * (1 - update) * (1 - new * new)
    of_gates = [of_new * candidate * reset * (1 - reset), gradients[0] * (hidden - new) * update * (1 - update)]
    return concatenate([*of_gates, of_new], 1), concatenate([*of_gates, of_new * reset], 1), [gradients[0] * update]


def _simple(activation: Callable[[Array], Array], slope: Callable[[Array, Array], Array]) -> Cell:
    def forward(states: Arrays, of_input: Array, of_hidden: Array) -> tuple[Arrays, Arrays]:
        y = activation(of_input + of_hidden)
        return [y], [y]

    def backward(gradients: Arrays, hidden: Array, saved: Arrays) -> tuple[Array, Array, list[Array | None]]:
        of_sums = slope(gradients[0], saved[0])
        return of_sums, of_sums, [None]

    return Cell(forward, backward)


CELLS = {
    "lstm": Cell(_lstm, _lstm_backward),
    "gru": Cell(_gru, _gru_backward),
    "rnn_tanh": _simple(lambda x: apply("tanh", x), lambda gradient, y: gradient * (1 - y * y)),
    "rnn_relu": _simple(lambda x: x.at_least(0), lambda gradient, y: where(y > 0, gradient, 0)),
}


class Layer:
    """`weights` are those of the input and of the hidden state, and then their biases if there are any."""

    def __init__(self, kind: str, x: Array, states: Arrays, weights: Arrays, is_reversed: bool) -> None:
        self.cell, self.x, self.weights, self.is_reversed = CELLS[kind], x, weights, is_reversed
        self.has_two_sums = kind == "gru"  # otherwise only their total matters
        sums, fixed = x.dot(weights[0], 2, 1), [weights[1].transpose([1, 0])]
        if weights[2:] and self.has_two_sums:
            sums += weights[2]
            fixed += weights[3:]
        elif weights[2:]:
            fixed.append(weights[2] + weights[3])  # the loop adds it while the sums are in the cache
        last, (y, self.hidden, *self.saved) = scan(self._step, states, [sums], fixed, is_reversed)
        self.results = [y, *last]

    def _step(self, states: Arrays, rows: Arrays, fixed: Arrays) -> tuple[Arrays, Arrays]:
        of_hidden = states[0].dot(fixed[0], 1, 0)
        after, saved = self.cell.forward(states, rows[0], of_hidden + fixed[1] if fixed[1:] else of_hidden)
        return after, [after[0], states[0], *saved]

    def _step_back(self, gradients: Arrays, rows: Arrays, fixed: Arrays) -> tuple[Arrays, Arrays]:
        of_input, of_hidden, direct = self.cell.backward([gradients[0] + rows[0], *gradients[1:]], rows[1], rows[2:])
        first = of_hidden.dot(fixed[0], 1, 0)
        before = [first + direct[0] if direct[0] else first, *filter(None, direct[1:])]
        return before, [of_input, of_hidden] if self.has_two_sums else [of_input]

    def gradients(self, of_results: Arrays) -> Arrays:
        """Return those of x, of the states and of the weights."""
        series = [of_results[0], self.hidden, *self.saved]
        of_states, sums = scan(self._step_back, of_results[1:], series, self.weights[1:2], not self.is_reversed)
        pairs = (sums[0], self.x), (sums[-1], self.hidden)
        axes = {"left_sum": [0, 1], "right_sum": [0, 1]}
        of_weights = [g.op("dot", [x], (g.shape[2], x.shape[2]), dot=axes) for g, x in pairs]
        of_biases = [g.sum([0, 1]) for g, _ in pairs] if self.weights[2:] else []
        return [sums[0].dot(self.weights[0], 2, 0), *of_states, *of_weights, *of_biases]
