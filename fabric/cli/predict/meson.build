predict_sources = files('flow.c', 'forecast.c', 'limit.c', 'model.c', 'page.c') + [
  custom_target('predict-page',
    input: ['../page.sed', 'page.html'],
    output: 'page.inc',
    command: ['sed', '-f', '@INPUT@'],
    capture: true),
]
