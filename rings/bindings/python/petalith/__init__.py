# SPDX-License-Identifier: Apache-2.0
"""Messages between the processes of one host, through shared memory.

Programs open a channel by its name. Either side may start first, and may be killed and start again.

    writers      readers       a message goes
    Sender       Receiver      to one receiver
    Publisher    Subscriber    to all subscribers
    Caller       Server        to one server, and an answer comes back

    with petalith.Sender("orders") as orders:
        orders.send(b"hello")

    with petalith.Receiver("orders") as orders:
        for order in orders:
            print(order)

petalith.aio has the same classes for asyncio. Programs in C, C++ and Rust use the same channels.
petalith.queues has the replicated queues of a cluster, and petalith.actors its durable actors.

A timeout is in seconds; None means no limit. A failure of a channel is an OSError, such as
TimeoutError. Its errno is a number of the module errno, or one of this package's constants.
"""

from . import _interpreter
from ._arrays import pack, unpack
from ._channel import Channel, Event, Loan, Request
from ._core import (ECONFLICT, ECORRUPT, EHUGEPAGES, EKIND, ETAKEN, EVERSION, VERSION, ClosedError,
                    NoAnswerError)
from ._look import Memory, Peer, Snapshot, channels, look
from ._roles import Caller, Pending, Publisher, Receiver, Sender, Server, Subscriber
from ._types import Type
from ._wait_set import Ready, WaitSet

del _interpreter
__version__ = VERSION
__all__ = [
    "Caller", "Channel", "ClosedError", "ECONFLICT", "ECORRUPT", "EHUGEPAGES", "EKIND", "ETAKEN",
    "EVERSION", "Event", "Loan", "Memory", "NoAnswerError", "Peer", "Pending", "Publisher", "Ready",
    "Receiver", "Request", "Sender", "Server", "Snapshot", "Subscriber", "Type", "WaitSet",
    "channels", "look", "pack", "unpack",
]
