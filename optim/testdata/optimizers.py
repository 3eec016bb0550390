# /// script
# requires-python = ">=3.11"
# dependencies = ["keras==3.15.1", "torch==2.15.0"]
# ///
"""Records ten steps of PyTorch's and Keras' optimizers, and schedules, for the tests of package optim.

    python3 -m venv venv && venv/bin/pip install keras==3.15.1 torch==2.15.0
    venv/bin/python optim/testdata/optimizers.py > optim/testdata/optimizers.json

or "uv run optim/testdata/optimizers.py". A case has random numbers of its own, so that a new
one adds a line to the record and changes no other. "args" are the fields of our optimizer.

Gradients are exact binary fractions, given in the record, so that nothing but the
optimizer's own arithmetic is compared. Clipping is spelled out, since
torch.nn.utils.clip_grad_norm_ adds 1e-6 to the norm. LAMB is Keras', without decay, of two
tensors of 5 and 7 elements; there is none in PyTorch. So are the piecewise schedule and SINCE_3.

Transformers are trained with all of it at once, which tuned records: AdamW that leaves out vectors, a warm-up,
a decay up to the last step, and torch.nn.utils.clip_grad_norm_ itself.
"""

import json
import os
import random

os.environ["KERAS_BACKEND"] = "torch"

import keras
import torch
from torch.optim import lr_scheduler as sched
from torch.optim import swa_utils

N, STEPS, CUT = 12, 10, 5


def adam(rule):
    def make(p, learning_rate, beta_1, beta_2, epsilon, weight_decay=0):
        return rule(p, lr=learning_rate, betas=(beta_1, beta_2), eps=epsilon, weight_decay=weight_decay, foreach=False)
    return make


def rmsprop(p, learning_rate, rho, epsilon, momentum=0):
    return torch.optim.RMSprop(p, lr=learning_rate, alpha=rho, eps=epsilon, momentum=momentum, foreach=False)


def adagrad(p, learning_rate, initial_accumulator_value, epsilon):
    return torch.optim.Adagrad(p, lr=learning_rate, initial_accumulator_value=initial_accumulator_value, eps=epsilon, foreach=False)


def sgd(p, learning_rate, momentum=0, nesterov=False):
    return torch.optim.SGD(p, lr=learning_rate, momentum=momentum, nesterov=nesterov, foreach=False)


RULES = {"sgd": sgd, "adam": adam(torch.optim.Adam), "adamw": adam(torch.optim.AdamW), "rmsprop": rmsprop, "adagrad": adagrad}
CASES = [
    ("sgd", dict(learning_rate=0.1), 0),
    ("sgd", dict(learning_rate=0.1, momentum=0.9), 0),
    ("sgd", dict(learning_rate=0.1, momentum=0.9, nesterov=True), 0),
    ("sgd", dict(learning_rate=0.1, momentum=0.9), 0.5),
    ("adam", dict(learning_rate=0.01, beta_1=0.9, beta_2=0.999, epsilon=1e-7), 0),
    ("adam", dict(learning_rate=0.01, beta_1=0.8, beta_2=0.95, epsilon=1e-3), 1.0),
    ("adamw", dict(learning_rate=0.01, beta_1=0.9, beta_2=0.999, epsilon=1e-7, weight_decay=0.004), 0),
    ("adamw", dict(learning_rate=0.01, beta_1=0.9, beta_2=0.999, epsilon=1e-7, weight_decay=0.5), 0),
    ("rmsprop", dict(learning_rate=0.01, rho=0.9, epsilon=1e-7), 0),
    ("rmsprop", dict(learning_rate=0.01, rho=0.75, epsilon=1e-3, momentum=0.5), 0),
    ("adagrad", dict(learning_rate=0.05, initial_accumulator_value=0.1, epsilon=1e-7), 0),
    ("lamb", dict(learning_rate=0.01, beta_1=0.9, beta_2=0.999, epsilon=1e-6), 0),
]
# Since numerics version 3, epsilon is where Keras has it.
KERAS = {"lamb": keras.optimizers.Lamb, "rmsprop": keras.optimizers.RMSprop, "adagrad": keras.optimizers.Adagrad}
SINCE_3 = [
    ("rmsprop", dict(learning_rate=0.01, rho=0.9, epsilon=1e-7), 0),
    ("rmsprop", dict(learning_rate=0.01, rho=0.75, epsilon=1e-3, momentum=0.5), 0),
    ("adagrad", dict(learning_rate=0.05, initial_accumulator_value=0.01, epsilon=1e-3), 0),
]


