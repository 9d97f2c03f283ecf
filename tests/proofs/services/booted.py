"""Boots this machine's systemd as process 1 of a host, in an overlay of the root.

It knows only the journal, and the units that a proof puts into /opt/units.
"""

import os
import pathlib
import uuid

import lab
from shell import Shell, Skipped, expect, until

# systemd gets a cgroup, /dev and /run of its own. It can write neither to /sys nor to /proc/sys.
BOOT = """
mkdir layers; mount -t tmpfs layers layers; cd layers; mkdir root changes work
mount -t overlay root -o lowerdir=/,upperdir=changes,workdir=work root; cd root
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount --bind /dev/null proc/kallsyms || :
mount -t sysfs -o ro sys sys
mount -t cgroup2 cgroup sys/fs/cgroup
for each in dev run tmp; do mount -t tmpfs -o mode=755 $each $each; done
cp -a /dev/{{null,zero,full,random,urandom,tty}} dev
mknod -m 666 dev/ptmx c 5 2; mkdir dev/pts dev/shm
ln -s /proc/self/fd dev/fd
mkdir -p .{at} .{shared} opt/units etc/petalith
mount --bind -o ro {build} .{at}
mount --bind {shared} .{shared}
ln -sf {at}/fabric/{{petal,petald}} usr/bin
rm -rf etc/machine-id etc/hostname etc/systemd/system
mkdir etc/systemd/system
: >etc/machine-id
{set_up}
cp lib/systemd/system/systemd-journald.s{{ervice,ocket}} opt/units
for each in sysinit basic; do echo '[Unit]' >opt/units/$each.target; done
printf '[Unit]\\nWants=systemd-journald.service\\n' >opt/units/default.target
mkdir old; pivot_root . old; umount -l /old
exec setpriv --bounding-set=-sys_module,-sys_time,-sys_rawio,-sys_boot \\
    env -i container=proof SYSTEMD_UNIT_PATH=/etc/systemd/system:/opt/units /lib/systemd/systemd
"""


def own_cgroup():
    mounts = [line.split() for line in pathlib.Path("/proc/mounts").read_text().splitlines()]
    for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines():
        for _, path, kind, *_ in mounts:
            if line.startswith("0::") and kind == "cgroup2" and os.access(path, os.W_OK):
                return pathlib.Path(path + line[3:])
    raise Skipped("expected a writable cgroup2")


def show(host, unit, key):
    return host.do(f"systemctl show -P {key} {unit}").strip()


class Booted:
    """The base of a trial for lab.run()."""

    def __init__(self, hosts, folder, build):
        self.networks, self.shared, self.build = hosts, folder / "shared", build
        self.cgroup = own_cgroup() / f"petal-units.{uuid.uuid4()}"
        self.boots, self.hosts = [], []

    def boot(self, host, set_up):
        """set_up: commands that run in the new root's folder before systemd starts."""
        self.shared.mkdir(exist_ok=True)
        cgroup = self.cgroup / host.name
        cgroup.mkdir(parents=True)
        (host.folder / "boot").write_text(BOOT.format(
            at=lab.BUILD, build=self.build, shared=self.shared, set_up=set_up))
        job = host.start(f"echo $$ >{cgroup}/cgroup.procs\n"
                         "exec unshare --cgroup --ipc --mount --pid --kill-child bash -e boot")
        self.boots.append(job)
        pid = job.process.pid
        children = pathlib.Path(f"/proc/{pid}/task/{pid}/children")

        def is_up():
            expect(job.process.poll() is None, f"that systemd starts: {job.said()}")
            first = children.read_text().strip()
            return first.isdigit() and os.path.exists(f"/proc/{first}/root/run/systemd/private")

        until(is_up, "systemd")
        return Shell(self.shared, host.name,
                     ["nsenter", "--all", "--root", f"--target={children.read_text().strip()}"])

    def logs(self):
        for host in self.hosts:
            host.do("journalctl -n 20 | cat")

    def close(self):
        for job in self.boots:
            job.process.kill()
        if self.cgroup.exists():
            until(lambda: "populated 0" in (self.cgroup / "cgroup.events").read_text(), "the end")
            for path, _, _ in os.walk(self.cgroup, topdown=False):
                os.rmdir(path)
