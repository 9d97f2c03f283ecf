topology_sources = files('balance.c', 'gate.c', 'faults.c', 'member.c', 'mirror.c', 'place.c',
  'sim/kernel.c')
topology_headers = files('balance.h', 'member.h', 'place.h')

sim_headers = files('sim.h')

topology_headers += files('overlay.h', 'overlay_sim.h')
subdir('overlay')
