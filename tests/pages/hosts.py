"""Hosts for the pages about clusters. Each host has its own network, name, boot id, /etc, /var/lib,
/var/backups, /tmp and /dev/shm. The script `stand-in` plays ssh, systemd and Slurm on them."""

import os
import pathlib
import subprocess
import uuid

from page import ROOT
from shell import Shell, Skipped, until

STAND_INS = ["gzip", "scancel", "scp", "srun", "ssh", "systemctl"]
# The folders that all hosts share stay visible, also if they lie in /tmp.
SET_UP = """
mkdir -p changes lib backups tmp
mount -t tmpfs changes changes
mkdir changes/etc changes/work
mount -t overlay etc -o lowerdir=/etc,upperdir="$PWD/changes/etc",workdir="$PWD/changes/work" /etc
rm -rf /etc/petalith /etc/hosts
mkdir -p /etc/systemd/system
cp ../hosts /etc/hosts
echo 'hosts: files' >/etc/nsswitch.conf
mount --bind lib /var/lib
mount --bind backups /var/backups
mount -t tmpfs -o mode=1777 shm /dev/shm
echo {boot} >boot
mount --bind boot /proc/sys/kernel/random/boot_id
for shared in {shared}; do
    case $shared in /tmp/*) mkdir -p ".$shared" && mount --rbind "$shared" ".$shared" ;; esac
done
chmod 1777 tmp
mount --rbind tmp /tmp
hostname {name}
ip link set lo up
ip link set eth0 up
ip addr add {address}/24 dev eth0
"""


class Host(Shell):
    def __init__(self, place, name, address):
        holder = subprocess.Popen(["unshare", "--net", "--mount", "--uts", "sleep", "inf"])
        until(lambda: pathlib.Path(f"/proc/{holder.pid}/comm").read_text() == "sleep\n", "a host")
        entry = ["nsenter", "--net", "--mount", "--uts", "--root", f"--target={holder.pid}"]
        super().__init__(place / name, name, entry)
        subprocess.run(f"ip link add v{holder.pid} type veth peer name eth0 netns {holder.pid} && "
                       f"ip link set v{holder.pid} master br0 up", shell=True, check=True)
        job = self.start(SET_UP.format(boot=uuid.uuid4(), shared=f"'{place.parent}' '{ROOT}'",
                                       name=name, address=address))
        if job.wait() != 0:
            raise Skipped(f"a host cannot be set up here: {' '.join(job.said().split())}")
        for each in (name, address):
            (place / f"{each}.pid").write_text(str(holder.pid))
        self.folder = place / name / "home"
        self.folder.mkdir()


def make_hosts(folder, addresses):
    """addresses: the address of each host, by its name."""
    if os.geteuid() != 0:
        raise Skipped("several hosts need root")
    place = folder / "hosts"
    (place / "bin").mkdir(parents=True)
    for name in STAND_INS:
        (place / "bin" / name).symlink_to(ROOT / "tests/pages/stand-in")
    (place / "hosts").write_text("127.0.0.1 localhost\n" + "".join(
        f"{address} {name}\n" for name, address in addresses.items()))
    os.environ["PAGES_HOSTS"] = str(place)
    os.environ["PATH"] = f"{place}/bin:{os.environ['PATH']}"
    subprocess.run("ip link add br0 type bridge && ip link set br0 up", shell=True, check=True)
    return [Host(place, name, address) for name, address in addresses.items()]
