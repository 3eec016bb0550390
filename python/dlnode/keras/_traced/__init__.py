"""Traces the training step of a Keras model into a program that dlnode's nodes run without Python.

    train_step, test_step ─► HLO ─► dlnode._graph ─► one file, and the state that it names

Begin with _job, which has these parts:

    _model                    the result of tracing, with its data, its state and its logs
    _obstacles                what a trace would not include
    _front, _batches          the leading lookups, which Keras runs; a batch as a step takes it
    _capture                  the program, from these parts:
      _step                     what a backend traces; _origins marks the layers, losses and metrics in it
      _jax, _tensorflow/        the backends with HLO; _crop replaces what XLA cannot compile in either
      _torch                    the backend with the recorder of dlnode.torch
      _lower                    one step as a function of the format
      _pooled                   the marks and the scaled rates for machines=
      _effects                  Python code that draws random numbers, or differs from call to call
      _state                    the variables, with their names and roles
    _logs                     the logs of a step, from the values of the job
    _eager                    whether a callback has changed the Python state that a step reads
    _stored                   those variables as the tensors of a checkpoint
    _check, _probe            the comparison with Keras on the first samples
    _resuming                 whether a stored run belongs to this fit

All of them may use _private, which has the private names of Keras and its backends.
"""
