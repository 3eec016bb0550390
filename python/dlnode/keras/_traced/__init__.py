"""Traces the training step of a Keras model into a program that dlnode's nodes run without Python.

    train_step, test_step -> HLO -> functions of the format -> one file, and the state that it names

Begin with _capture, which calls the other modules in this order:

    _step                     what a backend traces; _origins marks the layers, losses and metrics in it
    _jax, _tensorflow         the backends; _crop, _ctc, _kernels, _slices, _substitutes and _unrolling replace what
                              XLA cannot compile, and _recurrent keeps the loops of TensorFlow from copying weights
    _lower                    one step, from these parts:
      _hlo, _wire               HLO, from its protocol buffer
      _convert                  calls, tuples and control flow
      _rules, _patterns         the other instructions; the scalar functions of reductions and sorts
      _random, _dynamic         random numbers; lengths that depend on the data
      _complex, _fourier        complex numbers; Fourier transforms
      _matrices                 triangular systems and decompositions
      _windows                  windows whose function the format cannot name
      _special                  erf and erfc, which XLA has expanded
      _prune, _loops            dead code; the bounds of loops
    _effects                  Python code that draws random numbers, or differs from call to call
    _state                    the variables, with their names and roles
    _file, _safetensors       the JSON form; the file of the state

Then _probe prepares the check on the first batch, for which _noise makes TensorFlow's random numbers repeatable.

All of them may use these:

    _graph                    the types of the format, and a builder
    _private                  the private names of Keras and its backends
"""
