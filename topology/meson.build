topology_sources = files('balance.c', 'gate.c', 'faults.c', 'member.c', 'mirror.c', 'place.c')
topology_headers = files('balance.h', 'member.h', 'place.h')

# The kernel of the simulator is in no library. Only tests link it.
kernel_sources = files('sim/kernel.c')
