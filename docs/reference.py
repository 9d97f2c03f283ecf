#!/usr/bin/env python3
"""Writes the manual pages of section 3 from the comments in the public headers.

    docs/reference.py FOLDER VERSION [--module PKG-CONFIG-NAME HEADER...]...

The script fills FOLDER. Each function gets a page, each header gets petalith-NAME(3), and
petalith(3) ranks the headers. The comments have the form of kernel-doc:

    /**
     * petal_noun_verb() - summary
     * @parameter: meaning
     *
     * Paragraphs. Indented lines are a list, a table or a picture.
     *
     * Return: results.
     */

A comment without such a title describes all functions up to the next comment. If a function has no
summary and is inline, its page shows its code.
"""

import dataclasses
import itertools
import pathlib
import re
import sys
import textwrap
from collections.abc import Iterable

CPLUSPLUS = re.compile(r"^#ifdef __cplusplus\n(?:extern \"C\" \{|\})\n#endif\n", re.M)
TOKEN = re.compile(r"""/\*.*?\*/|^#(?:\\\n|[^\n])*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])'|[{};]""",
                   re.M | re.S)
FUNCTION = re.compile(r"(?!typedef)[\w\s*]*?\b(petal_\w+)\(")
TITLE = re.compile(r"petal_\w+\(\)[\w(), ]* - ")
SUMMARY = re.compile(r"(?:DOC: )?\w[\w(), ]*? - (.*(?:\n(?!@|Return:).+)*)\n?")
TYPE = re.compile(r"((?:struct|enum|union) petal_\w+) \{|typedef [^;]*?\b(petal_\w+)\)?\(")
TYPE_NAME = re.compile(r"(?:(?:struct|enum|union) )?petal_\w+")
ATTRIBUTE = re.compile(r"__attribute__\(\((?:[^()]|\([^()]*\))*\)\)\s*")
PARAMETER = re.compile(r"(@[\w.]+(?:, @[\w.]+)*): *(.*)")
ROW = re.compile(r"(\S+(?: \S+)*) {2,}(?=\S)")

# The ranks of petalith(3). Any other header is advanced.
START = ("rings/channel.h", "actors/sched.h", "actors/loan.h", "fabric/actors.h",
         "fabric/client.h", "fabric/router.h", "shm/clock.h", "shm/error.h")


@dataclasses.dataclass
class Item:
    """A declaration, a definition or a macro of a header, with the comment above it."""
    comment: str
    code: str
    body: str = ""


@dataclasses.dataclass
class Header:
    path: str
    module: str
    about: str = ""
    functions: dict[str, Item] = dataclasses.field(default_factory=dict)
    others: list[Item] = dataclasses.field(default_factory=list)

    @property
    def page(self) -> str:
        return "petalith-" + pathlib.PurePath(self.path).stem


def uncomment(comment: str) -> str:
    return re.sub(r"^ \* ?", "", comment[2:-2].lstrip("* "), flags=re.M).strip("\n ")


def split(text: str) -> list[Item]:
    """The top level of a header. A comment before an empty line is an item without code."""
    items: list[Item] = []
    comment, begin, body, depth = "", 0, 0, 0
    for token in TOKEN.finditer(text):
        word, code, inline = token[0], "", ""
        is_first = depth == 0 and not text[begin:token.start()].strip()
        if word.startswith("/*") and is_first:
            begin = token.end()
            if text[token.start() - 1] != "\n" and items:
                items[-1].code += " " + word
            elif text.startswith("\n\n", begin):
                items.append(Item(uncomment(word), ""))
            else:
                comment = uncomment(word)
        elif word.startswith("#") and is_first:
            code = word
        elif word == "{":
            body = token.start() if depth == 0 else body
            depth += 1
        elif word == "}":
            depth -= 1
            if depth == 0 and text[begin:body].rstrip().endswith(")"):
                code, inline = text[begin:body].strip() + ";", text[body:token.end()]
        elif word == ";" and depth == 0:
            code = text[begin:token.end()].strip()
        if code:
            items.append(Item(comment, ATTRIBUTE.sub("", code), inline))
            comment, begin = "", token.end()
    return items


def read(path: pathlib.Path, module: str) -> Header:
    header = Header(f"{path.parent.name}/{path.name}", module)
    items = split(CPLUSPLUS.sub("", path.read_text(encoding="utf-8")))
    titled: dict[str, str] = {}
    shared = ""
    for item in items:
        if title := TITLE.match(item.comment):
            titled.update(dict.fromkeys(re.findall(r"petal_\w+", title[0]), item.comment))
            item.comment = shared = ""
        if function := FUNCTION.match(item.code):
            shared = item.comment or shared
            item.comment = titled.get(function[1], shared)
            header.functions.setdefault(function[1], item)
            continue
        shared = ""
        if item.comment.startswith("DOC:") and not header.about:
            header.about = item.comment
        elif not re.match(r"#(?!define)|#define \w+_H$|static_assert|[\w ]+;$|$", item.code):
            header.others.append(item)
    return header


