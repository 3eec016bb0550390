"""A host downloads the published weights of a run. The Hub is a server of the test."""

import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import huggingface_hub.constants
import peft
import pytest
import test_kills
import torch
import transformers
from dlnode.torch import Cluster
from loops import seed
from trainers import lora

hosts = test_kills.hosts

NAME, COMMIT = "acme/tiny", "0123456789abcdef0123456789abcdef01234567"
TOKENS, WIDTH = 8192, 32


class Hub(ThreadingHTTPServer):
    weights = b""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Answer)
        self.downloads = 0
        self.credentials: list[str] = []


class Answer(BaseHTTPRequestHandler):
    server: Hub

    def do_GET(self) -> None:
        hub, body = self.server, b"{}"
        hub.credentials += self.headers.get_all("Authorization", [])
        if self.path == f"/{NAME}/resolve/{COMMIT}/model.safetensors":
            first, size = int(self.headers["Range"].removeprefix("bytes=").rstrip("-")), len(hub.weights)
            hub.downloads, body = hub.downloads + 1, hub.weights[first:]
            self.send_response(206)
            self.send_header("Content-Range", f"bytes {first}-{size - 1}/{size}")
        else:
            self.send_response(200 if self.path == f"/api/models/{NAME}/revision/main" else 404)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        pass


@pytest.fixture
def hub(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Hub]:
    """Only this machine has the model in its cache, since each host has another home."""
    seed()
    sizes = {"hidden_size": WIDTH, "intermediate_size": 16, "num_attention_heads": 2, "num_hidden_layers": 1}
    model = transformers.LlamaForCausalLM(transformers.LlamaConfig(vocab_size=TOKENS, **sizes)).bfloat16()
    snapshot = tmp_path / "hub" / f"models--{NAME.replace('/', '--')}" / "snapshots" / COMMIT
    model.save_pretrained(snapshot)
    with Hub() as server:
        server.weights = (snapshot / "model.safetensors").read_bytes()
        endpoint = f"http://127.0.0.1:{server.server_port}"
        for name, value in dict(HOME=tmp_path, HF_HUB_CACHE="~/hub", HF_ENDPOINT=endpoint, HF_TOKEN="secret").items():
            monkeypatch.setenv(name, str(value))
        for name in "HF_HUB_OFFLINE", "TRANSFORMERS_OFFLINE":
            monkeypatch.delenv(name, raising=False)
        monkeypatch.setattr(huggingface_hub.constants, "HF_HUB_OFFLINE", True)  # Python itself knows only the real Hub
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def trained_hash(cache: Path, **options: Any) -> str:
    """Train an adapter on the model in float32."""
    seed()
    source = {"revision": COMMIT, "cache_dir": cache, "local_files_only": True}
    base = transformers.AutoModelForCausalLM.from_pretrained(NAME, dtype=torch.float32, **source)
    model = peft.get_peft_model(base, lora())
    optimizer = torch.optim.SGD(model.parameters(), 0.1)

    def step(ids: torch.Tensor) -> None:
        optimizer.zero_grad()
        model(ids, labels=ids).loss.backward()
        optimizer.step()

    with Cluster(**options) as cluster:
        list(cluster.train(step, torch.randint(TOKENS, (2, 2, 4))))
        return str(cluster.model_sha256)


@pytest.mark.long
def test_a_host_downloads_and_keeps_only_the_verified_base(hub: Hub, hosts: Path, tmp_path: Path) -> None:
    wanted, host = trained_hash(tmp_path / "hub"), test_kills.HOSTS[0]
    assert len(wanted) == 64 and not hub.downloads

    def on_host() -> tuple[int, int]:
        """Return the requests for the file, and the bytes of the pieces that the host has afterwards."""
        hub.downloads = 0
        assert trained_hash(tmp_path / "hub", hosts=[host]) == wanted
        return hub.downloads, sum(piece.stat().st_size for piece in (hosts / host).glob(".dlnode/bases/*"))

    published, hub.weights = hub.weights, hub.weights[::-1]
    assert on_host() == (1, 0)
    hub.weights = published
    downloads, kept = on_host()
    assert downloads and 2 * 2 * TOKENS * WIDTH < kept < len(published)
    assert on_host() == (0, kept)
    assert not hub.credentials
