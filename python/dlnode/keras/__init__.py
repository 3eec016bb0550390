"""Trains a Keras 3 model with dlnode: replace `model.fit(x, y)` by `dlnode.keras.fit(model, x, y)`.

Python translates, and Go trains:

    model, data, callbacks -> job, weights, arrays -> check -> dlnode train -> reports -> callbacks, History, weights

Begin with _fit, which calls the other modules in this order:

    _sources                  the kinds of data, as batches
    _translation              the whole job, from these parts:
      _trace                    the model as a flat list of calls
      _inputs, _augment         the leading calls: preprocessing and augmentation
      _layers, _operations      the other calls as layers of the job, which _network collects
      _objectives, _optimizer   losses and metrics; the optimizer and its learning rates
      _callbacks                the callbacks that become fields of the job
      _refusals                 what has no translation
    _store, _files            the data and the job on disk
    _check                    the comparison of Keras and dlnode on one batch
    _follow, _progress        the run: its epochs and its result
"""

import keras as _keras

if not getattr(_keras, "__version__", "").startswith("3."):
    raise ImportError("dlnode.keras needs Keras 3: pip install --upgrade keras")

from dlnode._program import ProgramError
from dlnode.keras._fit import fit
from dlnode.keras._refusals import DifferenceWarning, TranslationError

__all__ = ["DifferenceWarning", "ProgramError", "TranslationError", "fit"]