def fractions(rng, scale):
    """N multiples of 2^-20, one of them 0, over a wide range of sizes."""
    v = [round(rng.uniform(-1, 1) * scale * 4.0 ** -(i % 6) * 2**20) / 2**20 for i in range(N)]
    v[3] = 0.0
    return v


def clip(g, limit):
    norm = torch.linalg.vector_norm(g.double())
    return g * torch.clamp(limit / norm, max=1.0).float()


def run(kind, args, limit, numerics=2):
    rng = random.Random(f"{kind} {args} {limit}")
    start, grads, params = fractions(rng, 2), [fractions(rng, 1) for _ in range(STEPS)], []
    by_keras = kind == "lamb" or numerics > 2
    if by_keras:
        tensors = [keras.Variable(start[:CUT]), keras.Variable(start[CUT:])]
        opt = KERAS[kind](**args)
    else:
        tensors = [torch.tensor(start, dtype=torch.float32, requires_grad=True)]
        opt = RULES[kind](tensors, **args)
    for g in grads:
        g = torch.tensor(g, dtype=torch.float32)
        if by_keras:
            opt.apply([g[:CUT], g[CUT:]], tensors)
            params.append([v for t in tensors for v in t.value.tolist()])
            continue
        tensors[0].grad = clip(g, limit) if limit else g
        opt.step()
        params.append(tensors[0].detach().tolist())
    args = args | {"learning_rate": {"schedule": "constant", "initial": args["learning_rate"]}}
    return dict(kind=kind, numerics=numerics, args=args, clip=limit, start=start, grads=grads, params=params)


def tuned(name, **schedule):
    """Ten steps of AdamW with two tensors: a matrix, which decays, and a vector of 7 elements."""
    args = dict(beta_1=0.9, beta_2=0.95, epsilon=1e-8, weight_decay=0.5)
    initial, warmup, alpha, limit = 0.02, 3, 0.1, 0.5
    rng = random.Random(f"tuned {name}")
    start, grads, params = fractions(rng, 2), [fractions(rng, 1) for _ in range(STEPS)], []
    tensors = [torch.tensor(part, dtype=torch.float32, requires_grad=True) for part in (start[:CUT], start[CUT:])]
    groups = [dict(params=tensors[:1]), dict(params=tensors[1:], weight_decay=0)]
    opt = adam(torch.optim.AdamW)(groups, initial, **args)
    up = sched.LinearLR(opt, start_factor=1 / (warmup + 1), end_factor=1.0, total_iters=warmup)
    if name == "cosine":
        down = sched.CosineAnnealingLR(opt, T_max=STEPS - warmup, eta_min=initial * alpha)
    else:
        down = sched.LinearLR(opt, start_factor=1.0, end_factor=alpha, total_iters=STEPS - warmup)
    both = sched.SequentialLR(opt, [up, down], milestones=[warmup])
    for g in grads:
        tensors[0].grad, tensors[1].grad = torch.tensor(g[:CUT]), torch.tensor(g[CUT:])
        torch.nn.utils.clip_grad_norm_(tensors, limit)
        opt.step()
        both.step()
        params.append([x for t in tensors for x in t.detach().tolist()])
    args |= {"learning_rate": dict(schedule=name, initial=initial, alpha=alpha) | schedule, "exclude_from_weight_decay": ["vectors"]}
    return dict(kind="adamw", numerics=3, args=args, clip=limit, added=1e-6, start=start, grads=grads, params=params)


