"""The argument device=, which all front ends check alike. These tests need no framework."""

import pytest
from dlnode._run._history import History
from dlnode._run._options import Options
from dlnode._run._states import States


@pytest.mark.parametrize("where", [{}, {"nodes": 2}, {"hosts": "a,b"}, {"kubernetes": 2, "image": "dlnode"}])
def test_the_device_is_a_flag_of_the_nodes(where):
    for device in "cpu", "cuda", "cuda:12", "auto":
        assert f"--device={device}" in Options(device=device).updated(**where).placement.command()
    assert not any("--device" in word for word in Options(**where).placement.command())


@pytest.mark.parametrize("device", ["", "gpu", "mps", "cuda:", "cuda:-1", "cuda:0,1", 0, True])
def test_an_invalid_device_is_a_value_error(device):
    with pytest.raises(ValueError, match=r'^device=.* is not allowed \(want "cpu", "cuda", "cuda:N" or "auto"\)'):
        Options(device=device)


@pytest.mark.parametrize(
    ("options", "takes_card"),
    [({"device": "cuda:1"}, True), ({"device": "cpu"}, False), ({"device": "cuda", "hosts": "a"}, False), ({}, False)],
)
def test_states_are_recomputed_on_a_card_only_beside_local_nodes(options, takes_card, tmp_path, monkeypatch):
    def start(arguments, *_):
        raise InterruptedError(*arguments)

    monkeypatch.setattr("dlnode._run._states.Child", start)
    with pytest.raises(InterruptedError) as started:
        States(tmp_path, History(tmp_path), Options(**options).placement).after(1)
    assert ("--device=auto" in started.value.args) == takes_card
