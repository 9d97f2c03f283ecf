# pip hides the output of a build, so a wheel records which libraries its build has lacked. The
# package and the commands show that text when the user needs a missing part.
missing_names = []
missing_packages = []
foreach name, library : {
  'libsodium': [sodium_dep, 'libsodium-dev'],
  'libfabric 1.17 or later': [libfabric_dep, 'libfabric-dev'],
  'GnuTLS': [gnutls_dep, 'libgnutls28-dev'],
  'Nettle': [nettle_dep, 'nettle-dev'],
  'jansson': [jansson_dep, 'libjansson-dev'],
  'inih': [inih_dep, 'libinih-dev'],
  'libmicrohttpd': [http_dep, 'libmicrohttpd-dev'],
  'C-Raft 0.15 or later': [raft_dep, 'libraft-dev'],
  'libuv': [uv_dep, 'libuv1-dev'],
}
  if not library[0].found()
    missing_names += name
    missing_packages += library[1]
  endif
endforeach

if missing_names.length() > 0
  missing = ('petalith was built without @0@. Install what is missing (Debian: apt-get install '
    + 'pkgconf @1@), and repeat pip install with --force-reinstall --no-cache-dir.').format(
    ', '.join(missing_names), ' '.join(missing_packages))
  warning(missing)
  configure_file(output: 'missing.txt',
    command: ['echo', missing],
    capture: true,
    install_dir: wheel_folder)
endif
