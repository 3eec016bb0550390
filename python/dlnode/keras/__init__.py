"""Trains a Keras 3 model with dlnode: replace `model.fit(x, y)` by `dlnode.keras.fit(model, x, y)`.

Python converts, and Go trains. The shared packages of `dlnode` import no framework:

    model ─► _table ──────────────────┐
          ─► _traced ─► dlnode._graph ┼─► dlnode._run ─► events, checkpoints ─► _callbacks ─► History, weights
    data ──► _data ───► dlnode._data ─┘

Begin with _libraries/, which has `fit` and `Cluster`, and _fit, which has the arguments of `model.fit`. Then _training
calls the other modules in this order:

    _arguments                the request that those arguments describe
    _data/                    the kinds of data, and whether each is stored or fed
    _choice                   which of the two conversions the model gets, and why
      _converted                what the rest of a fit needs of either
      _table/                   the model as layers of a job
      _traced/                  its steps as a tensor program, if the table refuses it
      _jax_reference/           how the checks of both run a step of JAX
    _runs/                    the run that the fit begins, resumes or repeats; `load`
    _announcements            what the user is told
    _callbacks/               the events of the run, its epochs and its result

All of them may use these:

    _optimizer, _schedules    the learning rate and the step of an optimizer; its future rates
    _pooling                  what machines= changes in a program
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
from dlnode.keras._libraries._cluster import Cluster, fit  # noqa: E402
from dlnode.keras._runs._loading import load  # noqa: E402

__all__ = ["Cluster", "DifferenceWarning", "ProgramError", "TranslationError", "fit", "load"]
