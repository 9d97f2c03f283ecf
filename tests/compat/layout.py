#!/usr/bin/env python3
"""Compares what programs have compiled in with the headers of today.

layout.py OLD NEW: two folders of headers. Exit status 1 if a struct has another
size, a member another place, an enumerator another value, or a name is gone.

The compiler's debug information says how things lie, and readelf prints it.
"""
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

# No user doc offered these headers, and they are not installed any more. Their structs and
# enumerators are still compared if they have moved into another header.
WITHDRAWN = re.compile(r'fabric/(config|journal|log|probe|registry|ring_config|seal|sessions'
                       r'|settings|txn|wire)\.h')
# Room for later, enumerators that count the others, and what only the gateway used may change.
SPARE = re.compile(r'\.(reserved|unused)|_(COUNT|MAX|KINDS|TYPES)$|petal_ring\.promised$')
# These begin with their size, which tells the library what a program knows. So they may grow.
SIZE = '.size'

ENTRY = re.compile(r'\s*<(\d+)><([0-9a-f]+)>: Abbrev Number: \d+ \(DW_TAG_(\w+)\)')
ATTRIBUTE = re.compile(r'\s*<[0-9a-f]+>\s+DW_AT_(\w+)\s*:\s*(.*)')


def headers(folder: Path) -> list[str]:
    """Those that are for everybody: an _inl.h belongs to another one."""
    names = (str(path.relative_to(folder)) for path in folder.rglob('*.h'))
    return sorted(name for name in names
                  if not name.endswith('_inl.h') and not WITHDRAWN.fullmatch(name))


def debug_information(folder: Path) -> str:
    text = ''.join(f'#include <{name}>\n' for name in headers(folder))
    with tempfile.NamedTemporaryFile(suffix='.o') as made:
        subprocess.run([*os.environ.get('CC', 'cc').split(), '-g',
                        '-fno-eliminate-unused-debug-types', '-D_GNU_SOURCE',
                        f'-I{folder}', '-xc', '-c', '-', '-o', made.name],
                       input=text, text=True, check=True)
        return subprocess.run(['readelf', '--debug-dump=info', made.name],
                              text=True, check=True, stdout=subprocess.PIPE,
                              env={**os.environ, 'LC_ALL': 'C'}).stdout


def entries(folder: Path) -> dict[int, dict]:
    """Each entry by its offset: its tag, its attributes, and its children."""
    found: dict[int, dict] = {}
    path: dict[int, dict] = {}
    last: dict = {}
    for line in debug_information(folder).splitlines():
        if entry := ENTRY.match(line):
            depth = int(entry[1])
            last = path[depth] = found[int(entry[2], 16)] = {'tag': entry[3], 'children': []}
            if depth > 0:
                path[depth - 1]['children'].append(last)
        elif attribute := ATTRIBUTE.match(line):
            last[attribute[1]] = attribute[2].split('): ')[-1].strip()
    return found


def number(text: str) -> int:
    return int(text.split()[0].strip('<>,'), 0)


def members(known: dict[int, dict], parent: dict, begin: int) -> dict[str, int]:
    """The offset of each member. Those of an anonymous union or struct count as the parent's."""
    found: dict[str, int] = {}
    for member in parent['children']:
        if member['tag'] != 'member' or 'data_bit_offset' in member:
            continue
        offset = begin + number(member.get('data_member_location', '0'))
        found |= ({member['name']: offset} if 'name' in member
                  else members(known, known[number(member['type'])], offset))
    return found


def places(folder: Path) -> dict[str, int]:
    """struct NAME: its size; struct NAME.MEMBER: its offset; NAME: its value."""
    found: dict[str, int] = {}
    known = entries(folder)
    for entry in known.values():
        if entry['tag'] == 'enumerator':
            found[entry['name']] = number(entry['const_value'])
        elif entry['tag'] == 'structure_type' and 'name' in entry and 'byte_size' in entry:
            name = f"struct {entry['name']}"
            found[name] = number(entry['byte_size'])
            for member, offset in members(known, entry, 0).items():
                found[f'{name}.{member}'] = offset
    return {name: place for name, place in found.items()
            if re.match('(struct )?petal_', name, re.I) and not SPARE.search(name)}


def words(folder: Path) -> set[str]:
    """Functions, macros and all other names outside of comments."""
    found: set[str] = set()
    for header in headers(folder):
        text = re.sub(r'/\*.*?\*/|//[^\n]*', ' ',
                      (folder / header).read_text(), flags=re.DOTALL)
        found.update(re.findall(r'\b(?:petal|PETAL)_\w+(?<!_H)\b', text))
    return found


def main() -> int:
    old, new = Path(sys.argv[1]), Path(sys.argv[2])
    wrong = [f'{name} is gone' for name in
             [*sorted({*headers(old)} - {*headers(new)}),
              *sorted(words(old) - words(new))]]
    now, offered = places(new), words(old)
    before = {name: place for name, place in places(old).items()
              if name.split('.')[0] in now or name.split('.')[0].removeprefix('struct ') in offered}
    if not before:
        wrong.append(f'{old} has no headers')
    for name, place in before.items():
        if name not in now:
            wrong.append(f'{name} is gone')
        elif now[name] != place and not (before.get(name + SIZE) == 0 and now[name] > place):
            wrong.append(f'{name} was {place}, and is {now[name]}')
    print(*(wrong or [f'{len(before)} sizes, places and values']), sep='\n')
    return 1 if wrong else 0


sys.exit(main())
