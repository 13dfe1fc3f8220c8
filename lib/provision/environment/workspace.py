"""Finds a project's workspace and build settings, as uv does. Runs only on the user's machine."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Any

import sources
import toml
import tools

BUILD_KEY = re.compile(r"(extra-|no-|require-)?build-|config-settings|no-build|(no|only)-binary")
INDEX_KEY = re.compile(r"(extra-|no-)?index|find-links|exclude-newer")


def lookup(table: Any, *keys: str) -> Any:
    for key in keys:
        table = table.get(key, {}) if isinstance(table, dict) else {}
    return table


def manifest(directory: Path, *keys: str) -> Any:
    return lookup(toml.parse(sources.read(directory / "pyproject.toml")), *keys)


def matches(root: Path, key: str, directory: Path) -> bool:
    """A wildcard matches a slash in `exclude`, but not in `members`."""
    character = "." if key == "exclude" else "[^/]"
    wildcards = {"**/": "(.*/)?", "**": ".+", "*": f"{character}*", "?": character}

    def translate(part: re.Match[str]) -> str:
        if part[2]:
            return f"[{'^' if part[1] else ''}{'-'.join(map(re.escape, part[2].split('-')))}]"
        return wildcards.get(part[0], re.escape(part[0]))

    for glob in manifest(root, "tool", "uv", "workspace", key):
        pattern = re.sub(r"\*\*/?|\[(!?)(.[^]]*)]|.", translate, os.path.normpath(glob))
        if re.fullmatch(pattern, str(directory.relative_to(root))):
            return True
    return False


def find_root(project: Path) -> Path:
    """Returns the root of the project's workspace, or the project if it is not a member of one."""
    root = next((path for path in project.parents if (path / "pyproject.toml").is_file()), None)
    own = manifest(project, "tool", "uv")
    if not root or not manifest(project, "project") or "workspace" in own:
        return project
    is_member = matches(root, "members", project) and not matches(root, "exclude", project)
    return root if is_member and own.get("managed", True) else project


def manifests(project: Path) -> list[Path]:
    """Returns the pyproject.toml of the root and of each member; none outside a workspace."""
    root = find_root(project)
    globs = [os.path.normpath(g) for g in manifest(root, "tool", "uv", "workspace", "members")]
    patterns = [f"{glob}/pyproject.toml" for glob in globs if not os.path.isabs(glob)]
    found = sorted(file for pattern in patterns for file in root.glob(pattern))
    return [root / "pyproject.toml", *found] if found else []


def merge(first: Any, second: Any) -> Any:
    if isinstance(first, dict) and isinstance(second, dict):
        return {**second, **first, **{k: merge(first[k], second[k]) for k in first if k in second}}
    return first + second if isinstance(first, list) and isinstance(second, list) else first


def configuration(project: Path) -> Any:
    """Returns the settings of the workspace's root, the user and the system, in that order."""
    files = [toml.parse(sources.read(file)) for file in sources.uv_config_files()]
    if os.environ.get("UV_CONFIG_FILE"):
        return files[0]
    if sources.is_enabled("UV_NO_CONFIG"):
        return {}
    root = find_root(project)
    for path in (root, *root.parents):
        nearest = toml.parse(sources.read(path / "uv.toml")) or manifest(path, "tool", "uv")
        if nearest:
            break
    return merge(nearest, merge(*files))


def build_settings(project: Path) -> dict[str, Any]:
    """Returns the settings that affect how `uv pip install` builds packages, without credentials.

    Extra build dependencies are not locked, so they bring the settings of the indexes along.
    """
    config = configuration(project)
    has_extras = any("extra-build-dependencies" in each for each in (config, lookup(config, "pip")))

    def select(table: dict[str, Any]) -> dict[str, Any]:
        keys = [k for k in table if BUILD_KEY.match(k) or (has_extras and INDEX_KEY.match(k))]
        return {key: table[key] for key in sorted(keys) if key != "build-backend"}

    chosen = select(config)
    if select(lookup(config, "pip")):
        chosen["pip"] = select(config["pip"])
    if sources.is_enabled("UV_NO_BUILD_ISOLATION"):
        chosen["no-build-isolation"] = True
    return toml.parse(tools.redact(toml.compose(chosen)))
