"""Renders conversations with a model's chat template for dstrain, as Transformers does.

Each line of standard input is a request: a verb, a space, and a JSON object. "setup" comes first,
with the templates and special tokens. "prompt" and "samples" have a conversation. Each reply is one
line with a JSON object, which has the member "result" or "error".

A template is an untrusted program. The sandbox limits what it can reach, but not its time or
memory, so this process limits its own.
"""

from __future__ import annotations

import contextlib
import json
import resource
import signal
import sys
from collections.abc import Iterator
from datetime import datetime
from typing import Any, NoReturn

try:
    import jinja2
    import jinja2.ext
    import jinja2.sandbox
except ImportError:
    sys.exit(3)

CPU_SECONDS = 3  # for one rendering
MEMORY_BYTES = 1 << 30
MOST_CHARACTERS = 1 << 23  # for one conversation
ROLES = ("system", "developer", "user", "assistant", "tool")


class InputError(Exception):
    """An error whose text is a complete message."""


class GenerationTag(jinja2.ext.Extension):
    """Accepts {% generation %} blocks, with which some templates mark the answers."""

    tags = {"generation"}  # noqa: RUF012

    def parse(self, parser: Any) -> Any:
        next(parser.stream)
        return jinja2.nodes.Scope(parser.parse_statements(("name:endgeneration",), True))


@contextlib.contextmanager
def time_limit() -> Iterator[None]:
    """SIGPROF ends the process, even during one long operation such as a huge power."""
    signal.setitimer(signal.ITIMER_PROF, CPU_SECONDS)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)


def raise_exception(message: str) -> NoReturn:
    raise InputError(f"the chat template rejects the conversation: {message}")


def to_json(
    value: Any,
    ensure_ascii: bool = False,
    indent: int | None = None,
    separators: tuple[str, str] | None = None,
    sort_keys: bool = False,
) -> str:
    """Unlike Jinja2's own filter, this keeps the order of keys and does not escape HTML."""
    return json.dumps(
        value, ensure_ascii=ensure_ascii, indent=indent, separators=separators, sort_keys=sort_keys
    )


def check_size(characters: int) -> None:
    if characters > MOST_CHARACTERS:
        raise InputError(f"the chat template produces more than {MOST_CHARACTERS} characters")


def read_messages(record: dict[str, Any]) -> tuple[list[Any], int]:
    """Returns the messages, and the index of the first one that may be an answer to train on."""
    if isinstance(record.get("messages"), list):
        messages, first = record["messages"], 0
    else:
        messages, first = record["prompt"] + record["completion"], len(record["prompt"])
    if not messages:
        raise InputError("the conversation has no messages")
    for number, message in enumerate(messages, 1):
        if not isinstance(message, dict) or not isinstance(message.get("role"), str):
            raise InputError(f"message {number} must be an object with the string 'role'")
        content = message.get("content")
        if not isinstance(content, str) and not (content is None and message.get("tool_calls")):
            raise InputError(f"message {number} must have the string 'content'")
    return messages, max(first, 1)  # templates cannot render an empty conversation


