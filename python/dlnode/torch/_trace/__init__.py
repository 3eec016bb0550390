"""Records a step of PyTorch as a function of the format, together with what it does in Python.

Begin with _tracer, which finds or makes the trace for each batch. It has these parts:

    _attempts                 chooses the cheapest manner of recording that gives the true trace
    _kept, _experience        the traces that serve later calls; all else that a cluster remembers
    _recording                one call of the step, and the `Trace` that it gives
      _recorder                 follows each ATen operation; _tensors has their views and writes
      _storages                 a table of the storages of tensors
      _dry, _texts              skips the operations on large tensors; hides the texts of a batch
      _halves                   bfloat16 and float16 as types for storage
      _functions                replaces the functions that the recorder cannot follow; _recurrent those of RNNs
      _lists, _encoders         lists that hold scalar tensors; the padding of nn.TransformerEncoder
      _numbers                  stands for a Python number that changes from batch to batch
      _arrays                   stands for an array of NumPy in a batch
      _formulas, _tables        what Python computes from such numbers and arrays, again for each batch
      _conditions               the branches on tensors; _branches chooses another one after a failure of the nodes
      _scalers                  the kernels of GradScaler
      _selections               stands for x[mask], whose length changes, until it is summed
      _generators               follows the generators of random numbers, and gives each batch its keys
      _optimizers               marks the gradients; _pooled_steps and _decay have its rules for machines=
      _uniform_steps            records the step of a common optimizer once for all parameters
      _code, _observer          the user's lines; what their Python code does outside of any object
    _batches, _variables      a batch as the step gets it; the tensors that the step reads and writes
    _reach, _watch            the Python state that a step can reach; whether that has changed
    _schedulers               finds those of its optimizers, which belong to that state
    _steps                    a trace, and its program
    _results                  how the tensors that it returns reach Python
    _check, _plain            compare that program with the recording, and that with a plain call of the step
    _rows, _changes           decide which batches share an update of machines=
    _memory                   frees the copies that traces make of a large state
    _audit                    traces the step again, to find the changes that the watch has missed

Keras with PyTorch's backend uses _recorder and _functions too.
"""
