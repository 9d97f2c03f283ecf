# SPDX-License-Identifier: Apache-2.0
"""Builds a wheel with the Python package and the programs. This is pip's build backend (PEP 517).

    petalith/               the package; its extensions find ../petalith_programs/lib
    petalith_programs/      launcher.py, and bin, lib and libexec as in the archive

The wheel that pip builds links the host's libraries. `dist` calls the same steps, and bundles the
libraries between them. meson-python cannot do this job, because it has no place for libexec.
"""

import base64
import csv
import hashlib
import io
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile
import tempfile
import zipfile
from pathlib import Path

if sys.version_info < (3, 11):
    sys.exit(f"petalith: this is Python {sys.version.split()[0]}, expected 3.11 or later")

import tomllib

ROOT = Path(__file__).resolve().parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]
VERSION = re.findall(r"^  version: '(.*)',$", (ROOT / "meson.build").read_text("utf-8"), re.M)[0]
NAME = f"petalith-{VERSION}"
INFO = f"{NAME}.dist-info"
PROGRAMS = "petalith_programs"


def run(*command: str | Path) -> None:
    subprocess.run(command, check=True)


def install(build: Path, options: list[str], top: Path, wheel: Path) -> None:
    """Compiles in `build`. The package goes into the folder `wheel`, and all else to `top`."""
    build.mkdir(exist_ok=True)
    (build / "python.ini").write_text(f"[binaries]\npython = '''{sys.executable}'''\n", "utf-8")
    again = ["--reconfigure"] if (build / "build.ninja").exists() else []
    run("meson", "setup", *again, "--native-file", build / "python.ini", "--prefix=/usr/local",
        "--libdir=lib", "-Dwheel=true", "-Ddebug=false", "-Doptimization=2", "-Dtests=disabled",
        "-Dpeers=disabled", *options, build, ROOT)
    run("meson", "compile", "-C", build, f"-j{len(os.sched_getaffinity(0))}")
    with tempfile.TemporaryDirectory(dir=top.parent) as root:
        run("meson", "install", "-C", build, "--no-rebuild", "--quiet", "--destdir", root)
        Path(root, "usr/local").rename(top)
    (top / "wheel").rename(wheel)


def add_programs(top: Path, wheel: Path) -> None:
    """Copies what runs. A wheel cannot hold symbolic links, and only the linker needs ours."""
    for pattern in ("bin/*", "lib/**/*.so.*", "libexec/petalith/*"):
        for path in top.glob(pattern):
            if not path.is_symlink() and not path.name.startswith("libpetalith-arena"):
                to = wheel / PROGRAMS / path.relative_to(top)
                to.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(path, to)
    (wheel / PROGRAMS).mkdir(exist_ok=True)
    shutil.copyfile(ROOT / "fabric/packaging/launcher.py", wheel / PROGRAMS / "__init__.py")


def link_sources(wheel: Path) -> None:
    """Lets the package import its Python modules from the checkout, and only the rest from here."""
    sources = ROOT / "rings/bindings/python/petalith"
    for path in sources.glob("*.py"):
        (wheel / "petalith" / path.name).unlink(missing_ok=True)
    start = str(sources / "__init__.py")
    (wheel / "petalith/__init__.py").write_text(
        f"__path__.append({str(sources)!r})\n"
        f"with open({start!r}, 'rb') as _file:\n"
        f"    exec(compile(_file.read(), {start!r}, 'exec'))\n", "utf-8")


def metadata() -> str:
    lines = ["Metadata-Version: 2.1", f"Name: {PROJECT['name']}", f"Version: {VERSION}",
             f"Summary: {PROJECT['description']}", f"License: {PROJECT['license']}",
             f"Requires-Python: {PROJECT['requires-python']}",
             *(f"Classifier: {each}" for each in PROJECT["classifiers"])]
    for extra, packages in PROJECT["optional-dependencies"].items():
        lines.append(f"Provides-Extra: {extra}")
        lines += [f'Requires-Dist: {each}; extra == "{extra}"' for each in packages]
    return "\n".join([*lines, "Description-Content-Type: text/markdown", "",
                      (ROOT / PROJECT["readme"]).read_text("utf-8")])


def add_metadata(wheel: Path) -> None:
    (wheel / INFO / "licenses").mkdir(parents=True, exist_ok=True)
    for name in ("LICENSE", "NOTICE"):
        shutil.copyfile(ROOT / name, wheel / INFO / "licenses" / name)
    (wheel / INFO / "METADATA").write_text(metadata(), "utf-8")
    (wheel / INFO / "entry_points.txt").write_text("[console_scripts]\n" + "".join(
        f"{name} = {function}\n" for name, function in PROJECT["scripts"].items()))


