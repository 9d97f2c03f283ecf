# An emulated CXL memory device for guests. All guests of a lab share its memory, which is a file
# of the host.

import pathlib
import shlex

from guest import Guest

DEVICE = "/dev/dax0.0"
MODULES = ("cxl_acpi", "cxl_pci", "cxl_mem", "cxl_pmem", "nd_pmem", "dax_pmem", "device_dax")
NEEDS = {"cxl": "ndctl", "ndctl": "ndctl"}


def hardware(place: pathlib.Path, name: str, bridge: str = "") -> tuple[str, ...]:
    """The options of QEMU for one boot of a guest. @bridge: more options of the host bridge."""
    # The labels of an earlier boot would leave no room for a namespace.
    labels = place / f"{name}.labels"
    labels.unlink(missing_ok=True)
    # With only one root port, QEMU 7.2 drops all writes to the device.
    return tuple(shlex.split(f"""
        -M cxl=on,cxl-fmw.0.targets.0=bridge,cxl-fmw.0.size=4G -m maxmem=8G,slots=4
        -object memory-backend-file,id=cxl,share=on,size=512M,mem-path="{place}/cxl"
        -object memory-backend-file,id=labels,share=on,size=256K,mem-path="{labels}"
        -device pxb-cxl,bus_nr=12,bus=pcie.0,id=bridge{bridge}
        -device cxl-rp,port=0,bus=bridge,id=port0,chassis=0,slot=2
        -device cxl-rp,port=1,bus=bridge,id=port1,chassis=0,slot=3
        -device cxl-type3,bus=port0,memdev=cxl,lsa=labels"""))


def prepare(guest: Guest) -> None:
    """Makes DEVICE."""
    guest.do("cxl create-region -m -d decoder0.0 -w 1 mem0 -t pmem && "
             f"ndctl create-namespace -m devdax -M mem -r region0 -f && test -c {DEVICE}")
