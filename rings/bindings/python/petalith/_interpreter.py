# SPDX-License-Identifier: Apache-2.0
"""Refuses an interpreter in which the extension would crash, before the extension is loaded."""

import importlib.util
import sys

if "t" in sys.abiflags:
    _spec = importlib.util.find_spec("._core", __package__)
    if _spec and str(_spec.origin).endswith(".abi3.so"):
        raise ImportError(f"{_spec.origin} was built for a Python with a GIL: install petalith "
                          "with the pip of this free-threaded Python")
    if getattr(sys.flags, "gil", None) == 0:
        raise ImportError("petalith needs the GIL, which Python enables at this import: "
                          "expected neither PYTHON_GIL=0 nor -X gil=0")
