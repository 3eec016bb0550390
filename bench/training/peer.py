"""Trains one net with PyTorch and prints a report in JSON.

The argument is the JSON of struct turn in turn.go. A step picks a batch by index from
tensors in memory, then does zero_grad, forward, loss, backward and Adam. Switches change
how PyTorch computes, not the result:

fused          Adam as one kernel (torch 2.4 and later)
channels_last  images with their channels last
no_onednn      without oneDNN
bfloat16       with autocast, which does change the result

With "compile" in the turn, torch.compile compiles the net for this turn's shapes.

Subnormal numbers are always flushed to zero: the vanishing gradients of an LSTM over 200
steps make PyTorch more than ten times slower on CPUs that handle subnormals in microcode.
The bias of the forget gate starts at 1, as in Keras.
"""
import contextlib
import json
import signal
import sys
import time

import torch
from torch import nn
from torch.nn import functional as F

turn = json.loads(sys.argv[1])
switches = turn.get("switches") or []
torch.set_num_threads(turn["threads"])
torch.set_flush_denormal(True)  # before there are other threads: they inherit it
torch.manual_seed(0)
if "no_onednn" in switches:
    torch.backends.mkldnn.set_flags(False)


class LSTM(nn.Module):
    """Embedding, LSTM, and a dense layer on the output of the last step."""

    def __init__(self):
        super().__init__()
        self.embedding = nn.Embedding(10000, 128)
        self.lstm = nn.LSTM(128, 128, batch_first=True)
        self.dense = nn.Linear(128, 1)
        with torch.no_grad():
            self.lstm.bias_ih_l0[128:256] = 1

    def forward(self, x):
        _, (h, _) = self.lstm(self.embedding(x))
        return self.dense(h[-1])


class Block(nn.Module):
    """A block of the character model: attention to earlier characters, then two dense layers."""

    def __init__(self, width, heads):
        super().__init__()
        self.heads = heads
        self.norm1, self.norm2 = nn.LayerNorm(width, bias=False), nn.LayerNorm(width, bias=False)
        self.qkv, self.out = nn.Linear(width, 3 * width, bias=False), nn.Linear(width, width, bias=False)
        self.widen, self.narrow = nn.Linear(width, 4 * width, bias=False), nn.Linear(4 * width, width, bias=False)

    def forward(self, x):
        q, k, v = (part.unflatten(2, (self.heads, -1)).transpose(1, 2) for part in self.qkv(self.norm1(x)).chunk(3, 2))
        seen = F.scaled_dot_product_attention(q, k, v, is_causal=True)
        x = x + self.out(seen.transpose(1, 2).flatten(2))
        return x + self.narrow(F.gelu(self.widen(self.norm2(x))))


class Characters(nn.Module):
    """The transformer of examples/shakespeare.yaml, or a larger one. The embedding also makes the logits."""

    def __init__(self, blocks=4, width=128, heads=4):
        super().__init__()
        self.characters, self.positions = nn.Embedding(65, width), nn.Embedding(64, width)
        self.blocks = nn.Sequential(*(Block(width, heads) for _ in range(blocks)))
        self.norm = nn.LayerNorm(width, bias=False)
        for weight in self.characters.weight, self.positions.weight:
            nn.init.normal_(weight, std=0.02)

    def forward(self, x):
        x = self.blocks(self.characters(x) + self.positions.weight)
        return self.norm(x) @ self.characters.weight.T


def resnet18():
    """ResNet-18 with the first layer for small images."""
    from torchvision import models  # takes a second, which the other nets don't need

    net = models.resnet18(num_classes=10)
    net.conv1, net.maxpool = nn.Conv2d(3, 64, 3, 1, 1, bias=False), nn.Identity()
    return net


def mobilenetv3():
    from torchvision import models

    return models.mobilenet_v3_large(num_classes=10, dropout=0.0)


class MiniLM(nn.Module):
    """transformers' classifier. As with its data collator, a batch is padded to its longest text."""

    def __init__(self):
        from transformers import BertConfig, BertForSequenceClassification

        super().__init__()
        sizes = dict(hidden_size=384, num_hidden_layers=6, num_attention_heads=12, intermediate_size=1536)
        self.bert = BertForSequenceClassification(BertConfig(hidden_dropout_prob=0, attention_probs_dropout_prob=0, **sizes))

    def forward(self, x):
        x = x[:, : (x != 0).sum(1).max()]
        return self.bert(input_ids=x, attention_mask=(x != 0).long()).logits


def sentences(n):
    """Returns texts of the turn's lengths. In the best case of sorting by length, no batch has padding: all texts have the mean length."""
    lengths = torch.tensor(turn["lengths"])
    if turn["net"] == "sorted":
        lengths[:] = lengths.float().mean().round()
    return torch.randint(1, 30522, (n, 128)) * (torch.arange(128) < lengths[:, None]), torch.randint(0, 2, (n,))


def digits(*shape):
    return lambda n: (torch.empty(n, *shape).uniform_(-1, 1), torch.randint(0, 10, (n,)))


