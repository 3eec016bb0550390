"""Tells the user something, as a line on standard error."""

import sys


def say(text: str) -> None:
    print(f"dlnode: {text}", file=sys.stderr, flush=True)
