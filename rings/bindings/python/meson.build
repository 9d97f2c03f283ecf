# The package petalith. The build folder has a copy of it: PYTHONPATH=build/rings/bindings/python.

python_option = get_option('python').disable_auto_if(
  meson.is_subproject() or get_option('b_sanitize') != 'none')
python_required = is_wheel ? true : python_option

# pip names its interpreter. Otherwise the one of the system is right, and not that of a virtualenv.
python = import('python').find_installation(
  not is_wheel and fs.exists('/usr/bin/python3') ? '/usr/bin/python3' : '',
  pure: false,
  required: python_required)

with_python = false
if python.found()
  python_include = python.get_path('include')
  # In a venv of Debian's Python, meson 1.0 may name a folder of the venv.
  if not fs.exists(python_include / 'Python.h')
    python_include = python.get_variable('INCLUDEPY', python_include)
  endif
  with_python = (python.language_version().version_compare('>= 3.11')
    and fs.exists(python_include / 'Python.h'))
  if not with_python and (is_wheel or python_option.enabled())
    error('The Python module needs Python 3.11 or later and its headers (Debian: python3-dev).')
  endif
endif

if with_python
  python_path = meson.current_build_dir()
  subdir('petalith')
endif
