# Manual pages are a courtesy of the install: no scdoc, no pages, same build.
scdoc = find_program('scdoc', required: false)

# The first line of a page tells man to run tbl, and scdoc does not write it.
tables = files('tables.roff')

foreach page : ['petal.1', 'petal-pipeline.5', 'petald.8', 'petald.conf.5']
  if scdoc.found() and fs.exists(page + '.scd')
    product += custom_target(page,
      input: page + '.scd',
      output: page,
      command: ['sh', '-c', 'cat "$1" && exec "$0"', scdoc, tables],
      feed: true,
      capture: true,
      install: true,
      install_dir: get_option('mandir') / 'man' + page.substring(-1))
  endif
endforeach
