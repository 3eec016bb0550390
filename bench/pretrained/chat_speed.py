"""Times LoRA steps on a file of chats: the job of dlnode init, transformers with PEFT, and PEFT with a prefix that is computed once.

    pip install torch transformers peft
    python chat_speed.py DLNODE MODEL CHATS.jsonl [--old DLNODE] [--bfloat16] [--gguf FILE --limit GB]

CHATS.jsonl has a list of messages in each line, the last of which is the answer, or a prompt and a completion. The programs take turns with
one step each, while the others are suspended, or with --apart run one after the other. Ratios are medians over the turns. All train adapters
of rank 8 on all projections, with batches of eight chats; in a file of eight, all steps have the same ones. Each dlnode trains the job that
its own init writes, without validation.
"""
import argparse
import contextlib
import itertools
import json
import pathlib
import random
import re
import signal
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Generator
from typing import Any

import peft
import psutil
import torch
import transformers
from cgroups import limited
from torch.nn.utils.rnn import pad_sequence

BATCH = 8
IGNORED = -100  # the label of a token outside the answer

Chat = tuple[torch.Tensor, torch.Tensor]  # tokens and labels
Steps = Generator[None]  # yields after the warm-up, and then after each step


def dlnode_steps(program: pathlib.Path, model: str, args: argparse.Namespace, gigabytes: float | None = None) -> Steps:
    text = subprocess.check_output([program, "init", args.chats, "--from", model, "--batch-size", str(BATCH), "-o", "-"], text=True)
    with tempfile.TemporaryDirectory() as directory, limited(gigabytes) as prefix:
        job, log, journal = (pathlib.Path(directory, name) for name in ("job.yaml", "log", "run/journal.jsonl"))
        job.write_text(re.sub(r"(?m)^(validation|early_stopping):.*\n", "", text))
        command = [str(part) for part in (program, "run", job, "--dir", journal.parent, "--threads", args.threads)]
        with log.open("w") as out, subprocess.Popen(prefix + command, stdout=out, stderr=out) as node:
            try:
                for step in itertools.count(2):  # older versions repeat the first two
                    while last_step(journal) < step:
                        if node.poll() is not None:
                            raise SystemExit(log.read_text())
                        time.sleep(0.02)
                    node.send_signal(signal.SIGSTOP)
                    yield
                    node.send_signal(signal.SIGCONT)
            finally:
                node.kill()


def last_step(journal: pathlib.Path) -> int:
    records = map(json.loads, journal.read_text().split("\n")[:-1] if journal.exists() else [])
    return max((int(r["step"]) for r in records if r["t"] == "step" and "loss" in r), default=0)


def read_chats(args: argparse.Namespace) -> list[Chat]:
    tokenizer, chats = transformers.AutoTokenizer.from_pretrained(args.model), []
    for line in args.chats.read_text(encoding="utf-8").strip().split("\n"):
        chat = json.loads(line)
        messages = chat.get("messages") or [{"role": "user", "content": chat["prompt"]}, {"role": "assistant", "content": chat["completion"]}]
        prompt = tokenizer.apply_chat_template(messages[:-1], add_generation_prompt=True, return_dict=False)
        answer = tokenizer.encode(messages[-1]["content"] + tokenizer.eos_token, add_special_tokens=False)
        chats.append((torch.tensor(prompt + answer), torch.tensor([IGNORED] * len(prompt) + answer)))
    return chats


def padded_loss(model: Any, batch: list[Chat]) -> torch.Tensor:
    """Computes the loss as Trainer does."""
    tokens, labels = (pad_sequence(list(part), batch_first=True, padding_value=IGNORED) for part in zip(*batch))
    return model(input_ids=tokens.clamp(min=0), attention_mask=(tokens >= 0).long(), labels=labels, use_cache=False).loss


def shared_loss(model: Any, batch: list[Chat]) -> torch.Tensor:
    """Computes the same loss from one sequence with the common prefix and the rest of each chat, and logits only for the answers."""
    first, common = batch[0][0], 0
    while all(tokens[common] == first[common] and labels[common + 1] == IGNORED for tokens, labels in batch):
        common += 1
    places = [(k, at) for k, (tokens, _) in enumerate(batch) for at in range(common if k else 0, len(tokens) - 1)]
    inputs = torch.stack([batch[k][0][at] for k, at in places])
    targets = torch.stack([batch[k][1][at + 1] for k, at in places])
    chat, position = torch.tensor(places).T
    visible = ((chat[:, None] == chat) | (position < common)).tril()
    scored = (targets != IGNORED).nonzero().flatten()
    out = model(input_ids=inputs[None], position_ids=position[None], attention_mask=visible[None, None], logits_to_keep=scored, use_cache=False)
    return torch.nn.functional.cross_entropy(out.logits[0].float(), targets[scored])


