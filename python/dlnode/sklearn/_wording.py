"""Puts the messages of the program in the terms of an estimator.

The program writes for somebody who has a table in a file, and can edit its job. The user of an estimator has neither.
"""

import re
from collections.abc import Mapping

_TARGET = "target"  # the name of y in the table

# A value of the user's, which must be shown as it is. It is replaced by its index while the rest is rewritten.
_VALUE = re.compile(r'"(?:[^"\\\n]|\\.)*"')

_REWRITES = [
    (re.compile(pattern, re.MULTILINE), replacement)
    for pattern, replacement in [
        # The table is a shuffled copy of X, so its lines tell nothing.
        (r"(?<=\") in (line \d+|\S*table\.parquet:\d+)", ""),
        (r"(?<=\()(line \d+|\S*table\.parquet:\d+); ", ""),
        (r"(?:(?<=the first: )|^(?!.*the first: )).*?(table\.parquet|job\.yaml)(:\d+)*: ", ""),
        (r"\bdataset \w+: ", ""),
        (r"files or rows", "rows"),
        # Remedies that have a counterpart. The program may have removed them already.
        (r" \(class_weight: balanced compensates .*\)", ""),
        (r"^class .* has \d+ times as many samples as .*", r"\g<0> (the sample_weight of fit can compensate for that)"),
        (r"\(add it to the data's field ignore, as in .*\)", "(drop it from X)"),
        (r"add (it|the column) to ignore", r"drop \1 from X"),
        (r",? or add it to names if it is categorical", ""),
        (r"; if it marks a missing value, set .*| \(to skip such rows, set .*? missing: drop\)", ""),
        (r"(is not a number|far from the other values \(.*\))$", r"\1; if it marks a missing value, use NaN instead"),
        (r"(?<=if they are categorical codes, )set .*", "convert them to strings"),
        (r"\(set (date_order:|Options\.DateOrder) [^)]*\)", "(convert the column to dates)"),
        (r"\(leave the field empty\)", "(use NaN instead)"),
        (r"(; | \()set decimal: point or decimal: comma.*", " (convert the column to numbers)"),
        (r"\(to encode them, set .* or cycles\)", "(to use them, convert the column to numbers)"),
        (r"train for more steps", "raise epochs"),
        # Remedies that have none.
        (r" \(is the dataset sorted by class and not shuffled\?\)", ""),
        (r"; (to [^;()]*, )?(make it a feature with|set|use|remove|try) [^;()]*(--|\w_\w|\w: |dlnode eval)[^;()]*", ""),
        (r"; --epochs counts passes", ""),
    ]
]

_ASIDE = re.compile(r" ?\((?:[^()\n]|\([^()\n]*\))*\)")
_SETTING = re.compile(
    r"""(?<![\w-])--[a-z] | \bdlnode\ (data|eval|init|predict|train) | \bjob\b | \b[sS]et\ [a-z_.]+(:|\ to\b)
    | \b(batch|early_stopping|validation)\.[a-z] | \b(maxlen|id_lists|test_split|on_broken|momentum|warm-up)\b
    | \blearning\ rate\b | \bthe\ rate\b | \blayer\b | \w_crossentropy | \bmean_\w+_error""",
    re.VERBOSE,
)

# These warnings doubt a choice that the estimator has made, and that its user cannot change.
_MOOT = re.compile(
    r"few steps per epoch|the positive class is|column \w+: \d+ distinct numeric values are treated as classes"
)
_SINGLE_ROWS = re.compile(r"column target: only one row has the class ")

# The index of a value, the name of a column, or a list of such names.
_SHOWN = re.compile(
    r'"(?P<index>\d+)"'
    r"|(?:(?<=\b[Cc]olumn )|(?<=help to predict ))\w+"
    r"|(?<=with the median: )[\w ,.()]+"
    r"|(?:(?<=\bcolumns: )|(?<=\bunused: )|(?<=gaps of )|(?<=Each value of ))[\w ,.()]+"
)


class Wording:
    """Rewrites messages. `names` maps the columns of the table to those of X, and `labels` are the classes of y."""

    def __init__(self, names: Mapping[str, str] | None = None, labels: list[str] | None = None) -> None:
        self._names = {_TARGET: "y", **(names or {})}
        self._labels = labels or []

    def __call__(self, text: str) -> str:
        values: list[str] = []

        def hide(value: re.Match[str]) -> str:
            values.append(value[0])
            return f'"{len(values) - 1}"'

        has_indices = self._labels and _SINGLE_ROWS.match(text)  # it quotes the table, and not the names of the classes
        text = _VALUE.sub(hide, text)
        if has_indices:
            values = [f'"{self._labels[int(value[1:-1])]}"' for value in values]
        for pattern, replacement in _REWRITES:
            text = pattern.sub(replacement, text)
        text = _ASIDE.sub(lambda aside: "" if _SETTING.search(aside[0]) else aside[0], text)

        def show(found: re.Match[str]) -> str:
            if found["index"]:
                return values[int(found["index"])]
            return re.sub(r"\w+", lambda name: self._names.get(name[0], name[0]), found[0])

        return _SHOWN.sub(show, text.strip())


def is_moot(warning: str) -> bool:
    """Report whether the user of an estimator can do nothing about a warning."""
    return bool(_MOOT.match(warning))
