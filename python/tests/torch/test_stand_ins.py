"""A script for CUDA on a machine without a card."""

import gc
import io
import subprocess
import sys
import threading
from typing import Any

import pytest
import torch
from cuda_scripts import SCRIPTS, Script, assert_equal, run
from dlnode.torch import Cluster, DifferenceWarning, _private
from loops import batches, trainer
from torch import nn

pytestmark = pytest.mark.skipif(torch.cuda.is_available(), reason="this machine has a card")

NO_CARD = AssertionError, RuntimeError  # by the build of PyTorch


def attributes() -> list[dict[str, Any]]:
    modules = torch, torch.cuda, torch.cuda.amp.common, torch.serialization, sys.modules["torch.optim.adam"]
    return [dict(vars(module)) for module in modules]


@pytest.fixture(autouse=True)
def restored() -> Any:
    _private.import_compiler()
    before = attributes()
    yield
    for old, new in zip(before, attributes()):
        assert [name for name in old if new[name] is not old[name]] == []
    assert not torch.overrides.has_torch_function([torch.zeros(1)])


def stands_in() -> bool:
    try:
        torch.zeros(1).to("cuda")
        torch.cuda.synchronize()
    except NO_CARD:
        return False
    return True


@pytest.mark.parametrize("script", SCRIPTS)
@pytest.mark.long
def test_a_script_has_the_bits_of_its_form_for_the_cpu(script: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    wanted = run(script, "cpu")
    assert_equal(run(script, "cuda", device="cpu"), wanted)

    # All tensors seem to be on a card now, so each trace copies them to other memory, and back.
    monkeypatch.setattr("dlnode.torch._trace._tensors.card_of", lambda tensor: tensor.device)
    assert_equal(run(script, "cuda", device="cpu"), wanted)


def test_results_go_where_the_step_would_leave_them(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dlnode.torch._trace._tensors.card_of", lambda tensor: tensor.device)
    monkeypatch.setattr("dlnode.torch._trace._steps._moved", lambda leaf, card: "card" if card else leaf.device.type)
    weight = torch.ones(6)

    def step(batch: Any) -> Any:
        x = batch[0].to("cuda")
        y = x.to(weight.device) @ weight
        return y.cpu() + 1, y.to("cpu"), batch[0], batch[1] + 1, x, y, y.cpu().cuda(), torch.ones(2, device="cuda")

    with Cluster(device="cpu") as cluster:  # the nodes could not report so many values of the batch
        (places,) = cluster.evaluate(step, batches(1, size=700))
    assert places == ("cpu",) * 4 + ("card",) * 4


def test_tensors_and_modules_stay_on_the_cpu() -> None:
    x, file = torch.ones(2), io.BytesIO()
    torch.save(x, file)
    with Cluster(device=torch.device("cuda:1")):
        tensors = [
            x.to("cuda"), x.to(0), x.to(torch.device("cuda", 1), torch.float32), x.to(device="cuda:0"),
            x.cuda(), x.cuda(1, non_blocking=True), x.pin_memory(), torch.ones(2, pin_memory=True),
            torch.ones(2, device="cuda"), torch.ones_like(x, device=0), x.new_ones(2, device="cuda"),
            torch.as_tensor([1.0, 1.0], device="cuda"), torch.cuda.FloatTensor([1, 1]),
            x.double().type(torch.cuda.FloatTensor), x.double().type("torch.cuda.FloatTensor"),
            nn.LayerNorm(2).cuda().weight, nn.LayerNorm(2).to(0).weight, nn.LayerNorm(2).to("cuda").weight,
            nn.LayerNorm(2, device="cuda").weight,
            *(torch.load(io.BytesIO(file.getvalue()), to) for to in ("cuda", torch.device("cuda:0"), {"cpu": "cuda"})),
        ]
        with torch.device("cuda"):
            tensors.append(torch.ones(2))
        assert x.to("meta").is_meta
    for tensor in tensors:
        torch.testing.assert_close(tensor, x)


def test_the_default_device_may_be_a_card() -> None:
    with Cluster(device="cuda"):
        torch.set_default_device("cuda")
        try:
            assert torch.ones(2).is_cpu
        finally:
            torch.set_default_device(None)


def test_the_functions_of_cuda() -> None:
    with Cluster(device="auto"):
        assert (torch.cuda.is_available(), torch.cuda.device_count()) == (False, 0)
        assert torch.cuda.is_bf16_supported()
        assert torch.cuda.get_device_capability() >= (8, 0)
        assert torch.cuda.get_device_name(0) == torch.cuda.get_device_properties(0).name
        torch.cuda.set_device(torch.cuda.current_device())
        torch.cuda.manual_seed_all(1)
        torch.cuda.set_rng_state(torch.cuda.get_rng_state())
        torch.cuda.empty_cache()
        torch.cuda.reset_peak_memory_stats()
        assert torch.cuda.memory_allocated() == torch.cuda.max_memory_allocated(0) == torch.cuda.memory_reserved() == 0
        assert torch.cuda.memory_stats()["allocated_bytes.all.peak"] == 0

        stream, (start, end) = torch.cuda.Stream(), (torch.cuda.Event(enable_timing=True) for _ in range(2))
        start.record()
        with torch.cuda.device(0), torch.cuda.stream(stream):
            torch.ones(2).cuda().record_stream(stream)
        torch.cuda.current_stream().wait_stream(stream)
        stream.record_event(end).synchronize()
        assert start.elapsed_time(end) > 0
        with pytest.raises(ValueError, match="enable_timing"):
            start.elapsed_time(stream.record_event())

        generator = torch.Generator("cuda").manual_seed(3)
        assert isinstance(generator, torch.Generator) and isinstance(torch.default_generator, torch.Generator)
        drawn = torch.rand(2, device="cuda", generator=generator)
    assert torch.equal(drawn, torch.rand(2, generator=torch.Generator().manual_seed(3)))


@pytest.mark.parametrize("setting", ["fused", "capturable"])
def test_an_optimizer_for_a_card_also_steps_outside_of_a_call(setting: str) -> None:
    with Cluster(device="cuda"):
        weight = torch.zeros(2, device="cuda", requires_grad=True)
        weight.sum().backward()
        torch.optim.Adam([weight], 0.5, **{setting: True}).step()
    torch.testing.assert_close(weight, torch.full([2], -0.5))


def test_autocast_gets_the_warning_that_it_gets_with_a_card() -> None:
    own = trainer()
    with Cluster(device="cpu") as cluster, pytest.warns(DifferenceWarning, match="computes in float32"):
        list(cluster.train(torch.autocast("cuda")(own.step), batches(1)))


def test_stand_ins_last_while_any_cluster_with_a_device_is_open() -> None:
    with Cluster():
        assert not stands_in()
    first, second = Cluster(device="cuda"), Cluster(device="cpu")
    first.close()
    assert stands_in()
    second.close()
    second.close()
    assert not stands_in()
    with pytest.raises(KeyError), first:
        assert stands_in()
        raise KeyError
    assert not stands_in()


def test_a_cluster_that_is_dropped_ends_its_stand_ins() -> None:
    cluster = Cluster(device="cuda")
    assert stands_in()
    del cluster
    gc.collect()
    assert not stands_in()


def test_another_thread_may_close_the_cluster() -> None:
    seen = []

    def script() -> None:
        closing = threading.Thread(target=Cluster(device="cuda").close)
        seen.append(stands_in())
        closing.start()
        closing.join()
        with pytest.raises(NO_CARD):
            torch.zeros(1).cuda()
        seen.append(stands_in())

    thread = threading.Thread(target=script)
    thread.start()
    thread.join()
    assert seen == [True, False]


def test_an_import_changes_nothing() -> None:
    script = """if True:
        import torch
        before = dict(vars(torch.cuda)), torch.Generator
        import dlnode.torch
        assert (vars(torch.cuda), torch.Generator) == before
        assert not torch.overrides.has_torch_function([torch.zeros(1)])
    """
    subprocess.run([sys.executable, "-c", script], check=True)
