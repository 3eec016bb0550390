"""The type of the JSON objects that Python and the dlnode program exchange."""

from typing import Any

Json = dict[str, Any]
