"""Asks the program about the job of a translated model, without training it."""

from pathlib import Path

from dlnode._json import Json
from dlnode._refusals import TranslationError
from dlnode._run import _job_file
from dlnode._run._child import ProgramError
from dlnode._run._process import INVALID_JOB, query
from dlnode.keras._table._model import TranslatedModel


def ask(t: TranslatedModel, directory: Path, job: Json, command: str, *arguments: str) -> Json:
    """Run `dlnode job COMMAND`. An invalid job is a refusal, in which the layers have the names of Keras."""
    _job_file.write_job(directory / "job.yaml", job, t.net.origins)
    try:
        return query(directory, "job", command, "job.yaml", *arguments, client="keras")
    except ProgramError as error:
        if error.returncode != INVALID_JOB:
            raise
        text = t.net.in_keras_terms(str(error))
        text = text.replace("definitions: keras", "dlnode").replace("mask_zero: false", "mask_zero=False")
        raise TranslationError(*text.splitlines()) from None


def values_of(answer: Json) -> dict[str, float]:
    """Return the loss and the metrics in an answer, by their names in the job."""
    return {value["name"]: float(value["value"]) for value in answer["values"]}
