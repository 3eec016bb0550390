"""Collects the parts of a fit that have no translation, so that one error names them all."""

import contextlib
import os
import traceback
import warnings
from collections.abc import Iterator


class TranslationError(ValueError):
    """dlnode cannot compute what `model.fit` would. Nothing was trained. `parts` has a line for each reason."""

    def __init__(self, *parts: str) -> None:
        super().__init__(*parts)
        self.parts = parts

    def __str__(self) -> str:
        return "\n  ".join(["dlnode cannot translate this program:", *self.parts])


class SeveralShapes(TranslationError):
    """The samples of some batches have other shapes than those of others. Only a traced step can take such a feed."""


class Disagreement(TranslationError):
    """The check has shown that the table has translated a model wrongly."""


class NeedsFeed(Exception):
    """Some data cannot be stored once. `fit` then opens it again, as a source that is fed."""

    def __init__(self, reason: str, is_validation: bool) -> None:
        super().__init__(reason)
        self.reason, self.is_validation = reason, is_validation


class DifferenceWarning(UserWarning):
    """dlnode trains, but in a way that is known to differ from `model.fit`."""


def warn(text: str, category: type[Warning] = DifferenceWarning) -> None:
    """Issue a warning for the line that has called `fit`."""
    package = os.path.dirname(__file__)
    is_own = [frame.filename.startswith(package + os.sep) for frame in traceback.extract_stack()]
    warnings.warn(text, category, stacklevel=len(is_own) - is_own.index(True) + 1)


def require(condition: object, reason: str) -> None:
    if not condition:
        raise TranslationError(reason)


class Refusals:
    """Collects obstacles. Other errors wait too: an obstacle may be their cause, and they must not hide one."""

    def __init__(self) -> None:
        self.parts: list[str] = []
        self.errors: list[Exception] = []

    def __bool__(self) -> bool:
        return bool(self.parts or self.errors)

    @contextlib.contextmanager
    def about(self, part: str) -> Iterator[None]:
        """Record an error of the block, and continue after it."""
        try:
            yield
        except TranslationError as error:
            self.parts += [f"{part}: {reason}" if part else reason for reason in error.parts]
        except NeedsFeed:
            raise
        except Exception as error:
            self.errors.append(error)

    def check(self) -> None:
        """Raise one TranslationError for all obstacles, or else the first other error."""
        first = self.errors[0] if self.errors else None
        if self.parts:
            raise TranslationError(*dict.fromkeys(self.parts)) from first
        if first:
            raise first


def first_sentence(error: BaseException) -> str:
    return str(error).strip().partition("\n")[0].partition(". ")[0]
