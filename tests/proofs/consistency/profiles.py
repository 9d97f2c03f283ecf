"""The profiles: which failures a run draws from, and what has to survive them."""

import dataclasses

# So long may it take until all are up after the last failure, and then until all is
# drained.
BOUND_S = 10
CUTS = ("isolate", "isolate_primary", "primary_mute", "primary_deaf", "pair",
        "pair_oneway", "flap", "loss", "delay", "disorder", "cut_long",
        "cut_long_primary")
SHORT_CUTS = CUTS[:-2]
STOPS = ("stop", "stop_primary", "freeze", "stop_two", "stop_client")


@dataclasses.dataclass(frozen=True)
class Profile:
    what: str  # for people
    failures: tuple[str, ...]  # methods of failures.Failures
    survives: str = "mem2"  # messages acknowledged at this level
    takers: str = "mem2"  # the level of their acknowledgements
    nodes: int = 3
    rings: tuple[str, ...] = ()  # beside the usual one: see rings.py
    least: str = "mem2"  # of the ring
    when_out: str = "replace"
    keep_memory_ms: int = 0
    member_out_ms: int = 30000
    clocks: bool = False  # they can be set
    hasty: bool = False  # the next failure does not wait until all are in
    overlap: bool = False  # two failures at a time
    change: str = ""  # a method of changes.Changes, which an operator does meanwhile


PROFILES = {
    "net": Profile("cuts of one, of a pair, one way; flapping, loss, delay",
                   SHORT_CUTS),
    "kill": Profile("SIGKILL of a petald, often the primary; of clients",
                    ("kill", "kill_primary", "kill_client", "kill_primary",
                     "isolate_primary")),
    "stop": Profile("SIGSTOP of a petald, of two, of a host, of clients",
                    STOPS),
    "mix": Profile("net, stop and kill, two at a time",
                   SHORT_CUTS + STOPS + ("kill", "kill_primary") * 3, overlap=True),
    "power": Profile("SIGKILL of two or all; an orderly restart of all",
                     ("kill_all", "kill_two", "kill_primary", "restart_all"),
                     survives="disk2", takers="disk2"),
    "keep": Profile("power, with memory that outlives petald",
                    ("kill_all", "kill_two", "kill_primary", "restart_all",
                     "isolate_primary"), keep_memory_ms=60000),
    "disk": Profile("disks that are full, hang or are slow; kills",
                    ("disk_full", "disk_hang", "disk_hang_long", "disk_slow", "kill_primary")),
    "clock": Profile("a time of day that jumps, also over a restart; cuts",
                     ("clock", "clock", "isolate_primary", "kill_back"),
                     clocks=True),
    "mem3": Profile("two killed at once, of a ring whose least level is mem3",
                    ("kill_two", "kill_primary", "isolate_primary"),
                    least="mem3", when_out="degrade", member_out_ms=2000),
    "wipe": Profile("the whole directory of a node deleted; kills, cuts",
                    ("wipe", "wipe_primary", "kill_primary",
                     "isolate_primary", "wipe")),
    # Disks and kept memory outlive any kill, whether the last one is over or not.
    "rush": Profile("power and cuts, two at a time, without a rest",
                    ("kill_all", "kill_two", "kill_primary", "kill", "isolate",
                     "isolate_primary", "pair", "stop"), survives="disk2",
                    takers="disk2", hasty=True, overlap=True),
    "keeprush": Profile("rush without cuts, with memory that outlives petald",
                        ("kill_all", "kill_two", "kill_primary", "kill",
                         "stop"), keep_memory_ms=60000, hasty=True,
                        overlap=True),
    "five": Profile("five nodes, three of them members; backups replaced",
                    ("kill", "kill_primary", "isolate", "isolate_primary",
                     "replace", "replace", "replace_dead"), nodes=5),
    "swap": Profile("five in a hurry: two failures at a time, without a rest",
                    ("kill", "kill_primary", "kill_two", "isolate_primary",
                     "replace", "replace", "replace_dead"), survives="disk2",
                    takers="disk2", nodes=5, hasty=True, overlap=True),
    "spare": Profile("members away for so long that another node takes over",
                     ("away", "away_primary", "cut_long", "cut_long_primary",
                      "kill_primary"), nodes=5, member_out_ms=2000),
    "rings": Profile("power, cuts and slow disks, of three rings",
                     ("kill_all", "kill_two", "kill_primary", "restart_all",
                      "isolate_primary", "disk_slow"), survives="disk2",
                     takers="disk2", rings=("second", "third")),
    "disorder": Profile("packets that are late, lost or out of order; kills",
                        ("disorder", "disorder", "loss", "delay",
                         "isolate_primary", "kill_primary")),
    "long": Profile("members away for so long that two go on as such",
                    ("away", "away_primary", "cut_long", "cut_long_primary",
                     "kill_primary"), when_out="degrade", member_out_ms=2000),
    "users": Profile("an entity and petal run beside all else; clients killed",
                     ("kill_client", "kill_client", "kill_primary", "kill",
                      "isolate_primary", "stop_primary"),
                     rings=("counter", "pipe")),
    "front": Profile("clients of the fronts; fronts killed and stopped; kills, cuts",
                     ("kill_front", "kill_primary_front", "kill_primary_front", "stop_front",
                      "kill_primary", "kill", "isolate_primary", "stop_primary", "kill_client"),
                     rings=("front",)),
    "frontpower": Profile("clients of the fronts, with power cuts, without a rest",
                          ("kill_primary_front", "kill_all", "kill_two", "kill_primary",
                           "restart_all"), survives="disk2", takers="disk2", rings=("front",),
                          hasty=True),
    # A seed never gets a profile with a change by itself.
    "grow": Profile("three nodes become five, and then four; kills",
                    ("kill", "kill", "kill_primary", "kill_client"), nodes=5,
                    change="grow"),
    "growrush": Profile("grow in a hurry: kills of up to all nodes, without a rest",
                        ("kill", "kill_primary", "kill_two", "kill_all"),
                        survives="disk2", takers="disk2", nodes=5, hasty=True,
                        change="grow"),
    "upgrade": Profile("node after node from an older build (--old) to this one; kills",
                       ("kill", "kill", "kill_primary", "kill_client"),
                       change="upgrade"),
}

