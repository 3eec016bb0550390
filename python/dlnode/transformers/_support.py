"""Refuses, before training, what a trainer needs and the nodes cannot do. The tracer refuses the rest."""

import inspect
from collections.abc import Iterator
from typing import Any

import transformers
from packaging.version import Version

from dlnode._refusals import TranslationError
from dlnode.torch import Cluster
from dlnode.transformers import _private


def is_older_than(release: str) -> bool:
    return bool(Version(transformers.__version__).release < Version(release).release)


def require_supported_release() -> None:
    if is_older_than(_private.OLDEST):
        wanted = f"Transformers {_private.OLDEST} or later"
        raise ImportError(f"dlnode.transformers needs {wanted}, and this is {transformers.__version__}")


def require_support(trainer: Any, cluster: Cluster) -> None:
    """Raise one TranslationError that names all obstacles."""
    if obstacles := [*_of_placement(trainer, cluster), *_of_model(trainer), *_of_data(trainer), *_of_code(trainer)]:
        raise TranslationError(*obstacles)


def handlers(trainer: Any, *events: str) -> Iterator[tuple[str, Any]]:
    """Yield the name and the method of each callback that handles one of some events."""
    for callback in trainer.callback_handler.callbacks:
        for event in events:
            method = getattr(callback, event, None)
            if method and getattr(method, "__func__", None) is not getattr(transformers.TrainerCallback, event):
                yield f"{type(callback).__name__}.{event}", method


def _of_placement(trainer: Any, cluster: Cluster) -> Iterator[str]:
    args = trainer.args
    for name, is_used in ("deepspeed", trainer.is_deepspeed_enabled), ("fsdp", trainer.is_fsdp_enabled):
        if is_used:
            yield f"{name}: each node has the whole model. Remove it, and name the machines with Cluster(hosts=…)"
    if args.world_size > 1:
        yield f"the script runs in {args.world_size} processes. Start it once, without torchrun or accelerate launch"
    if args.n_gpu > 1 or trainer.is_model_parallel:
        remedy = 'Pass use_cpu=True and no device_map. Cluster(device="cuda") then gives each card a node'
        yield f"Trainer spreads the model over several devices of this machine. {remedy}"
    elif args.device.type != "cpu" and not (args.device.type == "cuda" and cluster.device):
        yield f"Trainer has put the model on {args.device}. Pass use_cpu=True, and choose with Cluster(device=…)"
    if cluster.machines > 1 and args.gradient_accumulation_steps > 1:
        yield "machines= already pools the gradients of several batches. Remove gradient_accumulation_steps"


def _of_model(trainer: Any) -> Iterator[str]:
    if getattr(trainer.model, "is_quantized", False):
        yield "the model is quantized. Load it without quantization_config; frozen weights may be in bfloat16"
    if trainer.args.use_liger_kernel:
        yield "use_liger_kernel: the nodes have their own kernels. Remove it"
    if getattr(trainer.args, "activation_offloading", False):
        yield "activation_offloading: the nodes plan their own memory. Remove it"


def _of_data(trainer: Any) -> Iterator[str]:
    is_stream = trainer.train_dataset is not None and not hasattr(trainer.train_dataset, "__len__")
    if is_stream and trainer.args.gradient_accumulation_steps > 1 and is_older_than(_private.FINISHES_STREAMS):
        wanted = f"Transformers {_private.FINISHES_STREAMS} or later"
        yield f"gradient_accumulation_steps: a dataset without a length needs {wanted} for that"


def _of_code(trainer: Any) -> Iterator[str]:
    for name, _ in handlers(trainer, "on_pre_optimizer_step", "on_optimizer_step"):
        remedy = "Use on_step_end, or a hook of the optimizer, which is traced"
        if name.startswith("JITCheckpointCallback"):
            name, remedy = "enable_jit_checkpoint", "Use Cluster(dir=…), with which a killed script resumes"
        yield f"{name}: the nodes make a whole update, so no callback can run within it. {remedy}"
    for kind in type(trainer).__mro__:
        if kind is transformers.Trainer:
            break
        for index, name in enumerate(_private.LOOPS):
            code = getattr(inspect.unwrap(vars(kind).get(name, print)), "__code__", None)
            if code and set(code.co_names).isdisjoint(_private.LOOPS[index:]):
                remedy = "Override training_step or compute_loss, or write that loop with dlnode.torch"
                yield f"{kind.__name__}.{name} replaces the loop of Trainer. {remedy}"
