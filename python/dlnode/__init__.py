"""The dlnode program, packaged for pip. Run it as `dlnode` or as `python -m dlnode`."""

from importlib import metadata


def find_dlnode_bin() -> str:
    """Return the path of the dlnode program that was installed with this package."""
    for file in metadata.files("dlnode") or ():
        if file.name in ("dlnode", "dlnode.exe"):
            return str(file.locate().resolve(strict=True))
    raise FileNotFoundError("the dlnode program is not installed; reinstall the dlnode wheel")
