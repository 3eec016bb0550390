"""The type of the JSON objects that Python and the dlnode program exchange."""

from __future__ import annotations

from typing import Any

Json = dict[str, Any]
