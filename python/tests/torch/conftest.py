import pytest
import torch


@pytest.fixture(autouse=True, scope="session")
def one_thread():
    """The tensors are small, and other tests run beside these."""
    torch.set_num_threads(1)
