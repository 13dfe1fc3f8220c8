"""The user's requirement files, index settings and credentials. Runs only on the user's machine."""

from __future__ import annotations

import configparser
import contextlib
import os
import re
from pathlib import Path

import tools

PROJECT_FILES = ("pyproject.toml", "setup.py", "setup.cfg", "uv.toml")
INDEX_OPTION = r"^\s*(?:-i|-f|--index-url|--extra-index-url|--find-links|--no-index)\b.*$"
# Each of pip's settings, and the variables of uv that take precedence over it.
PIP_SETTINGS = {
    "index-url": ("UV_INDEX_URL", "UV_DEFAULT_INDEX"),
    "extra-index-url": ("UV_EXTRA_INDEX_URL", "UV_INDEX"),
    "find-links": ("UV_FIND_LINKS",),
    "cert": ("SSL_CERT_FILE",),
}
INDEX_VARIABLES = (*PIP_SETTINGS["index-url"], *PIP_SETTINGS["extra-index-url"], "UV_FIND_LINKS")


def read(path: Path) -> str:
    try:
        content = path.read_bytes()
    except OSError:
        return ""
    is_wide = content[:2] in (b"\xff\xfe", b"\xfe\xff")  # as PowerShell writes `pip freeze`
    return re.sub("\r\n?", "\n", content.decode("utf-16" if is_wide else "utf-8-sig", "replace"))


def declares_dependencies(path: Path) -> bool:
    """False for an empty file, and for a pyproject.toml that only configures tools."""
    text = re.sub(r"(?m)(^|\s)#.*", "", read(path))
    if path.name != "pyproject.toml":
        return bool(text.strip()) and (path.name != "uv.lock" or "dependencies" in text)
    project = re.search(r"(?ms)^\s*\[project\](.*?)(?=^\s*\[[a-z\[]|\Z)", text)
    listed = r"""(?m)^\s*(dependencies\s*=\s*\[\s*["']|dynamic\s*=[^]]*["']dependencies)"""
    return bool(project and re.search(listed, project[1])) or "[tool.poetry.dependencies]" in text


def is_package(source: Path) -> bool:
    """True for a pyproject.toml whose project `uv sync` would install, too."""
    text = read(source) if source.name == "pyproject.toml" else ""
    is_built = re.search(r"(?m)^\s*(\[build-system\]|package\s*=\s*true)", text)
    return bool(is_built) and not re.search(r"(?m)^\s*package(-mode)?\s*=\s*false", text)


def installed_name(source: Path) -> str | None:
    """Returns the project's name, if its code or commands are available only once installed."""
    text = read(source) if is_package(source) else ""
    name = re.search(r"""(?m)^\s*name\s*=\s*["']([\w.-]+)""", text)
    is_needed = source.with_name("src").is_dir() or re.search(r"\bscripts\s*[]=]", text)
    return name[1] if name and is_needed else None


def related_files(source: Path, others: list[Path]) -> list[Path]:
    """Returns these files and those that they refer to, which all affect the resolution."""
    found = [source]
    if source.name == "uv.lock":
        found.append(source.with_name("pyproject.toml"))
    found = list(dict.fromkeys(found + others))
    for path in found:
        text = "" if path.name == "uv.lock" or path.suffix == ".whl" else read(path)
        included = re.findall(r"(?m)^\s*(?:-[rc]|--requirement|--constraint)[\s=]*(\S+)", text)
        for word in [*included, "uv.toml", *re.findall(r"[\w./~+-]{1,200}", text)]:
            named = Path(os.path.normpath(path.parent / word))
            files = [named / name for name in PROJECT_FILES]
            if word in included or named.suffix in (".txt", ".in", ".toml", ".whl"):
                files.append(named)
            found += [file for file in files if file not in found and os.path.isfile(file)]
    return found


def index_options(files: list[Path]) -> list[str]:
    return [line for file in files for line in re.findall(INDEX_OPTION, read(file), re.M)]


