"""Trains a Keras 3 model with dlnode: replace `model.fit(x, y)` by `dlnode.keras.fit(model, x, y)`.

Python translates, and Go trains:

    model, data, callbacks -> job, weights, arrays -> check -> dlnode train -> reports -> callbacks, History, weights

Begin with _fit, which has the arguments, and _training, which calls the other modules in this order:

    _arguments                the program that those arguments describe
    _sources                  whether its data is stored or fed; the result is in _source
      _images, _tf_data         what that depends on for two kinds of data
      _reader, _batches         the epochs of fed data; a batch as NumPy arrays
    _translated               what the next two have in common
    _translation              the whole job, from these parts:
      _trace                    the model as a flat list of calls
      _inputs, _augment         the leading calls: preprocessing and augmentation
      _layers, _operations      the other calls as layers of the job, which _network collects
      _masks                    whether the job has Keras' masks
      _objectives, _optimizer   losses and metrics; the optimizer and its learning rates
      _callbacks                the callbacks that become fields of the job
      _obstacles                what affects training, but is not among the calls
    _tracing                  the whole job if that fails, from these parts:
      _traced                   the steps of the model as a program
      _traced_data              its batches as the arrays of the job
      _traced_state             its variables as the tensors of a checkpoint
    _check, _traced_check     the comparison of Keras and dlnode on one batch
    _store, _files            the data and the job on disk
    _differences              the warnings
    _jobs                     the plan of the job, and the run that it begins or resumes
    _legend                   how the live page names and compares its results
    _follow                   the run: its epochs and its result, with these parts:
      _feeder, _blocks, _pace   the batches of fed data; their files; whether the nodes wait for them
      _hooks, _changes          the calls of the callbacks, and what those change
      _batch_logs, _logs        the logs of batches and of epochs
      _weights, _checkpoints    the states that the model gets
      _progress                 the progress bar

All of them may use these:

    _refusals                 collects the obstacles for one error
    _versions                 the supported releases of Keras, and the rules of dlnode's earlier translations
    _private                  Keras' private names
"""

from dlnode.keras import _versions

_versions.require_keras()

from dlnode._refusals import DifferenceWarning, TranslationError  # noqa: E402
from dlnode._run._child import ProgramError  # noqa: E402
from dlnode.keras._fit import fit  # noqa: E402

__all__ = ["DifferenceWarning", "ProgramError", "TranslationError", "fit"]