# The failures of reshapes.py. A seed never gets the profiles resize* either.
RESHAPES = {
    "resize": Profile("rings resized, handed over and moved; one node killed meanwhile",
                      ("resize", "resize_one", "resize_primary", "resize_without", "hand",
                       "hand_one", "move", "move_one"), nodes=4, rings=("second",)),
    "resizepower": Profile("resize, with two or all nodes killed meanwhile, without a rest",
                           ("resize", "resize_all", "resize_all", "resize_two",
                            "resize_without", "hand_all", "move_all", "kill_all"),
                           survives="disk2", takers="disk2", nodes=4, hasty=True),
    "resizekeep": Profile("resizepower, with memory that outlives petald",
                          ("resize", "resize_all", "resize_all", "resize_two",
                           "resize_without", "hand_all", "kill_all"),
                          keep_memory_ms=60000, hasty=True, rings=("pipe",)),
    "planned": Profile("moves, resizes and placements beside slow or hung disks; power cuts",
                       ("move_slow", "move_slow_all", "move_slow_two", "move_hung",
                        "move_hung_all", "resize_slow_all", "resize_hung", "hand_hung",
                        "place_slow_all"), survives="disk2", takers="disk2", nodes=5,
                       rings=("second",), hasty=True),
    "planned3": Profile("planned, of a ring whose least level is disk3",
                        ("move_slow", "move_slow_primary", "move_slow_two", "move_slow_all",
                         "move_hung_two", "resize_slow_all", "resize_hung"), survives="disk2",
                        takers="disk2", nodes=5, least="disk3", member_out_ms=2000, hasty=True),
}
PROFILES.update(RESHAPES)


def of_seed(seed: int) -> str:
    """A profile for each seed: all of those without a change, in turn."""
    names = [name for name, profile in PROFILES.items()
             if not profile.change and not name.startswith("resize")]
    return names[seed % len(names)]
