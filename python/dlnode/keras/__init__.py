"""Trains a Keras 3 model with dlnode: replace `model.fit(x, y)` by `dlnode.keras.fit(model, x, y)`.

Python converts, and Go trains. The shared packages of `dlnode` import no framework:

    model ─► _table ──────────────────┐
          ─► _traced ─► dlnode._graph ┼─► dlnode._run ─► events, checkpoints ─► _callbacks ─► History, weights
    data ──► _data ───► dlnode._data ─┘

Begin with _cluster, which has `fit` and `Cluster`, and _fit, which has the arguments of `model.fit`. Then _training
calls the other modules in this order:

    _arguments                the request that those arguments describe
    _overrides                a model's own `fit` and `evaluate`
    _strategy                 a model of tf.distribute, as an ordinary one
    _data/                    the kinds of data, and whether each is stored or fed
    _choice                   which of the two conversions the model gets, and why
      _converted                what the rest of a fit needs of either
      _table/                   the model as layers of a job
      _traced/                  its steps as a tensor program, if the table refuses it
    _jobs                     the plan of the job, and the run that it begins or resumes
      _identity                 the start, the fed data and the callbacks, by which a run is recognized too
      _loading                  `load`, which gives a model the state of a stored run
    _legend, _announcements   what the live page and the user are told
    _callbacks/               the events of the run, its epochs and its result

All of them may use these:

    _optimizer, _schedules    the learning rate and the step of an optimizer; its future rates
    _variables                Keras' variables as the tensors of a file
    _objects                  the names, replaced methods and arguments of Keras' objects
    _attributes               the Python state that an eager step may read or change
    _versions                 the supported releases of Keras, and the rules of dlnode's earlier translations
    _private                  Keras' private names

Each package has a map of its own modules.
"""

from dlnode.keras import _versions

_versions.require_keras()

from dlnode._refusals import DifferenceWarning, TranslationError  # noqa: E402
from dlnode._run._child import ProgramError  # noqa: E402
from dlnode.keras._cluster import Cluster, fit  # noqa: E402
from dlnode.keras._loading import load  # noqa: E402

__all__ = ["Cluster", "DifferenceWarning", "ProgramError", "TranslationError", "fit", "load"]
