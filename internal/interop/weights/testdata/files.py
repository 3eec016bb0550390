"""Writes files/: the same tensors in each format, for the tests of this package.

    pip install numpy==2.5.4 torch==2.9.1 safetensors==0.8.0 onnx==1.24.0 h5py==3.16.0
    python files.py

Number i of a tensor is i/4 - 3, which all types of floats hold.
"""

import os
from collections import OrderedDict

import h5py
import numpy as np
import onnx
import torch
from onnx import TensorProto, helper, numpy_helper
from safetensors.torch import save_file

os.makedirs("files", exist_ok=True)
os.chdir("files")


def ramp(*shape):
    return torch.arange(int(np.prod(shape)), dtype=torch.float32).reshape(shape) / 4 - 3


state = OrderedDict([("conv1.weight", ramp(2, 3, 2, 2)), ("fc.weight", ramp(3, 4)), ("fc.bias", ramp(3))])
counted = OrderedDict(state, **{"bn1.num_batches_tracked": torch.tensor(7)})

save_file(state, "float32.safetensors")
save_file({k: v.to(torch.bfloat16) for k, v in state.items()}, "bfloat16.safetensors", metadata={"format": "pt"})
save_file({k: v.to(torch.float16) for k, v in state.items()}, "float16.safetensors")
save_file({k: v.to(torch.float64) for k, v in state.items()}, "float64.safetensors")

arrays = {k: v.numpy() for k, v in state.items()}
np.savez("plain.npz", **arrays)
np.savez_compressed("packed.npz", **arrays)
np.savez("fortran.npz", **{k: np.asfortranarray(v) for k, v in arrays.items()})
np.savez("bigendian.npz", **{k: v.astype(">f8") for k, v in arrays.items()})
np.save("one.npy", arrays["fc.weight"])

torch.save(counted, "new.pt")
torch.save(counted, "old.pt", _use_new_zipfile_serialization=False)
torch.save({k: v.to(torch.bfloat16) for k, v in state.items()}, "bfloat16.pt")
linear = torch.nn.Linear(4, 3)
linear.load_state_dict({"weight": state["fc.weight"], "bias": state["fc.bias"]})
torch.save({"epoch": 3, "best": np.float64(0.5), "model": OrderedDict([("fc." + k, v) for k, v in linear.state_dict().items()]),
            "optimizer": torch.optim.SGD(linear.parameters(), 0.1, momentum=0.9).state_dict()}, "training.pt")
torch.save({"epoch": 3, "model": dict(linear.named_parameters(prefix="fc")), "ema": ramp(9)}, "parameters_old.pt", _use_new_zipfile_serialization=False)
flat = torch.cat([torch.zeros(5), state["fc.weight"].T.flatten(), state["fc.bias"]])
torch.save({"fc.weight": flat[5:17].view(4, 3).T, "fc.bias": flat[17:]}, "views.pt")
torch.save(linear, "module.pt")
scheduler = torch.optim.lr_scheduler.MultiStepLR(torch.optim.SGD(linear.parameters()), [3])
torch.save({"model": state, "lr_scheduler": scheduler.state_dict(), "seen": {1, 2}, "device": torch.device("cpu")}, "scheduler.pt")

graph = helper.make_graph(
    [helper.make_node("Gemm", ["x", "fc.weight", "fc.bias"], ["y"], transB=1)], "g",
    [helper.make_tensor_value_info("x", TensorProto.FLOAT, [1, 4])], [helper.make_tensor_value_info("y", TensorProto.FLOAT, [1, 3])],
    [numpy_helper.from_array(arrays["conv1.weight"], "conv1.weight"), numpy_helper.from_array(arrays["fc.weight"], "fc.weight"),
     helper.make_tensor("fc.bias", TensorProto.FLOAT, [3], arrays["fc.bias"])])
model = helper.make_model(graph, opset_imports=[helper.make_opsetid("", 17)], ir_version=8)
onnx.save(model, "model.onnx")
onnx.save(model, "split.onnx", save_as_external_data=True, location="split.data", size_threshold=0)
os.remove("split.data")

with h5py.File("keras.h5", "w") as f:
    f["dense/kernel"] = arrays["fc.weight"]
