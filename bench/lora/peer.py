"""Trains the adapters in DIR/adapter on DIR/batches.json with transformers and PEFT, and prints the loss and the time of each step."""

import json
import pathlib
import sys
import time

import peft
import torch
import transformers
from torch.nn.utils.rnn import pad_sequence

name, directory, rate, recompute = sys.argv[1], pathlib.Path(sys.argv[2]), float(sys.argv[3]), sys.argv[4] == "true"
precision = sys.argv[5]  # float32, autocast, or bfloat16, which is autocast with bfloat16 weights
base = transformers.AutoModelForCausalLM.from_pretrained(name, dtype=torch.bfloat16 if precision == "bfloat16" else torch.float32)
if recompute:
    base.gradient_checkpointing_enable({"use_reentrant": False})
model = peft.PeftModel.from_pretrained(base, directory / "adapter", is_trainable=True).train()
optimizer = torch.optim.Adam([p for p in model.parameters() if p.requires_grad], lr=rate, eps=1e-8, fused=True)

losses, seconds = [], []
for batch in json.loads((directory / "batches.json").read_text()):
    started = time.perf_counter()
    x, y = (pad_sequence([torch.tensor(s[key]) for s in batch], batch_first=True, padding_value=-1) for key in "XY")
    with torch.autocast("cpu", torch.bfloat16, enabled=precision != "float32"):
        logits = model(input_ids=x.clamp(min=0), attention_mask=(x >= 0).long(), use_cache=False).logits
    loss = torch.nn.functional.cross_entropy(logits.flatten(0, 1).float(), y.flatten(), ignore_index=-1)
    del logits
    loss.backward()
    optimizer.step()
    optimizer.zero_grad()
    losses.append(loss.item())
    seconds.append(time.perf_counter() - started)
print(json.dumps({"losses": losses, "seconds": seconds}))
