"""Writes ../unicode.txt: what Hugging Face's tokenizers knows of each character.

    python unicode.py    needs tokenizers, takes some minutes

The library takes its tables from several packages, each with a Unicode version of its own, so each of its functions is asked.
Lines are FIRST-LAST PROPERTIES, or lower FIRST-LAST/STEP DIFFERENCE for the characters that have a lower-case one.
"""

import pathlib
import unicodedata

import tokenizers
from tokenizers import Regex, normalizers, pre_tokenizers

ALL = [chr(c) for c in range(0x110000) if not 0xD800 <= c < 0xE000]


def pieces(tokenizer):
    return lambda c: len(tokenizer.pre_tokenize_str("a" + c + "a")) > 1


def matches(pattern):
    tokenizer = pre_tokenizers.Split(Regex(pattern), "removed")
    return lambda c: not tokenizer.pre_tokenize_str(c)


def empty(normalizer):
    return lambda c: not normalizer.normalize_str(c)


def unknown():
    """Finds characters that are newer than the library's Unicode forms, which leave them as they are."""
    forms = {f: getattr(normalizers, f)().normalize_str for f in ("NFD", "NFC", "NFKD", "NFKC")}
    nfd = forms["NFD"]

    def differs(c):
        if unicodedata.category(c) == "Cn":
            return True
        if any(f(c) != unicodedata.normalize(name, c) for name, f in forms.items()):
            return True
        moves = nfd("a\u0345" + c) != "a\u0345" + nfd(c) or nfd("a" + c + "\u0334") != "a" + nfd(c) + "\u0334"
        return unicodedata.combining(c) > 1 and not moves

    return differs


bert = dict(clean_text=False, handle_chinese_chars=False, strip_accents=False, lowercase=False)
PROPERTIES = {
    "L": matches(r"\p{L}"),
    "N": matches(r"\p{N}"),
    "s": pieces(pre_tokenizers.WhitespaceSplit()),
    "w": lambda c, t=pre_tokenizers.Whitespace(): len(t.pre_tokenize_str("a" + c)) == 1 and bool(t.pre_tokenize_str(c)),
    "n": pieces(pre_tokenizers.Digits(True)),
    "M": empty(normalizers.StripAccents()),
    "m": empty(normalizers.BertNormalizer(**{**bert, "strip_accents": True})),
    "P": pieces(pre_tokenizers.Punctuation()),
    "C": empty(normalizers.BertNormalizer(**{**bert, "clean_text": True})),
    "x": unknown(),
    "K": matches(r"\p{M}"),
}


def ranges(found):
    """Joins neighbours of equal values."""
    joined = []
    for c, value in found:
        if joined and joined[-1][1] == c - 1 and joined[-1][2] == value:
            joined[-1][1] = c
        else:
            joined.append([c, c, value])
    return joined


def strides(found):
    """Joins characters with equal differences that are 1 or 2 apart."""
    joined = []
    for c, value in found:
        last = joined[-1] if joined else None
        if last and last[3] == value and c - last[1] <= 2 and last[2] in (0, c - last[1]):
            last[1], last[2] = c, c - last[1]
        else:
            joined.append([c, c, 0, value])
    return joined


def main():
    lower = normalizers.Lowercase().normalize_str
    known = [(ord(c), "".join(name for name, has in PROPERTIES.items() if has(c))) for c in ALL]
    cases = [(ord(c), ord(lower(c)) - ord(c)) for c in ALL if c != "İ" and lower(c) != c]
    with open(pathlib.Path(__file__).parent.parent / "unicode.txt", "w") as out:
        print(f"# Written by testdata/unicode.py with tokenizers {tokenizers.__version__}", file=out)
        for first, last, value in ranges(k for k in known if k[1]):
            print(f"{first:x}-{last:x} {value}", file=out)
        for first, last, step, value in strides(cases):
            print(f"lower {first:x}-{last:x}/{step or 1} {value}", file=out)


main()
