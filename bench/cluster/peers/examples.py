"""Four of dlnode's examples in PyTorch: the model, optimizer and data of each job file in examples/.

resnet18 is the network of training/torch_program.py instead, and has only random data.
"""
import collections
import dataclasses
import gzip
import math
import re
import tarfile
import typing

import torch
from torch import nn
from torch.nn import functional as F


def glorot(net):
    """Initializes dense layers and convolutions as Keras and dlnode do."""
    for layer in net.modules():
        if isinstance(layer, (nn.Linear, nn.Conv2d)):
            nn.init.xavier_uniform_(layer.weight)
            nn.init.zeros_(layer.bias)
    return net


def mnist_cnn():
    return glorot(nn.Sequential(
        nn.Conv2d(1, 32, 3), nn.ReLU(), nn.Conv2d(32, 64, 3), nn.ReLU(), nn.MaxPool2d(2), nn.Dropout(0.25),
        nn.Flatten(), nn.Linear(9216, 128), nn.ReLU(), nn.Dropout(0.5), nn.Linear(128, 10),
    )).to(memory_format=torch.channels_last)


def cats_vs_dogs():
    layers = []
    for inputs, filters in (3, 32), (32, 64), (64, 128), (128, 128):
        layers += [nn.Conv2d(inputs, filters, 3), nn.ReLU(), nn.MaxPool2d(2)]
    net = nn.Sequential(*layers, nn.Flatten(), nn.Linear(128 * 7 * 7, 512), nn.ReLU(), nn.Linear(512, 1))
    return glorot(net).to(memory_format=torch.channels_last)


def resnet18():
    import torchvision  # only this example needs it

    return torchvision.models.resnet18().to(memory_format=torch.channels_last)


class Reviews(nn.Module):
    """The LSTM of imdb-lstm, initialized as in Keras. Its input dropout has one mask for all time steps."""

    def __init__(self):
        super().__init__()
        self.embedding, self.lstm, self.dense = nn.Embedding(10000, 64), nn.LSTM(64, 64, batch_first=True), glorot(nn.Linear(64, 1))
        nn.init.uniform_(self.embedding.weight, -0.05, 0.05)
        nn.init.xavier_uniform_(self.lstm.weight_ih_l0)
        nn.init.orthogonal_(self.lstm.weight_hh_l0)
        nn.init.zeros_(self.lstm.bias_ih_l0)
        nn.init.zeros_(self.lstm.bias_hh_l0)
        nn.init.ones_(self.lstm.bias_ih_l0[64:128])

    def forward(self, x):
        mask = F.dropout(torch.ones(len(x), 1, 64), 0.2, self.training)
        _, (h, _) = self.lstm(self.embedding(x) * mask)
        return self.dense(F.dropout(h[-1], 0.5, self.training))


class Decoder(nn.Module):
    def __init__(self, width=128, heads=4):
        super().__init__()
        self.heads = heads
        self.norm1, self.norm2 = nn.LayerNorm(width, bias=False), nn.LayerNorm(width, bias=False)
        self.qkv, self.out = nn.Linear(width, 3 * width, bias=False), nn.Linear(width, width, bias=False)
        self.widen, self.narrow = nn.Linear(width, 4 * width, bias=False), nn.Linear(4 * width, width, bias=False)

    def forward(self, x):
        q, k, v = (part.unflatten(2, (self.heads, -1)).transpose(1, 2) for part in self.qkv(self.norm1(x)).chunk(3, 2))
        x = x + self.out(F.scaled_dot_product_attention(q, k, v, is_causal=True).transpose(1, 2).flatten(2))
        return x + self.narrow(F.gelu(self.widen(self.norm2(x))))


class Shakespeare(nn.Module):
    def __init__(self):
        super().__init__()
        self.characters, self.positions = nn.Embedding(65, 128), nn.Embedding(64, 128)
        self.blocks, self.norm = nn.Sequential(*(Decoder() for _ in range(4))), nn.LayerNorm(128)
        for weight in self.characters.weight, self.positions.weight:
            nn.init.normal_(weight, std=0.02)

    def forward(self, x):
        return self.norm(self.blocks(self.characters(x) + self.positions.weight)) @ self.characters.weight.T


def split(x, y, validation):
    """Returns the training set and the validation set, which is the last part."""
    n = round(len(x) * (1 - validation))
    return (x[:n], y[:n]), (x[n:], y[n:])


def read_mnist(directory):
    def values(name, header):
        with gzip.open(f"{directory}/train-{name}-ubyte.gz") as f:
            return torch.frombuffer(bytearray(f.read()[header:]), dtype=torch.uint8)

    return split(values("images-idx3", 16).view(-1, 1, 28, 28) / 255, values("labels-idx1", 8).long(), 0.1)


