"""Fine-tunes SmolLM2-135M on chats with LoRA. Only the line that creates the trainer differs from plain Transformers.

    python lora.py [--chats FILE] [--steps N] [--device cuda] [--hosts a,b,c | --nodes N | --eager] [--dir DIR]

Each line of FILE has the "messages" of one chat. With --eager, Transformers trains by itself. The adapter is saved in
--output, and is the same for each --device: cpu, cuda, cuda:N or auto.
"""

import argparse
import functools
import json
from pathlib import Path

import dlnode.transformers
import peft
import torch
import transformers

parser = argparse.ArgumentParser()
parser.add_argument("--model", default="HuggingFaceTB/SmolLM2-135M-Instruct")
parser.add_argument("--chats", type=Path, default=Path(__file__).parent.parent / "synthetic-chats.jsonl")
parser.add_argument("--output", default="lora")
parser.add_argument("--steps", type=int, default=100)
parser.add_argument("--device")
parser.add_argument("--hosts", type=lambda text: text.split(","))
parser.add_argument("--nodes", type=int)
parser.add_argument("--dir")
parser.add_argument("--eager", action="store_true")
arguments = parser.parse_args()
if arguments.eager and arguments.device not in (None, "cpu"):
    parser.error("--eager runs only on the CPU")

tokenizer = transformers.AutoTokenizer.from_pretrained(arguments.model)


def sample_of(line: str) -> dict[str, list[int]]:
    """The loss counts only the last answer."""
    messages = json.loads(line)["messages"]
    tokens = tokenizer.apply_chat_template(messages, return_dict=False)
    prompt = tokenizer.apply_chat_template(messages[:-1], add_generation_prompt=True, return_dict=False)
    return {"input_ids": tokens, "labels": [-100] * len(prompt) + tokens[len(prompt) :]}


samples = [sample_of(line) for line in arguments.chats.read_text(encoding="utf-8").splitlines()]
held_out = min(64, 1 + len(samples) // 25)

transformers.set_seed(1)
base = transformers.AutoModelForCausalLM.from_pretrained(arguments.model, dtype=torch.float32)
model = peft.get_peft_model(base, peft.LoraConfig(r=8, target_modules=["q_proj", "v_proj"], task_type="CAUSAL_LM"))
settings = transformers.TrainingArguments(
    arguments.output,
    max_steps=arguments.steps,
    per_device_train_batch_size=4,
    per_device_eval_batch_size=4,
    learning_rate=1e-3,
    logging_steps=10,
    logging_first_step=True,
    eval_strategy="steps",
    eval_steps=50,
    save_steps=50,
    use_cpu=True,  # the cluster chooses the device
)

placement = {name: getattr(arguments, name) for name in ("device", "hosts", "nodes", "dir")}
with dlnode.transformers.Cluster(**placement) as cluster:
    kind = transformers.Trainer if arguments.eager else functools.partial(dlnode.transformers.Trainer, cluster=cluster)
    collator = transformers.DataCollatorForSeq2Seq(tokenizer)
    trainer = kind(model, settings, collator, train_dataset=samples[held_out:], eval_dataset=samples[:held_out])
    trainer.train()
    trainer.save_model()
if not arguments.eager:
    print("model SHA-256", cluster.model_sha256)
