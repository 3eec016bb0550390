"""Divides the batch of a translated model into microbatches, or pools several batches for several machines."""

import math
from pathlib import Path

from dlnode._json import Json
from dlnode._refusals import Refusals, require
from dlnode._run._pooling import Pooling
from dlnode.keras._arguments import Sizing
from dlnode.keras._pooling import is_sgd, settings
from dlnode.keras._table._model import TranslatedModel
from dlnode.keras._table._questions import ask

_LARGEST_BATCH = 1 << 16  # in a feed, unless the first ones are larger or each sample of a batch needs memory


def plan(t: TranslatedModel, job: Json, sizing: Sizing, directory: Path) -> Json:
    """Return the answer of `dlnode job plan`. `directory` has that of the check."""
    if t.pooling:
        return _pooled(t, t.pooling, job, sizing, directory)
    if not sizing.enlarges_batch(t.request):
        return _split(t, job, sizing, directory)
    passes = {"epochs": math.ceil(t.epochs.ends()[-1] / t.epochs.batches), "steps_per_epoch": 0}  # these stay
    return ask(t, directory, job | passes, "plan", f"--machines={sizing.machines}", sizing.link_flag)


def _pooled(t: TranslatedModel, pooling: Pooling, job: Json, sizing: Sizing, directory: Path) -> Json:
    """Return the plan for whole batches, and adapt the job to it. A local step keeps the program's own rate."""
    question = job | t.model_job(path="check", **({"validation": "check"} if t.validation else {}))
    job["model"] = question["model"] = [_for_pooling(layer, pooling) for layer in job["model"]]
    fed = t.training.fed  # if its epochs have an unknown length, the plan has no rounds
    question["steps_per_epoch"] = (t.epochs.steps or fed.reader.steps or 0) if fed else t.epochs.ends()[0]
    if fed:
        question["feed"] = {"training": True, "largest_batch": job["batch"]["global"]}
    answer = ask(t, directory, question, "plan", "--pooled", f"--machines={pooling.batches}", sizing.link_flag)
    answer["notes"].insert(0, pooling.describe(answer, [is_sgd(t.optimizer)]))
    if answer.get("sync", {}).get("local_steps", 1) > 1:
        return answer
    answer["batch"]["rate_factor"] = pooling.rate_factor(is_sgd(t.optimizer))
    answer["batch"]["rate_warmup"] = pooling.warmup(is_sgd(t.optimizer))
    job["optimizer"] = {kind: fields | settings(pooling, t.optimizer) for kind, fields in job["optimizer"].items()}
    return answer


def _for_pooling(layer: Json, pooling: Pooling) -> Json:
    """Return a layer of a job. A batch normalization sees each batch alone, and keeps its pace in samples."""
    fields = layer.get("batch_normalization")
    if not fields:
        return layer
    unsynchronized = {name: value for name, value in fields.items() if name != "synchronized"}
    return {"batch_normalization": unsynchronized | {"momentum": pooling.momentum(fields["momentum"])}}


def _split(t: TranslatedModel, job: Json, sizing: Sizing, directory: Path) -> Json:
    """Return the plan that keeps the batch. If it divides a normalized batch, synchronize the job's layers."""
    # This plan needs only the shapes of the data, and the check's batch opens faster.
    question = job | t.model_job(path="check", **({"validation": "check"} if t.validation else {}))
    if sizing.microbatch:
        return ask(t, directory, question, "plan")
    if t.rules.synchronizes_normalizations:
        question["model"] = [_synchronized(layer) for layer in job["model"]]
    answer = ask(t, directory, question, "plan")
    batch = answer["batch"]
    batch["microbatch"] = t.rules.microbatch(batch["global"], batch["microbatch"])
    answer["nodes"] = math.ceil(batch["global"] / batch["microbatch"])
    if answer["nodes"] > 1 or t.epochs.is_fed:  # a later batch of a feed may have more microbatches
        job["model"] = question["model"]
    return answer


def largest_batch(t: TranslatedModel, job: Json) -> int:
    is_synchronized = any(fields.get("synchronized") for layer in job["model"] for fields in layer.values())
    if t.pooling and t.training.fed and has_batch_statistics(job["model"]):  # a larger batch would be cut in pieces
        return t.probed_batch
    if is_synchronized and t.training.fed:
        return max(t.probed_batch, t.training.batch_size * (4 if t.training.fed.is_uneven else 1))
    return max(t.probed_batch, _LARGEST_BATCH // t.pooled_batches)


def has_batch_statistics(layers: list[Json]) -> bool:
    return any(_synchronized(layer) is not layer for layer in layers)


def refuse_uneven_batches(t: TranslatedModel, sizing: Sizing, refusals: Refusals) -> None:
    """Pooled layers have one size for all batches, and would normalize the pieces of a larger one."""
    is_uneven = t.training.fed and t.training.fed.is_uneven
    with refusals.about("machines="):
        is_cut = sizing.machines > 1 and is_uneven and has_batch_statistics(t.net.layers)
        require(not is_cut, "batches of several sizes with BatchNormalization are not supported")


def _synchronized(layer: Json) -> Json:
    """Return a layer of a job, which if it is a trained batch normalization uses the statistics of the whole batch."""
    fields = layer.get("batch_normalization")
    if fields is None or fields.get("trainable") is False:
        return layer
    return {"batch_normalization": fields | {"synchronized": True}}
