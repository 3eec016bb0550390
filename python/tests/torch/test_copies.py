"""A large batch is copied into memory that an earlier one has left, and only once nothing refers to that."""

import pytest
import torch
from dlnode.torch._trace._copies import Copier


def images() -> torch.Tensor:
    return torch.randn(8, 3, 64, 64, generator=torch.Generator().manual_seed(1))


@pytest.mark.parametrize(
    "tensor",
    [
        images(),
        images().contiguous(memory_format=torch.channels_last),
        images().transpose(0, 2),
        images()[1:],
        images()[:, :, :, :48],
        images()[:1].expand(8, -1, -1, -1),
        images().bfloat16(),
        torch.complex(images(), images()).conj().imag,
    ],
)
def test_a_copy_is_that_of_pytorch(tensor: torch.Tensor) -> None:
    wanted, copy = tensor.to(torch.float32, copy=True), Copier().copy(tensor, torch.float32)
    assert torch.equal(copy, wanted)
    assert copy.stride() == wanted.stride()
    assert copy.data_ptr() != tensor.data_ptr()


def test_memory_is_reused_only_after_its_last_view_is_gone() -> None:
    copier = Copier()
    view = copier.copy(images(), torch.float32)[0].numpy()
    address = view.ctypes.data
    other = copier.copy(images() + 1, torch.float32)
    assert torch.equal(torch.tensor(view), images()[0])
    del view
    in_its_place = torch.ones_like(other)  # which would get memory that was merely freed
    assert copier.copy(in_its_place, torch.float32).data_ptr() == address
