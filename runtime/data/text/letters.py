#!/usr/bin/env python3
"""Writes letters_table.h from the Unicode data that Python has: ./letters.py >letters_table.h"""
import textwrap
import unicodedata

JOINERS = (0x200C, 0x200D)  # within words of Persian and of Indian scripts


def category(code):
    return unicodedata.category(chr(code))[0]


def ranges(belongs):
    found = []
    for code in filter(belongs, range(0x80, 0x110000)):
        if found and found[-1][1] == code - 1:
            found[-1][1] = code
        else:
            found.append([code, code])
    return found


def small(code):
    """One character for all cases of a letter: case folding, which unites both sigmas, or else lower case."""
    letter = chr(code)
    folded = letter.casefold()
    return ord(folded if len(folded) == 1 else letter.lower()[0])


def changes():
    """(letter, what it becomes): never longer in UTF-8, so that texts can be changed in place."""
    for code in range(0x80, 0x110000):
        if category(code) in "LNS" and small(code) != code:
            longer = len(chr(small(code)).encode()) > len(chr(code).encode())
            yield (small(code), code) if longer else (code, small(code))


def runs(pairs):
    """[first, last, step, distance] of letters that all change by the same distance."""
    found = []
    for code, to in sorted(pairs):
        last = found[-1] if found else None
        step = code - last[1] if last else 0
        if last and last[3] == to - code and (step == last[2] or (last[0] == last[1] and step <= 2)):
            last[1:3] = code, step
        else:
            found.append([code, code, 1, to - code])
    return found


def table(kind, name, rows):
    print(f"\nstatic const {kind} {name}[] = {{")
    text = " ".join("{" + ",".join(f"{n:#x}" if n > 9 else str(n) for n in row) + "}," for row in rows)
    print(textwrap.indent(textwrap.fill(text, 92, break_on_hyphens=False), "\t"))
    print("};")


print(f"/* Unicode {unicodedata.unidata_version}, written by letters.py. */\n/* clang-format off */")
table("struct range", "letters", ranges(lambda code: category(code) in "LN"))
table("struct range", "numbers", ranges(lambda code: category(code) == "N"))
table("struct range", "marks", ranges(lambda code: category(code) == "M" or code in JOINERS))
table("struct run", "capitals", runs(changes()))
