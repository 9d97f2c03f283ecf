# Additions to the tables of tests/meson.build.
unit_core += {'rings': unit_core['rings'] + {'channel_service': 120}}
