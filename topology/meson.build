topology_sources = files('balance.c', 'gate.c', 'faults.c', 'member.c', 'mirror.c', 'place.c')
topology_headers = files('balance.h', 'member.h', 'place.h')

sim_headers = files('sim.h')

kernel_sources = files('sim/kernel.c')
topology_sources += kernel_sources
topology_headers += files('overlay.h', 'overlay_sim.h')
subdir('overlay')
