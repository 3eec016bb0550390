"""Counts the chats whose last message llama.cpp generates exactly from a GGUF file, as dlnode eval counts them for a run.

    python gguf_matches.py FILE.gguf CHATS.jsonl

llama-server must be in PATH.
"""

import json
import pathlib
import sys

from servers import post, serve


def main(model: str, path: str) -> None:
    chats = [json.loads(line)["messages"] for line in pathlib.Path(path).read_text(encoding="utf-8").strip().split("\n")]
    equal = 0
    with serve(f"llama-server -m {model} --host 127.0.0.1 --port {{port}} --ctx-size 1024 --parallel 1", "/health") as address:
        for *prompt, answer in chats:
            reply = post(address, "/v1/chat/completions", {"messages": prompt, "temperature": 0, "max_tokens": 64})
            equal += reply["choices"][0]["message"]["content"].strip() == answer["content"].strip()
    print(f"{equal} of {len(chats)} answers are equal")


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2])