class Renderer:
    def __init__(self, setup: dict[str, Any]) -> None:
        environment = jinja2.sandbox.ImmutableSandboxedEnvironment(
            trim_blocks=True,
            lstrip_blocks=True,
            extensions=[GenerationTag, jinja2.ext.loopcontrols],
        )
        environment.filters["tojson"] = to_json
        environment.globals["raise_exception"] = raise_exception
        # The time stands still, so that the renderings of one conversation agree.
        environment.globals["strftime_now"] = datetime.now().strftime
        self.tokens = setup["tokens"]
        self.source = "".join(setup["templates"].values())
        with time_limit():
            self.templates = {
                name: environment.from_string(text) for name, text in setup["templates"].items()
            }

    def render(self, record: dict[str, Any], messages: list[Any], prompt: bool = False) -> str:
        tools = record.get("tools")
        name = "tool_use" if tools is not None and "tool_use" in self.templates else "default"
        with time_limit():
            text: str = self.templates[name].render(
                messages=messages,
                tools=tools,
                documents=record.get("documents"),
                add_generation_prompt=prompt,
                **self.tokens,
            )
        check_size(len(text))
        return text

    def prompt(self, record: dict[str, Any]) -> str:
        return self.render(record, read_messages(record)[0], prompt=True)

    def check_message(self, number: int, message: dict[str, Any]) -> None:
        """Most templates accept any role, and drop the fields that they do not know."""
        role = message["role"]
        named = f"'{role}'" in self.source or f'"{role}"' in self.source
        if role not in ROLES and (role.lower() in ROLES or not named):
            raise InputError(
                f"message {number} has the unknown role {role[:40]!r}; "
                f"use one of {', '.join(ROLES)}"
            )
        if message.get("tool_calls") and "tool_calls" not in self.source:
            raise InputError(
                f"message {number} has 'tool_calls', which the chat template ignores; write the "
                "calls in 'content', or set data.template to a template that renders them"
            )

    def samples(self, record: dict[str, Any]) -> list[list[str]]:
        """Each sample alternates between context and answers."""
        messages, first = read_messages(record)
        for number, message in enumerate(messages, 1):
            self.check_message(number, message)
        whole = self.render(record, messages)
        samples: list[list[str]] = []
        parts: list[str] = []
        done, size = 0, len(whole)
        for i in range(first, len(messages)):
            if messages[i]["role"] != "assistant" or messages[i].get("weight") == 0:
                continue
            before = self.render(record, messages[:i], prompt=True)
            after = whole if i + 1 == len(messages) else self.render(record, messages[: i + 1])
            if not after.startswith(before) and after.startswith(before.rstrip()):
                raise InputError(
                    "the chat template's generation prompt ends with white space that does not "
                    f"precede the answer in message {i + 1}; check the template for trailing "
                    "spaces and blank lines"
                )
            if not after.startswith(before):
                raise InputError(
                    f"cannot find the answer in message {i + 1}, because the chat template does "
                    "not render it as a continuation of the generation prompt; set data.template "
                    "to a template that does"
                )
            answer = after[len(before) :].rstrip()
            if len(before) >= done and whole.startswith(before + answer):
                parts += [whole[done : len(before)], answer]
                done = len(before) + len(answer)
            else:
                samples.append([before, answer])
                size += len(after)
                check_size(size)
        if parts or not samples:
            samples.append([*parts, whole[done:]])
        return samples


def explain(error: Exception) -> str:
    if isinstance(error, InputError):
        return str(error)
    if isinstance(error, MemoryError):
        return f"the chat template needs more than {MEMORY_BYTES >> 20} MiB of memory"
    if isinstance(error, jinja2.TemplateSyntaxError):
        return f"syntax error in line {error.lineno} of the chat template: {error.message}"
    if isinstance(error, json.JSONDecodeError):
        return f"invalid JSON: {error.msg}"
    return f"the chat template failed with {type(error).__name__}: {error}"


def main() -> None:
    signal.signal(signal.SIGPROF, signal.SIG_DFL)
    with contextlib.suppress(ValueError, OSError):  # the hard limit is lower already
        resource.setrlimit(resource.RLIMIT_AS, (MEMORY_BYTES, MEMORY_BYTES))
    for line in sys.stdin.buffer:
        verb, _, text = line.partition(b" ")
        try:
            request = json.loads(text)
            result: Any = ""
            if verb == b"setup":
                renderer = Renderer(request)
            else:
                result = (renderer.prompt if verb == b"prompt" else renderer.samples)(request)
            reply = {"result": result}
        except Exception as error:
            reply = {"error": explain(error)[:500]}
        print(json.dumps(reply), flush=True)


if __name__ == "__main__":
    main()
