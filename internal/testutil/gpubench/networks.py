"""Six networks, each with a random batch."""

from collections.abc import Callable

import torch
import torchvision
from torch import Tensor, nn
from torch.nn import functional

Network = tuple[nn.Module, Tensor, Tensor]


def vision(name: str, size: int, classes: int = 10) -> Network:
    model = getattr(torchvision.models, name)(num_classes=classes)
    return model, torch.randn(32, 3, size, size), torch.randint(classes, (32,))


class Text(nn.Module):
    def __init__(self, body: nn.Module) -> None:
        super().__init__()
        self.embedding, self.body, self.head = nn.Embedding(1000, 128), body, nn.Linear(128, 10)

    def forward(self, tokens: Tensor) -> Tensor:
        outputs = self.body(self.embedding(tokens))
        return self.head((outputs[0] if isinstance(outputs, tuple) else outputs).mean(1))


def text(body: nn.Module) -> Network:
    return Text(body), torch.randint(1000, (32, 128)), torch.randint(10, (32,))


class Block(nn.Module):
    def __init__(self, width: int, heads: int) -> None:
        super().__init__()
        self.heads, self.first, self.second = heads, nn.LayerNorm(width), nn.LayerNorm(width)
        self.qkv, self.out = nn.Linear(width, 3 * width), nn.Linear(width, width)
        self.mlp = nn.Sequential(nn.Linear(width, 4 * width), nn.GELU(), nn.Linear(4 * width, width))

    def forward(self, x: Tensor) -> Tensor:
        q, k, v = self.qkv(self.first(x)).unflatten(2, (3, self.heads, -1)).permute(2, 0, 3, 1, 4)
        x = x + self.out(functional.scaled_dot_product_attention(q, k, v, is_causal=True).transpose(1, 2).flatten(2))
        return x + self.mlp(self.second(x))


class GPT(nn.Module):
    """Has the size of GPT-2 small, and tied embeddings."""

    def __init__(self, words: int = 50304, width: int = 768, length: int = 512) -> None:
        super().__init__()
        self.embedding, self.positions = nn.Embedding(words, width), nn.Parameter(torch.zeros(length, width))
        self.blocks, self.norm = nn.Sequential(*(Block(width, 12) for _ in range(12))), nn.LayerNorm(width)
        nn.init.normal_(self.embedding.weight, std=0.02)

    def forward(self, tokens: Tensor) -> Tensor:
        x = self.norm(self.blocks(self.embedding(tokens) + self.positions))
        return functional.linear(x, self.embedding.weight).flatten(0, 1)


NETS: dict[str, Callable[[], Network]] = {
    "resnet18": lambda: vision("resnet18", 96),
    "mobilenet_v2": lambda: vision("mobilenet_v2", 96),
    "encoder": lambda: text(nn.TransformerEncoder(nn.TransformerEncoderLayer(128, 4, 512, batch_first=True), 4)),
    "lstm": lambda: text(nn.LSTM(128, 128, 2, batch_first=True)),
    "resnet50": lambda: vision("resnet50", 224, 1000),
    "gpt": lambda: (GPT(), torch.randint(50304, (8, 512)), torch.randint(50304, (8 * 512,))),
}
