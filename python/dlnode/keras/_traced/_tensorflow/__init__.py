"""Traces a step with TensorFlow. Begin with _backend.

_ctc, _kernels, _slices, _substitutes and _unrolling replace what XLA cannot compile. _recurrent keeps loops from
copying weights, and _noise makes random numbers repeatable for the check. _assertions, _edges and _seeds restore
what TensorFlow's kernels do, and those of XLA do not. _corrections leaves out two errors of TensorFlow.
"""