def pack(wheel: Path, platform: str, out: Path) -> Path:
    """Writes the folder `wheel` into the folder `out`, and returns the file."""
    python = f"cp{sys.version_info.major}{sys.version_info.minor}"
    tag = f"{python}-{python + sys.abiflags if 't' in sys.abiflags else 'abi3'}-{platform}"
    add_metadata(wheel)
    (wheel / INFO / "WHEEL").write_text(
        f"Wheel-Version: 1.0\nGenerator: petalith\nRoot-Is-Purelib: false\nTag: {tag}\n")
    record = io.StringIO()
    rows = csv.writer(record, lineterminator="\n")
    result = out / f"{NAME}-{tag}.whl"
    with zipfile.ZipFile(result, "w") as packed:
        def add(name: str, data: bytes, mode: int) -> None:
            entry = zipfile.ZipInfo(name)
            entry.external_attr = mode << 16
            packed.writestr(entry, data, zipfile.ZIP_DEFLATED)

        for path in sorted(wheel.rglob("*"), key=lambda path: (INFO in path.parts, path)):
            if path.is_file():
                name, data = str(path.relative_to(wheel)), path.read_bytes()
                add(name, data, 0o100755 if path.stat().st_mode & 0o100 else 0o100644)
                digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=")
                rows.writerow([name, f"sha256={digest.decode()}", len(data)])
        rows.writerow([f"{INFO}/RECORD", "", ""])
        add(f"{INFO}/RECORD", record.getvalue().encode(), 0o100644)
    return result


# --- the hooks of PEP 517 ---

def has_tool(name: str, oldest: str) -> bool:
    try:
        said = subprocess.run([name, "--version"], capture_output=True, text=True).stdout
    except OSError:
        return False
    return [int(n) for n in re.findall(r"\d+", said)] >= [int(n) for n in oldest.split(".")]


def missing_tools() -> list[str]:
    # Older releases of meson need distutils, which Python 3.12 has dropped.
    tools = {"meson": "1.0" if sys.version_info < (3, 12) else "1.2.3", "ninja": "1.8.2"}
    return [f"{name} >= {oldest}" for name, oldest in tools.items() if not has_tool(name, oldest)]


def get_requires_for_build_wheel(config_settings: object = None) -> list[str]:
    return missing_tools()


def prepare_metadata_for_build_wheel(metadata_directory: str,
                                     config_settings: object = None) -> str:
    add_metadata(Path(metadata_directory))
    return INFO


def compile_wheel(wheel_directory: str, is_editable: bool) -> str:
    if missing := missing_tools():
        sys.exit(f"petalith: the build needs {' and '.join(missing)} in PATH")
    with tempfile.TemporaryDirectory(prefix="build-wheel.", dir=ROOT) as folder:
        build = Path(folder)
        top, wheel = build / "top", build / "wheel"
        try:
            install(build, ["-Dbench=enabled", "-Darena=disabled"], top, wheel)
        except subprocess.CalledProcessError as error:
            sys.exit(f"petalith: meson {error.cmd[1]} has failed, as the lines above say")
        add_programs(top, wheel)
        if is_editable:
            link_sources(wheel)
        platform = re.sub(r"[-.]", "_", sysconfig.get_platform())
        return pack(wheel, platform, Path(wheel_directory)).name


def build_wheel(wheel_directory: str, config_settings: object = None,
                metadata_directory: str | None = None) -> str:
    return compile_wheel(wheel_directory, False)


def build_editable(wheel_directory: str, config_settings: object = None,
                   metadata_directory: str | None = None) -> str:
    """For pip install -e (PEP 660). A change of C code needs another install."""
    return compile_wheel(wheel_directory, True)


get_requires_for_build_editable = get_requires_for_build_wheel
prepare_metadata_for_build_editable = prepare_metadata_for_build_wheel


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    """The last commit."""
    data = metadata().encode()
    entry = tarfile.TarInfo(f"{NAME}/PKG-INFO")
    entry.size = len(data)
    commit = subprocess.check_output(["git", "-C", ROOT, "archive", f"--prefix={NAME}/", "HEAD"])
    with (tarfile.open(fileobj=io.BytesIO(commit)) as sources,
          tarfile.open(Path(sdist_directory, f"{NAME}.tar.gz"), "w:gz") as packed):
        for each in sources:
            packed.addfile(each, sources.extractfile(each) if each.isfile() else None)
        packed.addfile(entry, io.BytesIO(data))
    return f"{NAME}.tar.gz"