def peer_steps(loss_of: Callable[[Any, list[Chat]], torch.Tensor], dtype: torch.dtype, args: argparse.Namespace) -> Steps:
    base = transformers.AutoModelForCausalLM.from_pretrained(args.model, dtype=dtype)
    model = peft.get_peft_model(base, peft.LoraConfig(r=8, target_modules="all-linear")).train()
    optimizer = torch.optim.AdamW([p for p in model.parameters() if p.requires_grad], lr=2e-4, fused=True)
    chats, order = read_chats(args), random.Random(1)
    for step in itertools.count():
        batch = order.sample(chats, BATCH)
        for first in range(0, BATCH, args.peer_microbatch):
            with torch.autocast("cpu", torch.bfloat16, enabled=dtype == torch.bfloat16):
                loss = loss_of(model, batch[first : first + args.peer_microbatch])
            (loss * args.peer_microbatch / BATCH).backward()
        optimizer.step()
        optimizer.zero_grad()
        if step == 0:
            print(f"first {loss_of.__name__} in {dtype}: {loss.item():.5f}", flush=True)
        yield


def cpu_time() -> float:
    """Returns the seconds that this process and its running children have computed."""
    return time.process_time() + sum(float(child.cpu_times().user + child.cpu_times().system) for child in psutil.Process().children())


def time_turns(programs: dict[str, Steps], turns: int, clock: Callable[[], float]) -> dict[str, list[float]]:
    seconds: dict[str, list[float]] = {name: [] for name in programs}
    with contextlib.ExitStack() as running:
        for steps in programs.values():
            next(running.enter_context(contextlib.closing(steps)))
        for _ in range(turns):
            for name, steps in programs.items():
                start = clock()
                next(steps)
                seconds[name].append(clock() - start)
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("model")
    parser.add_argument("chats", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--old", type=lambda path: pathlib.Path(path).resolve(), help="an older dlnode")
    parser.add_argument("--gguf", type=lambda path: str(pathlib.Path(path).resolve()), help="a quantized file of the model")
    parser.add_argument("--limit", type=float, help="the memory of the run with that file, in GB")
    parser.add_argument("--bfloat16", action="store_true", help="also run the peers in bfloat16, which is slow unless the processor has it")
    parser.add_argument("--no-peers", action="store_true")
    parser.add_argument("--no-shared", action="store_true", help="omit the peer that shares the prefix")
    parser.add_argument("--apart", action="store_true", help="for programs that do not fit into memory together")
    parser.add_argument("--peer-microbatch", type=int, choices=(1, 2, 4, 8), default=BATCH, help="the peers accumulate gradients")
    parser.add_argument("--cpu-time", action="store_true", help="for a busy machine; fair only with one thread, since idle threads spin")
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--turns", type=int, default=5)
    args = parser.parse_args()
    torch.set_flush_denormal(True)
    torch.set_num_threads(args.threads)

    programs = {"dlnode": dlnode_steps(args.dlnode, args.model, args)}
    if args.gguf:
        programs["dlnode, quantized"] = dlnode_steps(args.dlnode, args.gguf, args, args.limit)
    if args.old:
        programs["older dlnode"] = dlnode_steps(args.old, args.model, args)
    dtypes = [torch.float32, torch.bfloat16] if args.bfloat16 else [torch.float32]
    for dtype in [] if args.no_peers else dtypes:
        programs[f"PEFT, {dtype}"] = peer_steps(padded_loss, dtype, args)
        if not args.no_shared:
            programs[f"PEFT with a shared prefix, {dtype}"] = peer_steps(shared_loss, dtype, args)
    seconds: dict[str, list[float]] = {}
    for together in [{name: steps} for name, steps in programs.items()] if args.apart else [programs]:
        seconds |= time_turns(together, args.turns, cpu_time if args.cpu_time else time.perf_counter)
    print("| program | chats per second | dlnode's speedup |\n|---|--:|--:|")
    for name, times in seconds.items():
        ratios = [theirs / ours for theirs, ours in zip(times, seconds["dlnode"])]
        print(f"| {name} | {BATCH / statistics.median(times):.2f} | {statistics.median(ratios):.2f} ({min(ratios):.2f}–{max(ratios):.2f}) |")


if __name__ == "__main__":
    main()