def read_reviews(archive):
    """Encodes the last 200 words of each review, padded in front. Id 1 is out-of-vocabulary."""
    texts, labels = [], []
    with tarfile.open(archive) as tar:
        for member in tar:
            if found := re.search(r"train/(neg|pos)/.*\.txt$", member.name):
                texts.append(re.findall(r"[a-z0-9']+", tar.extractfile(member).read().decode().lower().replace("<br />", " ")))
                labels.append([float(found[1] == "pos")])
    counts = collections.Counter(word for text in texts for word in text)
    ids = {word: i + 2 for i, (word, _) in enumerate(counts.most_common(9998))}
    x = torch.tensor([[0] * (200 - len(text)) + [ids.get(word, 1) for word in text[-200:]] for text in texts])
    order = torch.randperm(len(x), generator=torch.Generator().manual_seed(0))
    return split(x[order], torch.tensor(labels)[order], 0.2)


def read_photos(archive):
    """Resizes the photos to 150 by 150 pixels. The label of a dog is 1."""
    from PIL import Image  # only this example needs it

    photos, labels = [], []
    with tarfile.open(archive) as tar:
        for member in tar:
            if found := re.search(r"/(cat|dog)s/.*\.jpg$", member.name):
                photo = Image.open(tar.extractfile(member)).convert("RGB").resize((150, 150), Image.BILINEAR)
                photos.append(torch.frombuffer(bytearray(photo.tobytes()), dtype=torch.uint8).view(150, 150, 3))
                labels.append([float(found[1] == "dog")])
    order = torch.randperm(len(photos), generator=torch.Generator().manual_seed(0))
    return split(torch.stack(photos)[order].permute(0, 3, 1, 2) / 255, torch.tensor(labels)[order], 0.2)


def read_corpus(path):
    """A training sample begins at any character; validation samples don't overlap."""
    with open(path, "rb") as f:
        ids = torch.frombuffer(bytearray(f.read()), dtype=torch.uint8).unique(return_inverse=True)[1]
    n = round(len(ids) * 0.9)
    return [(rows[:, :-1], rows[:, 1:]) for rows in (ids[:n].unfold(0, 65, 1), ids[n:].unfold(0, 65, 64))]


def cross_entropy(logits, y):
    return F.cross_entropy(logits.flatten(0, -2), y.flatten())


def accuracy(logits, y):
    return ((logits > 0 if logits.shape[-1] == 1 else logits.argmax(-1)) == y).float().mean()


def adam(net, rate):
    return torch.optim.Adam(net.parameters(), lr=rate, fused=True)


def sgd(net, rate):
    return torch.optim.SGD(net.parameters(), lr=rate, momentum=0.9, fused=True)


def adamw(net, rate):
    groups = [
        dict(params=[p for p in net.parameters() if p.dim() > 1], weight_decay=0.1),
        dict(params=[p for p in net.parameters() if p.dim() == 1], weight_decay=0),
    ]
    return torch.optim.AdamW(groups, lr=rate, betas=(0.9, 0.99), fused=True)


def cosine(step, steps, warmup=50, alpha=0.1):
    if step < warmup:
        return (step + 1) / warmup
    return alpha + (1 - alpha) * (1 + math.cos(math.pi * (step - warmup) / (steps - warmup))) / 2


@dataclasses.dataclass
class Example:
    model: typing.Callable
    loss: typing.Callable
    random: typing.Callable  # n -> a batch of random samples
    read: typing.Callable  # path -> the training set and the validation set
    score: typing.Callable = accuracy
    optimizer: typing.Callable = adam
    schedule: typing.Callable = lambda step, steps: 1  # the factor of the learning rate
    clip_norm: float = 0

    def step(self, net, optimizer, x, y):
        """Takes one training step and returns its loss."""
        optimizer.zero_grad()
        loss = self.loss(net(x), y)
        loss.backward()
        if self.clip_norm:
            nn.utils.clip_grad_norm_(net.parameters(), self.clip_norm)
        optimizer.step()
        return loss.item()


def images(n, *shape):
    return torch.rand(n, *shape).contiguous(memory_format=torch.channels_last)


def bits(n):
    return torch.randint(2, (n, 1)).float()


EXAMPLES = {
    "mnist-cnn": Example(mnist_cnn, cross_entropy, lambda n: (images(n, 1, 28, 28), torch.randint(10, (n,))), read_mnist),
    "imdb-lstm": Example(Reviews, F.binary_cross_entropy_with_logits, lambda n: (torch.randint(10000, (n, 200)), bits(n)), read_reviews),
    "cats-vs-dogs": Example(cats_vs_dogs, F.binary_cross_entropy_with_logits, lambda n: (images(n, 3, 150, 150), bits(n)), read_photos),
    "shakespeare": Example(
        Shakespeare, cross_entropy, lambda n: (torch.randint(65, (n, 64)), torch.randint(65, (n, 64))), read_corpus,
        score=cross_entropy, optimizer=adamw, schedule=cosine, clip_norm=1,
    ),
}

RESNET18 = Example(
    resnet18, cross_entropy, lambda n: (images(n, 3, 224, 224), torch.randint(1000, (n,))), read=None, optimizer=sgd,
)