def escape(text: str) -> str:
    text = text.replace("\\", r"\e").replace("-", r"\-").replace("'", r"\(aq")
    text = text.replace("`", r"\(ga").replace("^", r"\(ha").replace("~", r"\(ti")
    text = re.sub(r"[^\0-\x7f]", lambda found: rf"\[u{ord(found[0]):04X}]", text)
    return re.sub(r"^\.", r"\\&.", text, flags=re.M)


def prose(text: str) -> str:
    text = re.sub(r"(?<![\w\"])@(\w+)", r"\\fI\1\\fR", escape(" ".join(text.split())))
    return re.sub(r"\b(petal_\w+)\(\)", r"\\fB\1\\fR()", text) + "\n"


def literal(text: str) -> str:
    return f".PP\n.EX\n{escape(text.expandtabs())}\n.EE\n"


def indented(text: str) -> str:
    """A list, or a table of two columns, fits any terminal. A picture stays as it is."""
    text = textwrap.dedent(text.expandtabs())
    rows = re.split(r"\n(?=\S)", text)
    if all(re.match(r"(-|\d+\.) ", row) for row in rows):
        return "".join(f".IP {escape(mark)} 4\n{prose(rest)}"
                       for mark, rest in (row.split(" ", 1) for row in rows))
    first = ROW.match(text)
    if not first or re.search(r"\||\+-|--|/\*|\);", text):
        return literal(text)
    column, table = first.end(), ""
    for row in rows:
        lines = row.split("\n")
        if not (tag := ROW.match(row)) or tag.end() != column or "  " in lines[0][column:] or \
                any(len(line) - len(line.lstrip()) != column or "  " in line[column:]
                    for line in lines[1:]):
            return literal(text)
        table += f".TP\n{prose(tag[1])}{prose(row[column:])}"
    return table


def paragraphs(text: str) -> str:
    roff = ""
    for paragraph in re.split(r"\n{2,}", text):
        for is_indented, lines in itertools.groupby(paragraph.splitlines(),
                                                    lambda line: line[:1].isspace()):
            block = "\n".join(lines)
            if is_indented:
                roff += indented(block)
                continue
            # Each result, and each point of a list, begins a line.
            parts = re.split(r"(?<=[.:;])\n(?=- |-(?:PETAL_)?E[A-Z]|(?:\d+|PETAL_\w+): )", block)
            roff += ".PP\n" + ".br\n".join(prose(part) for part in parts)
    return roff


def parse(comment: str) -> tuple[str, dict[str, str], str]:
    """The summary, the parameters, and the remaining text."""
    summary = ""
    if title := SUMMARY.match(comment):
        summary, comment = " ".join(title[1].split()), comment[title.end():]
    parameters, lines = {}, comment.split("\n")
    while lines and (parameter := PARAMETER.match(lines[0])):
        meaning = parameter[2]
        del lines[0]
        while lines and lines[0] and not PARAMETER.match(lines[0]) and \
                not lines[0].startswith("Return:"):
            meaning += " " + lines.pop(0)
        parameters[parameter[1]] = meaning
    return summary, parameters, "\n".join(lines).strip("\n")


def tagged(terms: dict[str, str]) -> str:
    return "".join(f".TP\n{prose(term)}{prose(meaning)}" for term, meaning in terms.items())


def split_results(text: str) -> tuple[str, str]:
    description, _, results = ("\n" + text).partition("\nReturn:")
    return description.strip("\n"), results.lstrip(" ")


def definition(item: Item) -> str:
    summary, fields, text = parse(item.comment)
    about = paragraphs(summary[:1].upper() + summary[1:] + "." * bool(summary))
    about += tagged(fields) + paragraphs(text)
    return literal(item.code) + (f".RS 4\n{about}.RE\n" if about else "")


def section(title: str, roff: str) -> str:
    return f'.SH "{title}"\n' + roff.removeprefix(".PP\n") if roff else ""


def page(name: str, summary: str, version: str, *sections: str) -> str:
    return (".\\\" Generated from the headers of Petalith by docs/reference.py.\n"
            f'.TH {name} 3 "" "Petalith {version}" "Petalith Library Manual"\n'
            ".ds AD l\n.nr HY 0\n.ad l\n.nh\n"
            f".SH NAME\n{escape(name)} \\- {escape(summary.replace('@', ''))}\n"
            + "".join(sections))


def synopsis(header: Header, code: str = "") -> str:
    return section("SYNOPSIS", literal(f'#include "{header.path}"\n\n{code}'.strip()) + paragraphs(
        f"Compile and link with $(pkg-config --cflags --libs {header.module})."))


