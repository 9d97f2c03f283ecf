"""The package passes mypy, and its stub describes the extension."""

import importlib.util
import os
import pathlib
import subprocess
import sys
import tempfile

# The types of numpy take most of mypy's time. `./dev check lint` reads them, too.
CONFIG = """
[mypy]
disallow_any_generics = True
disallow_untyped_calls = True
disallow_untyped_defs = True
[mypy-numpy.*]
follow_imports = skip
follow_imports_for_stubs = True
ignore_missing_imports = True
"""

if not importlib.util.find_spec("mypy"):
    print(f"python: {sys.executable} has no mypy")
    sys.exit(77)
# A build without the fabric has no queues.
BUILT = pathlib.Path(os.environ["PYTHONPATH"], "petalith").glob("*.abi3.so")
MODULES = {"petalith._core", *("petalith." + path.name.partition(".")[0] for path in BUILT)}
with tempfile.TemporaryDirectory() as folder:
    pathlib.Path(folder, "mypy.ini").write_text(CONFIG, encoding="ascii")
    subprocess.run([sys.executable, "-B", "-m", "mypy.stubtest", "--mypy-config-file", "mypy.ini",
                    *MODULES], cwd=folder, check=True,
                   env={**os.environ, "MYPYPATH": os.environ["PYTHONPATH"]})
