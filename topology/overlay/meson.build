topology_sources += files('codec.c', 'overlay.c', 'sim.c', 'tree.c', 'views.c')
topology_headers += files('../overlay.h', '../overlay_sim.h')

figures_sources = files('figures.c')