def index_variables(files: list[Path]) -> dict[str, str]:
    """Returns the indexes of the requirement files and of uv's variables, all as variables."""
    found: dict[str, str] = {}
    for line in index_options([file for file in files if file.suffix != ".lock"]):
        option = re.match(r"\s*(?:-i|--(index-url|extra-index-url))[\s=]*(\S+)", line)
        if option:
            name = PIP_SETTINGS[option[1] or "index-url"][0]
            earlier = found.get(name, "") if option[1] == "extra-index-url" else ""
            found[name] = f"{earlier} {os.path.expandvars(option[2])}".strip()
    return {**found, **{name: os.environ[name] for name in INDEX_VARIABLES if os.environ.get(name)}}


def is_enabled(variable: str) -> bool:
    return os.environ.get(variable, "").lower() in ("1", "true", "t", "yes", "y", "on")


def config_home() -> Path:
    return Path(os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config"))


def uv_config_files() -> list[Path]:
    named = [Path(os.environ["UV_CONFIG_FILE"])] if os.environ.get("UV_CONFIG_FILE") else []
    return [*named, config_home() / "uv/uv.toml", Path("/etc/uv/uv.toml")]


def adopt_pip_settings(files: list[Path]) -> None:
    """uv ignores pip's settings, and would look for private packages on the public index."""
    config = configparser.RawConfigParser(strict=False)
    own = os.environ.get("PIP_CONFIG_FILE", "")
    usual = ["/etc/pip.conf", os.path.expanduser("~/.pip/pip.conf"), config_home() / "pip/pip.conf"]
    with contextlib.suppress(configparser.Error, UnicodeError):
        config.read([] if own == os.devnull else [*map(str, usual), own])
    configured = [file for file in files + uv_config_files() if file.suffix == ".toml"]
    has_default = any(re.search(r"index-url\s*=|default\s*=\s*true", read(f)) for f in configured)
    has_default |= any(re.match(r"\s*(-i|--index-url)", line) for line in index_options(files))
    for key, names in PIP_SETTINGS.items():
        value = os.environ.get("PIP_" + key.upper().replace("-", "_"))
        for section in ("install", "global"):
            value = value or config.get(section, key, fallback=None)
        words = (value or "").split()
        if key == "find-links":  # pip skips a missing directory, whereas uv fails
            words = [word for word in words if "://" in word or os.path.exists(word)]
        is_set = any(map(os.environ.get, names)) or (key == "index-url" and has_default)
        if words and not is_set:
            os.environ[names[0]] = ("," if key == "find-links" else " ").join(words)


def settings() -> list[str]:
    """Returns the settings of uv outside the project that affect a resolution."""
    names = [name for name in os.environ if re.match("UV_(?!OFFLINE|CACHE|HTTP|PYTHON)", name)]
    variables = [f"{name}={os.environ[name]}" for name in sorted(names)]
    return variables + [read(file) for file in uv_config_files()]


def shared_parts(path: str, other: str) -> int:
    return len(Path(os.path.commonpath([path or "/", other or "/"])).parts)


def authenticate(lock: str, files: list[Path]) -> str:
    """Puts the credentials from the user's URLs back into a lock. uv finds the others itself."""
    text = os.path.expandvars("\n".join([*map(read, files), *settings()]))
    known = re.findall(r"(https?://)([^/\s\"']+@)([^/\s\"']+)([^\s\"']*)", text)

    def restore(url: re.Match[str]) -> str:
        matching = [entry for entry in known if (entry[0], entry[2]) == (url[1], url[2])]
        if not matching:
            return url[0]
        best = max(matching, key=lambda entry: shared_parts(entry[3], url[3]))
        return f'url = "{url[1]}{best[1]}{url[2]}{url[3]}'

    return re.sub(r'url = "(https?://)([^/"]+)([^"]*)', restore, tools.redact(lock))
