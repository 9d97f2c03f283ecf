"""Chooses ports for programs that will listen later.

    ports.py COUNT [TAKEN...]
"""

import contextlib
import random
import socket
import sys

# Below the ports that the kernel gives to outgoing connections, so that no node's call takes the
# port of a node that has not started yet.
PORTS = range(20000, 32768)


def free_ports(count, taken=()):
    found = []
    while len(found) < count:
        port = random.SystemRandom().choice(PORTS)
        if port not in found and port not in taken:
            with contextlib.suppress(OSError), socket.create_server(("", port)):
                found.append(port)
    return found


if __name__ == "__main__":
    wanted, *others = map(int, sys.argv[1:])
    print(*free_ports(wanted, others))
