# Additions to the tables of tests/meson.build.
scenes += ['doubts']
