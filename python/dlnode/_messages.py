"""Tells the user something, as a line on standard error."""

from __future__ import annotations

import sys


def say(text: str) -> None:
    print(f"dlnode: {text}", file=sys.stderr, flush=True)
