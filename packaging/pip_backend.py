"""A build backend (PEP 517) that gives pip the wheel of `make dist` for this machine."""

import shutil
import subprocess
import tempfile
from pathlib import Path


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    if not shutil.which("go"):
        raise SystemExit("building dlnode needs Go 1.27 (https://go.dev/dl); or install the wheel of a release")
    with tempfile.TemporaryDirectory() as out:
        subprocess.run(["go", "run", ".", "-wheel", "-out", out], cwd=Path(__file__).parent, check=True)
        (wheel,) = Path(out).iterdir()
        shutil.copy(wheel, wheel_directory)
        return wheel.name


class UnsupportedOperation(Exception):
    """PEP 517 gives this name to the error of a backend that makes no source distribution."""


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    raise UnsupportedOperation("dlnode takes its version from git, so it has no source distribution")