def see_also(names: list[str]) -> str:
    return section("SEE ALSO", ",\n".join(f".BR {escape(name)} (3)"
                                          for name in dict.fromkeys(names)) + "\n")


def summary_of(name: str, header: Header) -> str:
    return parse(header.functions[name].comment)[0] or f"a function of {header.path}"


def subject_of(header: Header) -> str:
    return parse(header.about)[0] or f"the header {header.path}"


def function_page(name: str, header: Header, types: dict[str, Item], functions: set[str],
                  version: str) -> str:
    item = header.functions[name]
    summary, parameters, text = parse(item.comment)
    text, results = split_results(text)
    description = paragraphs(text)
    if item.body and not summary:
        description += literal(f"{item.code[:-1]}\n{item.body}")
    # The comment of a variant says only what is different.
    if (base := re.match(r"as (petal_\w+)\(\)", summary)) and base[1] in header.functions:
        other = header.functions[base[1]]
        _, inherited, rest = parse(other.comment)
        parameters = {term: meaning for term, meaning in inherited.items()
                      if re.search(rf"\b{term[1:]}[,)]", item.code)} | parameters
        names = re.findall(r"(\w+)[,)]", item.code)
        parameters = dict(sorted(parameters.items(), key=lambda pair: (
            [*names, pair[0][1:]].index(pair[0][1:]))))
        if not results and item.code.split(name)[0] == other.code.split(base[1])[0] and \
                (results := split_results(rest)[1]):
            results = f"As for {base[1]}(): {results}"
    taken = [types[word] for word in dict.fromkeys(TYPE_NAME.findall(item.code)) if word in types]
    named = [word for word in re.findall(r"\bpetal_\w+", item.comment)
             if word in functions and word != name]
    return page(name, summary_of(name, header), version,
                synopsis(header, item.code),
                section("PARAMETERS", tagged(parameters)),
                section("DESCRIPTION", description + paragraphs(
                    f"{header.page}(3) has the rules for all functions of this header.")),
                section("RETURN VALUE", paragraphs(re.sub(r"^one ", "One ", results))),
                section("TYPES", "".join(definition(each) for each in taken)),
                see_also([header.page, *named]))


def listing(rows: list[tuple[str, str]]) -> str:
    return "".join(f".TP\n.BR {escape(name)} (3)\n{prose(text)}" for name, text in rows)


def header_page(header: Header, version: str) -> str:
    _, terms, text = parse(header.about)
    return page(header.page, subject_of(header), version,
                synopsis(header),
                section("DESCRIPTION", tagged(terms) + paragraphs(text)),
                section("FUNCTIONS", listing([(name, summary_of(name, header))
                                              for name in header.functions])),
                section("TYPES AND CONSTANTS", "".join(definition(each) for each in header.others)),
                see_also(["petalith"]))


def index_page(headers: list[Header], version: str) -> str:
    known = {header.path: header for header in headers}

    def rows(paths: Iterable[str]) -> str:
        return listing([(known[path].page, subject_of(known[path]))
                        for path in paths if path in known])

    advanced = sorted(known.keys() - set(START))
    folders = "".join(f'.SS "{folder}/"\n{rows(paths)}' for folder, paths in
                      itertools.groupby(advanced, lambda path: path.split("/")[0]))
    return page("petalith", "channels, rings, actors and replicated queues: the headers", version,
                section("DESCRIPTION", paragraphs(
                    "Each header and each function has a manual page. Most programs need only "
                    "the first few headers. For zero-copy messages between the programs of one "
                    "host, start with petalith-channel(3).")),
                section("START HERE", rows(START)),
                section("ADVANCED", paragraphs(
                    "The building blocks below these interfaces, and patterns on top of them.")
                    + folders))


def main() -> None:
    if len(sys.argv) < 6 or sys.argv[3] != "--module":
        sys.exit(__doc__)
    folder, version = pathlib.Path(sys.argv[1]), sys.argv[2]
    headers, module, words = [], "", iter(sys.argv[3:])
    for word in words:
        if word == "--module":
            module = next(words)
        elif not word.endswith(("_inl.h", "_private.h")):
            headers.append(read(pathlib.Path(word), module))

    types = {found[1] or found[2]: item for header in headers for item in header.others
             if (found := TYPE.match(item.code))}
    functions = {name for header in headers for name in header.functions}
    pages = {"petalith": index_page(headers, version)}
    for header in headers:
        if header.page in pages:
            sys.exit(f"reference.py: {header.path} has the name of another public header")
        pages[header.page] = header_page(header, version)
        for name in header.functions:
            pages[name] = function_page(name, header, types, functions, version)

    folder.mkdir(exist_ok=True)
    for old in folder.glob("petal*.3"):
        old.unlink()
    for name, roff in pages.items():
        (folder / f"{name}.3").write_text(roff, encoding="ascii")


if __name__ == "__main__":
    main()
