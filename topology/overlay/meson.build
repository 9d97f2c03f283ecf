topology_sources += files('codec.c', 'overlay.c', 'sim.c', 'tree.c', 'views.c')

figures_sources = files('figures.c')
