# Runs a command with the library of petal exec. rings/socket/report.h describes its settings.

import struct

LIBRARY = "rings/socket/libpetalith-socket.so"
PAIR = "tests/proofs/socket/socket-pair"
MAGIC = b"ptsboad1"
ROWS = 1 << 16
ROW = struct.Struct("80xQ40x")  # ring_writes


def words(library, forced, board=None):
    """The words before a command. The library counts in the file BOARD, which is made here."""
    if board:
        with board.open("wb") as file:
            file.write(struct.pack("8sQ", MAGIC, ROWS))
            file.truncate((1 + ROWS) * ROW.size)
        board.chmod(0o666)
    return ["env", f"LD_PRELOAD={library}", "PETAL_SOCKET_MAY_FORK=1",
            *["PETAL_SOCKET_FORCE=1"] * forced, *[f"PETAL_SOCKET_REPORT={board}"] * bool(board)]


def ring_writes(board):
    return sum(writes for writes, in ROW.iter_unpack(board.read_bytes()[ROW.size:]))
