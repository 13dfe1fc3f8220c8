"""Reads and writes uv's settings, as Python has no TOML parser before 3.11.

Numbers and dates are read as text. The reader leaves validation to uv.
"""

from __future__ import annotations

import json
import re
from typing import Any

STRING = r'"""(?:\\.|[^\\])*?"{3,5}|"(?:\\.|[^"\\])*"|' + r"'''.*?'{3,5}|'[^']*'"
BARE = r"""(?:\d{4}-\d\d-\d\d (?=\d\d:))?[^][{}=,#"'\s]+"""
TOKEN = re.compile(rf"#[^\n]*|({STRING}|{BARE}|\S)", re.S)


def unquote(token: str) -> str:
    def unescape(found: re.Match[str]) -> str:
        return "" if found[1].isspace() else found[0].encode().decode("unicode_escape")

    is_multiline = token[:3] == token[0] * 3
    text = re.sub(r"\A\n", "", token[3:-3]) if is_multiline else token[1:-1]
    return text if token[0] == "'" else re.sub(r"\\(x..|u.{4}|U.{8}|\s+|.)", unescape, text)


def read_key(tokens: list[str], table: Any) -> tuple[Any, str]:
    """Reads a dotted key up to `=` or `]`, and returns its last part and the enclosing table."""
    parts: list[str] = []
    while (token := tokens.pop()) not in ("=", "]"):
        parts += [unquote(token)] if token[0] in "\"'" else filter(None, token.split("."))
    for part in parts[:-1]:
        table = table.setdefault(part, {})
        table = table[-1] if isinstance(table, list) else table
    return table, parts[-1]


def read_value(tokens: list[str]) -> Any:
    token = tokens.pop()
    if token not in ("[", "{"):
        booleans = {"true": True, "false": False}
        return unquote(token) if token[0] in "\"'" else booleans.get(token, token)
    value: Any = [] if token == "[" else {}
    while tokens[-1] not in ("]", "}"):
        if token == "[":
            value.append(read_value(tokens))
        else:
            table, key = read_key(tokens, value)
            table[key] = read_value(tokens)
        if tokens[-1] == ",":
            tokens.pop()
    tokens.pop()
    return value


def parse(text: str) -> dict[str, Any]:
    """Returns {} for a text that it cannot follow."""
    tokens = [token for token in reversed(TOKEN.findall(text)) if token]
    document: dict[str, Any] = {}
    section = document
    try:
        while tokens:
            if tokens[-2:] == ["[", "["]:
                del tokens[-2:]
                table, key = read_key(tokens, document)
                table.setdefault(key, []).append(section := {})
                tokens.pop()
            elif tokens[-1] == "[":
                tokens.pop()
                table, key = read_key(tokens, document)
                section = table.setdefault(key, {})
            else:
                table, key = read_key(tokens, section)
                table[key] = read_value(tokens)
    except (IndexError, AttributeError, TypeError, ValueError):
        return {}
    return document


def inline(value: object) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{inline(k)} = {inline(v)}" for k, v in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(inline, value)) + "]"
    return json.dumps(value, ensure_ascii=False)


def compose(document: dict[str, Any]) -> str:
    return "".join(f"{inline(key)} = {inline(value)}\n" for key, value in document.items())
