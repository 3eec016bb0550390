"""What all front ends share needs no framework, and each package can be read at a glance."""

import ast
import graphlib
import re
import subprocess
import sys
from pathlib import Path

import dlnode

PACKAGE = Path(dlnode.__file__).parent
FRAMEWORKS = "jax", "keras", "lightning", "sklearn", "tensorflow", "torch", "transformers"
MOST_MODULES = 15  # at the top of a front end, with its __init__.py


def imports(path: Path) -> set[str]:
    """Return each part of the names that a module imports anywhere, also within functions."""
    names = []
    for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        if isinstance(node, (ast.Import, ast.ImportFrom)):
            names += [getattr(node, "module", None) or "", *(alias.name for alias in node.names)]
    return {part for name in names for part in name.split(".")}


def imported_modules(path: Path) -> set[Path]:
    """Return the modules of the package that one imports anywhere, also only for their types."""
    names = []
    for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        if isinstance(node, ast.ImportFrom):
            names += [node.module or "", *(f"{node.module}.{alias.name}" for alias in node.names)]
    files = {PACKAGE.parent.joinpath(*name.split(".")).with_suffix(".py") for name in names}
    return {file for file in files if file.exists()}


def test_no_modules_import_each_other() -> None:
    graph = {path: imported_modules(path) for path in PACKAGE.rglob("*.py")}
    assert PACKAGE / "keras/_table/_plan.py" in graph[PACKAGE / "keras/_table/_job.py"]
    graphlib.TopologicalSorter(graph).prepare()  # raises CycleError, which lists a circle


def test_the_shared_packages_import_no_framework_and_no_front_end() -> None:
    shared = [path for path in PACKAGE.rglob("*.py") if path.relative_to(PACKAGE).parts[0] not in FRAMEWORKS]
    assert {"_data", "_graph", "_run"} <= {path.parent.name for path in shared}
    assert {path: found for path in shared if (found := imports(path).intersection(FRAMEWORKS))} == {}


def test_the_front_end_for_pytorch_imports_no_other_framework() -> None:
    others = set(FRAMEWORKS) - {"torch"}
    assert {path: found for path in (PACKAGE / "torch").rglob("*.py") if (found := imports(path) & others)} == {}


def test_one_module_has_the_private_names_of_pytorch() -> None:
    private = re.compile(r"\btorch(\.\w+)*\._(?!_)|from torch[\w.]* import _|\._(schema|enabled|opt_called)\b")
    sources = {path: path.read_text(encoding="utf-8").replace("dlnode.torch", "") for path in PACKAGE.rglob("*.py")}
    users = {path.relative_to(PACKAGE).as_posix() for path, text in sources.items() if private.search(text)}
    assert users == {"torch/_private.py"}


def test_the_command_imports_no_library() -> None:
    libraries = {"blake3", "filelock", "numpy", "platformdirs", "safetensors", "xxhash", "yaml", "google.protobuf"}
    libraries.update(FRAMEWORKS)
    script = "import sys, dlnode.__main__; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout.split()
    assert libraries.isdisjoint(loaded)


def test_a_front_end_has_few_modules_at_its_top() -> None:
    counts = {name: len(list((PACKAGE / name).glob("*.py"))) for name in FRAMEWORKS}
    assert counts["keras"]
    assert {name: count for name, count in counts.items() if count > MOST_MODULES} == {}