def averaged(kind: str, momentum: float, **args: float) -> dict[str, object]:
    """The parameters of an AveragedModel in ten steps, with the warm-up of TensorFlow's ExponentialMovingAverage."""
    rng = random.Random(f"averaged {kind} {momentum}")
    start, grads, params = fractions(rng, 2), [fractions(rng, 1) for _ in range(STEPS)], []
    model = torch.nn.ParameterList([torch.tensor(start)])
    opt = RULES[kind](model.parameters(), **args)

    def update(averages: list[torch.Tensor], weights: list[torch.Tensor], updates: torch.Tensor) -> None:
        t = int(updates)
        swa_utils.get_ema_multi_avg_fn(min(momentum, t / (t + 9)))(averages, weights, updates)

    average = swa_utils.AveragedModel(model, multi_avg_fn=update)
    average.update_parameters(model)  # the first call copies
    for g in grads:
        model[0].grad = torch.tensor(g)
        opt.step()
        average.update_parameters(model)
        params.append(average.module[0].tolist())
    schedule = dict(schedule="constant", initial=args["learning_rate"])
    fields = args | dict(learning_rate=schedule, use_ema=True, ema_momentum=momentum)
    return dict(torch=torch.__version__, kind=kind, args=fields, start=start, grads=grads, params=params)


def rates(name, make):
    opt = torch.optim.SGD([torch.zeros(1, requires_grad=True)], lr=0.1)
    s = make(opt)
    rates = []
    for _ in range(30):
        rates.append(opt.param_groups[0]["lr"])
        opt.step()
        s.step()
    return dict(name=name, rates=rates)


def warm(after):
    def make(opt):
        up = sched.LinearLR(opt, start_factor=1 / 6, end_factor=1.0, total_iters=5)
        return sched.SequentialLR(opt, [up, after(opt)], milestones=[5])
    return make


def cosine(opt):
    # PyTorch's formula rises again after T_max; ours stays, so the tests stop there.
    return sched.CosineAnnealingLR(opt, T_max=20, eta_min=0.01)


def linear(opt):
    return sched.LinearLR(opt, start_factor=1.0, end_factor=0.1, total_iters=20)


def step(opt):
    return sched.StepLR(opt, step_size=4, gamma=0.3)


def exponential(opt):
    return sched.ExponentialLR(opt, gamma=0.5 ** (1 / 4))


piecewise = keras.optimizers.schedules.PiecewiseConstantDecay([5, 12], [0.1, 0.25, 0.03125])
ramp = keras.optimizers.schedules.PolynomialDecay(0.125, 16, 0.25)
schedules = [
    rates("cosine", cosine), rates("step", step), rates("warm cosine", warm(cosine)), rates("warm step", warm(step)),
    rates("exponential", exponential), dict(name="piecewise", rates=[float(piecewise(t)) for t in range(30)]),
    rates("linear", linear), rates("warm linear", warm(linear)),
    dict(name="piecewise_linear", rates=[float(ramp(t)) for t in range(30)]),
]
print('{"torch":"%s","keras":"%s","steps":[' % (torch.__version__, keras.__version__))
steps = [run(*c) for c in CASES + [(*c, 3) for c in SINCE_3]] + [tuned("cosine", warmup_steps=3), tuned("linear", warmup_ratio=0.25)]
print(",\n".join(json.dumps(s, separators=(",", ":")) for s in steps))
print('],"averages":[')
averages = [
    averaged("sgd", 0.25, learning_rate=0.1),  # the warm-up ends after three steps
    averaged("adamw", 0.99, learning_rate=0.01, beta_1=0.9, beta_2=0.999, epsilon=1e-7, weight_decay=0.5),
]
print(",\n".join(json.dumps(s, separators=(",", ":")) for s in averages))
print('],"schedules":[')
print(",\n".join(json.dumps(s, separators=(",", ":")) for s in schedules))
print("]}")