NETS = {
    "mlp": (
        lambda: nn.Sequential(nn.Linear(784, 128), nn.ReLU(), nn.Linear(128, 10)),
        digits(784),
        F.cross_entropy,
    ),
    "widemlp": (
        lambda: nn.Sequential(
            nn.Linear(784, 1024), nn.ReLU(), nn.Linear(1024, 1024), nn.ReLU(), nn.Linear(1024, 10)
        ),
        digits(784),
        F.cross_entropy,
    ),
    "mnistcnn": (
        lambda: nn.Sequential(
            nn.Conv2d(1, 32, 3), nn.ReLU(), nn.Conv2d(32, 64, 3), nn.ReLU(), nn.MaxPool2d(2),
            nn.Flatten(), nn.Linear(64 * 12 * 12, 128), nn.ReLU(), nn.Linear(128, 10),
        ),
        digits(1, 28, 28),
        F.cross_entropy,
    ),
    "lstm": (
        LSTM,
        lambda n: (torch.randint(0, 10000, (n, 200)), torch.randint(0, 2, (n, 1)).float()),
        F.binary_cross_entropy_with_logits,
    ),
    "catsdogs": (
        lambda: nn.Sequential(
            nn.Conv2d(3, 32, 3), nn.ReLU(), nn.MaxPool2d(2),
            nn.Conv2d(32, 64, 3), nn.ReLU(), nn.MaxPool2d(2),
            nn.Conv2d(64, 128, 3), nn.ReLU(), nn.MaxPool2d(2),
            nn.Flatten(), nn.Linear(128 * 17 * 17, 512), nn.ReLU(), nn.Linear(512, 1),
        ),
        lambda n: (torch.empty(n, 3, 150, 150).uniform_(-1, 1), torch.randint(0, 2, (n, 1)).float()),
        F.binary_cross_entropy_with_logits,
    ),
    "resnet18": (resnet18, digits(3, 32, 32), F.cross_entropy),
    "mobilenetv3": (mobilenetv3, digits(3, 224, 224), F.cross_entropy),
    "characters": (
        Characters,
        lambda n: (torch.randint(0, 65, (n, 64)), torch.randint(0, 65, (n, 64))),
        lambda out, y: F.cross_entropy(out.flatten(0, 1), y.flatten()),
    ),
}

NETS["characters10"] = (lambda: Characters(10, 256, 8), *NETS["characters"][1:])
NETS["uneven"] = NETS["sorted"] = NETS["filled"] = (MiniLM, sentences, F.cross_entropy)

make, samples, loss = NETS[turn["net"]]
started = time.perf_counter()
X, Y = samples(turn["samples"])
data = time.perf_counter() - started
net = make()
if "channels_last" in switches:
    net = net.to(memory_format=torch.channels_last)
options = {"fused": True} if "fused" in switches else {}
if isinstance(net, Characters):
    optimizer = torch.optim.AdamW(net.parameters(), lr=1e-3, betas=(0.9, 0.99), weight_decay=0.1, **options)
elif isinstance(net, MiniLM):
    optimizer = torch.optim.AdamW(net.parameters(), lr=1e-3, **options)
else:
    optimizer = torch.optim.Adam(net.parameters(), lr=1e-3, **options)
parameters, clipped = list(net.parameters()), isinstance(net, Characters)
if turn.get("compile"):
    net = torch.compile(net, dynamic=False)


def batches():
    """Yields the indices of complete batches. Each epoch has another order."""
    while True:
        order = torch.randperm(len(X))
        for i in range(0, len(X) - turn["batch"] + 1, turn["batch"]):
            yield order[i : i + turn["batch"]]


chosen = batches()


def step():
    index = next(chosen)
    x, y = X.index_select(0, index), Y.index_select(0, index)
    if "channels_last" in switches:
        x = x.contiguous(memory_format=torch.channels_last)
    optimizer.zero_grad(set_to_none=True)
    with torch.autocast("cpu", torch.bfloat16) if "bfloat16" in switches else contextlib.nullcontext():
        value = loss(net(x), y)
    value.backward()
    if clipped:
        nn.utils.clip_grad_norm_(parameters, 1)
    optimizer.step()


def pause():
    """Stops this process before a window if the turn has pauses; see process.go. Pauses don't count as time."""
    global wall
    if turn.get("pauses"):
        started = time.perf_counter()
        signal.raise_signal(signal.SIGSTOP)
        wall += time.perf_counter() - started


def window():
    """Trains for a window's time and returns samples per second."""
    pause()
    started, n = time.perf_counter(), 0
    while True:
        step()
        n += turn["batch"]
        took = time.perf_counter() - started
        if n == turn["steps"] * turn["batch"] if turn.get("steps") else took >= turn["seconds"] / turn["windows"]:
            return n / took


def peak():
    """Returns the largest resident memory of this process, in bytes."""
    with open("/proc/self/status") as status:
        return next(int(line.split()[1]) * 1024 for line in status if line.startswith("VmHWM:"))


step()
first = time.time()
for _ in range(turn["warm_up"] - 1):
    step()
wall, cpu = time.perf_counter(), time.process_time()
rates = [window() for _ in range(turn["windows"])]
busy = (time.process_time() - cpu) / (time.perf_counter() - wall)
version = "torch " + torch.__version__ + (" bfloat16" if "bfloat16" in switches else "") + (" compiled" if turn.get("compile") else "")
print(json.dumps(dict(version=version, first=first, data=data, rates=rates, busy=busy, peak=peak())))
