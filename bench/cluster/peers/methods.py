"""The settings of PyTorch's methods, which quality.py and speed.py share."""
import torch
from torch import nn
from torch.distributed.algorithms.ddp_comm_hooks import powerSGD_hook


def powersgd(net, rank, start):
    """Wraps a model in DDP with the PowerSGD hook. The steps before start are not compressed."""
    net = nn.parallel.DistributedDataParallel(net, bucket_cap_mb=1000)  # over gloo, the hook needs a single bucket
    state = powerSGD_hook.PowerSGDState(None, matrix_approximation_rank=rank, start_powerSGD_iter=start, orthogonalization_epsilon=1e-8)
    net.register_comm_hook(state, powerSGD_hook.powerSGD_hook)
    return net


def outer_optimizer(parameters):
    """DiLoCo's outer optimizer, with the settings of its paper."""
    return torch.optim.SGD(parameters, lr=0.7, momentum=0.9, nesterov=True)
