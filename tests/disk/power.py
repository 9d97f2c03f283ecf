"""A disk for real processes that loses its unflushed writes and names in a power cut.

The disk is an ext4 on a loop device. A cut shuts the file system down without a commit of its
journal, so the page cache and the open transaction are lost. ext4 commits only when a process asks
for it, and writes no data with a commit or a rename. But a flush of any file commits all names, and
writes that have reached the device stay, even without a flush: prove/power drops those, too.

It needs root, and a mount namespace that ends with the test (tests/apart).
"""

import contextlib
import fcntl
import os
import pathlib
import signal
import struct
import subprocess
import time

SHUTDOWN = 0x8004587D  # EXT4_IOC_SHUTDOWN
NO_LOG_FLUSH = 2
FREEZE, THAW = 0xC0045877, 0xC0045878  # FIFREEZE, FITHAW
OPTIONS = "loop,data=writeback,commit=3600,noauto_da_alloc,noinit_itable"
LIMIT_S = 120  # only ends a hang


def run(*words):
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True,
                          check=False)
    if done.returncode:
        raise OSError(f"{words[0]}: {done.stderr.strip()}")


class Disk:
    def __init__(self, image, folder, size):
        """Makes the file image, and mounts it at the folder. OSError: this machine cannot."""
        self.image, self.folder = pathlib.Path(image).resolve(), pathlib.Path(folder)
        self.is_cut = False
        self.folder.mkdir(parents=True, exist_ok=True)
        with self.image.open("xb") as file:
            file.truncate(size)
        try:
            run("mkfs.ext4", "-q", "-b", 4096, "-m", 0, "-E", "lazy_journal_init=1,root_owner",
                self.image)
            run("mount", "-o", OPTIONS, self.image, self.folder)
        except OSError:
            self.image.unlink()
            raise
        self.folder.chmod(0o700)
        root = self.open_root()
        os.fsync(root)
        os.close(root)

    def open_root(self):
        """Never returns a folder of another file system, which a cut would shut down."""
        root = os.open(self.folder, os.O_RDONLY | os.O_DIRECTORY)
        device = os.fstat(root).st_dev
        backing = pathlib.Path(
            f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file")
        if not backing.exists() or backing.read_text().strip() != str(self.image):
            os.close(root)
            raise OSError(f"{self.folder} is not on {self.image}")
        return root

    def cut(self):
        """Stop the processes before, so that they see no error, and kill them afterwards."""
        root = self.open_root()
        try:
            (self.folder / "unflushed").write_text("lost")
            fcntl.ioctl(root, SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        finally:
            os.close(root)
        self.is_cut = True

    @contextlib.contextmanager
    def frozen(self):
        """As fsfreeze. A writer cannot even be killed meanwhile, so SIGTERM has to thaw, too."""
        root = self.open_root()
        before = signal.signal(signal.SIGTERM, signal.default_int_handler)
        try:
            fcntl.ioctl(root, FREEZE, 0)
            yield
        finally:
            fcntl.ioctl(root, THAW, 0)
            os.close(root)
            signal.signal(signal.SIGTERM, before)

    def unmount(self):
        """The kernel holds the files of a killed process for a moment."""
        end = time.monotonic() + LIMIT_S
        while True:
            try:
                return run("umount", self.folder)
            except OSError:
                if time.monotonic() > end:
                    raise
                time.sleep(0.02)

    def boot(self):
        """Mounts what a cut has left."""
        if not self.is_cut:
            return
        self.unmount()
        run("mount", "-o", OPTIONS, self.image, self.folder)
        self.is_cut = False
        canary = self.folder / "unflushed"
        if canary.exists():
            assert canary.read_text() != "lost", "the cut has kept a write that was not flushed"
            canary.unlink()

    def close(self):
        run("umount", "--lazy", self.folder)
        self.image.unlink()
