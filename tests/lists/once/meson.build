# Additions to the tables of tests/meson.build.
unit_fabric += {'fabric': unit_fabric['fabric'] + {'dedup': 60}}
unit_trio += ['dedup']
