"""Renders conversations with a model's chat template for dstrain, as Transformers does.

The protocol is that of interpreter_request. "setup" comes first, with the templates and special
tokens. "prompt" and "samples" have a conversation, as conversation.py writes it.

A template is an untrusted program. The sandbox limits what it can reach, but not its time or
memory, so this process limits its own.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import json
import re
import resource
import signal
import sys
from collections.abc import Iterator
from datetime import datetime
from typing import Any, Callable, NoReturn

try:
    import jinja2
    import jinja2.ext
    import jinja2.sandbox
    import jinja2.utils
except ImportError:
    sys.exit(3)

CPU_SECONDS = 3  # for one rendering
MEMORY_BYTES = 1 << 30
MOST_CHARACTERS = 1 << 23  # for one conversation
MOST_SHAPES = 1024  # of conversations, whose verification is remembered
ROLES = ("system", "developer", "user", "assistant", "tool")
BOOKKEEPING = ("role", "id", "tool_call_id", "thinking")  # fields of a message that may be omitted
THINK, END_THINK = "<think>", "</think>"
OPENING = re.compile(rf"{THINK}\s*({END_THINK}\s*)?$")  # in a generation prompt
OTHER_TEMPLATE = "set data.template to a template that renders it"

Chat = dict[str, Any]


class InputError(Exception):
    """An error whose text is a complete message."""


class GenerationTag(jinja2.ext.Extension):
    """Accepts {% generation %} blocks, with which some templates mark the answers."""

    tags = {"generation"}  # noqa: RUF012

    def parse(self, parser: Any) -> Any:
        next(parser.stream)
        return jinja2.nodes.Scope(parser.parse_statements(("name:endgeneration",), True))


class Namespace(jinja2.utils.Namespace):
    """Refuses names with which a template could replace the object's special attributes."""

    def __init__(self, /, *args: Any, **kwargs: Any) -> None:
        super().__init__()
        for name, value in dict(*args, **kwargs).items():
            self[name] = value

    def __setitem__(self, name: str, value: Any) -> None:
        if str(name).startswith("_"):
            raise jinja2.sandbox.SecurityError(f"a namespace cannot have the attribute {name!r}")
        jinja2.utils.Namespace.__setitem__(self, name, value)


class Dict:
    """Builds dictionaries, without giving a template the type and its methods."""

    def __call__(self, /, *args: Any, **kwargs: Any) -> dict[Any, Any]:
        return dict(*args, **kwargs)

    def fromkeys(self, *args: Any) -> dict[Any, Any]:
        return dict.fromkeys(*args)


def check_sandbox(environment: Any) -> None:
    """Looks for the fixes of 3.1.5 and 3.1.6, which distributions add to older versions."""
    text = environment.from_string("{{ ('{0.__class__}' | attr('format'))(0) }}")
    with contextlib.suppress(jinja2.TemplateError):
        if hasattr(environment, "wrap_str_format") and not text.render():
            return
    raise InputError(
        f"Jinja2 {jinja2.__version__} has known sandbox escapes, and a chat template is untrusted "
        f"code; upgrade it with `{sys.executable} -m pip install 'jinja2>=3.1.6'`, or "
        "reinstall dstrain's wheel with the extra [jinja2]"
    )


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


def answers(chat: Chat) -> list[int]:
    """The first message is no answer, because templates cannot render an empty conversation."""
    found = enumerate(chat["messages"])
    return [i for i, m in found if i and m["role"] == "assistant" and m.get("weight") != 0]


def calls(chat: Chat) -> list[Chat]:
    found = (call for message in chat["messages"] for call in message.get("tool_calls", []))
    return [call.get("function", call) for call in found]


def encode_arguments(chat: Chat) -> None:
    for call in calls(chat):
        call["arguments"] = to_json(call["arguments"])


def wrap_functions(chat: Chat) -> None:
    for items in [chat.get("tools", []), *(m.get("tool_calls", []) for m in chat["messages"])]:
        items[:] = [f if "function" in f else {"type": "function", "function": f} for f in items]


def rename_developer(chat: Chat) -> None:
    for message in chat["messages"]:
        message["role"] = "system" if message["role"] == "developer" else message["role"]


def add_content(value: str | None, chat: Chat) -> None:
    for message in chat["messages"]:
        if "tool_calls" in message:
            message["content"] = message.get("content") or value


# Templates disagree about these spellings of the same conversation.
Spelling = tuple[Callable[[Chat], None], ...]
CHANGES = (encode_arguments, wrap_functions, rename_developer)
CHANGES += (functools.partial(add_content, ""), functools.partial(add_content, None))
SPELLINGS = [s for n in range(len(CHANGES)) for s in itertools.combinations(CHANGES, n)]


def respelled(text: str, spelling: Spelling) -> Chat:
    chat: Chat = json.loads(text)
    for change in spelling:
        change(chat)
    return chat


class Probe:
    """A copy of a conversation with a unique marker in place of each text, which shows what a
    template omits. Conversations of the same shape have the same copy."""

    def __init__(self, chat: Chat) -> None:
        self.expected: list[tuple[str, str, bool]] = []  # marker, description, is essential
        self.chat: Chat = json.loads(json.dumps(chat))
        trained = answers(chat)
        del self.chat["messages"][max(trained, default=0) + 1 :]
        for tool in self.chat.get("tools", []):
            tool.get("function", tool)["name"] = self.marker("the definitions in 'tools'")
        for document in self.chat.get("documents", []):
            if isinstance(document, dict) and document.get("text"):
                document["text"] = self.marker("'documents'")
        for i, message in enumerate(self.chat["messages"]):
            self.mark_message(message, f"message {i + 1}", i in trained)

    def marker(self, description: str | None, essential: bool = False) -> str:
        marker = f"marker{len(self.expected)}x"
        self.expected += [(marker, description, essential)] if description else []
        return marker if description else "text"

    def mark_message(self, message: Chat, name: str, trained: bool) -> None:
        """Templates omit the reasoning of earlier turns on purpose."""
        reasoning = "the reasoning of answers" if trained else None
        for key, text in list(message.items()):
            if key in BOOKKEEPING or not isinstance(text, str) or not text.strip():
                continue
            if key == "reasoning_content":
                message[key] = message["thinking"] = self.marker(reasoning)
            elif key == "content" and "tool_calls" in message:
                message[key] = self.marker("the text that accompanies tool calls")
            elif key == "content" and trained:
                message[key] = self.marker(f"the answer in {name}", True)
            elif key == "content":
                message[key] = self.marker(f"messages of the role {message['role'][:40]!r}")
            elif key != "name" or message["role"] != "tool":
                message[key] = self.marker(f"the field {key[:40]!r} of messages")
            if key == "content" and END_THINK in text and message["role"] == "assistant":
                message[key] = f"{THINK}\n{self.marker(reasoning)}\n{END_THINK}\n\n{message[key]}"
        for call in calls({"messages": [message]}):
            call["name"] = self.marker(f"a tool call in {name}", True)
            if call["arguments"]:
                call["arguments"] = {"markerkey": self.marker(f"a tool call in {name}", True)}

    def losses(self, samples: list[list[str]]) -> set[str]:
        text = "".join(itertools.chain(*samples)).lower()
        lost = [entry for entry in self.expected if entry[0] not in text]
        for _, description, essential in lost:
            if essential:
                raise InputError(f"the chat template omits {description}; {OTHER_TEMPLATE}")
        if "{'markerkey'" in text:
            raise InputError("the chat template prints the arguments of a tool call as Python")
        return {f"the chat template omits {description}" for _, description, _ in lost}


def continuation(before: str, after: str, message: Chat) -> str | None:
    """Returns what the model must generate after the prompt `before`, or None. Some templates
    remove the reasoning from every message, although the model writes it."""
    opening = None if after.startswith(before) else OPENING.search(before)
    start = opening.start() if opening else len(before)
    if not after.startswith(before[:start]):
        return None
    answer, content = after[start:].rstrip(), message.get("content") or ""
    thought = content[: len(content) - len(content.rpartition(END_THINK)[2].lstrip())]
    if not opening:
        removed = END_THINK in thought and END_THINK not in answer
        return thought + answer.lstrip() if removed else answer
    if END_THINK not in thought:
        thought = f"{message.get('reasoning_content', '').strip()}\n{END_THINK}\n\n"
    else:
        thought = thought.lstrip().removeprefix(THINK).lstrip()
    return ("" if opening[1] else thought) + answer.rpartition(END_THINK)[2].lstrip()


class Renderer:
    def __init__(self, setup: dict[str, Any]) -> None:
        environment = jinja2.sandbox.ImmutableSandboxedEnvironment(
            trim_blocks=True,
            lstrip_blocks=True,
            extensions=[GenerationTag, jinja2.ext.loopcontrols],
        )
        check_sandbox(environment)
        environment.filters["tojson"] = to_json
        environment.globals["raise_exception"] = raise_exception
        environment.globals.update(dict=Dict(), namespace=Namespace)
        # The time stands still, so that the renderings of one conversation agree.
        environment.globals["strftime_now"] = datetime.now().strftime
        self.tokens = setup["tokens"]
        self.verified: dict[str, tuple[Spelling, list[str]]] = {}  # by the text of a probe
        with time_limit():
            self.templates = {
                name: environment.from_string(text) for name, text in setup["templates"].items()
            }

    def render(self, chat: Chat, messages: list[Any], prompt: bool = False) -> str:
        name = "tool_use" if "tools" in chat and "tool_use" in self.templates else "default"
        variables = {key: chat.get(key) for key in ("tools", "documents")}
        variables.update(self.tokens, **chat.get("chat_template_kwargs", {}))
        with time_limit():
            text: str = self.templates[name].render(
                variables, messages=messages, add_generation_prompt=prompt
            )
        check_size(len(text))
        return text

    def prompt(self, chat: Chat) -> str:
        return self.render(chat, chat["messages"], prompt=True)

    def answer(self, chat: Chat, i: int, before: str) -> str:
        messages = chat["messages"]
        after = self.render(chat, messages[: i + 1])
        answer = continuation(before, after, messages[i])
        if answer is None and after.startswith(before.rstrip()):
            raise InputError(
                "the chat template's generation prompt ends with white space that does not "
                f"precede the answer in message {i + 1}; check the template for trailing "
                "spaces and blank lines"
            )
        if answer is None:  # Mistral's templates move the system prompt as messages are added
            alone = [{"role": "user", "content": "?"}, messages[i]]
            bare = {key: chat[key] for key in chat if key == "chat_template_kwargs"}
            before, after = self.render(bare, alone[:1], prompt=True), self.render(bare, alone)
            answer = continuation(before, after, messages[i])
        if answer is None:
            raise InputError(
                f"cannot find the answer in message {i + 1}, because the chat template does "
                "not render it as a continuation of the generation prompt; set data.template "
                "to a template that does"
            )
        return answer

    def split(self, chat: Chat) -> list[list[str]]:
        """Each sample alternates between context and answers."""
        whole = self.render(chat, chat["messages"])
        samples: list[list[str]] = []
        parts: list[str] = []
        done, size = 0, len(whole)
        for i in answers(chat):
            before = self.render(chat, chat["messages"][:i], prompt=True)
            answer = self.answer(chat, i, before)
            if len(before) >= done and whole.startswith(before + answer):
                parts += [whole[done : len(before)], answer]
                done = len(before) + len(answer)
            else:
                samples.append([before, answer])
                size += len(before) + len(answer)
                check_size(size)
        if parts or not samples:
            samples.append([*parts, whole[done:]])
        return samples

    def knows_role(self, chat: Chat, role: str) -> bool:
        """Most templates print any role, so a role is known if it is treated differently."""
        messages = chat["messages"]
        other = [{**m, "role": role + "marker"} if m["role"] == role else m for m in messages]
        own = self.render(chat, messages).lower()
        try:
            text = self.render(chat, other).lower()
        except InputError:
            return True
        return text.replace(role.lower() + "marker", role.lower()) != own

    def ignored_arguments(self, chat: Chat, samples: list[list[str]]) -> Iterator[str]:
        given = chat.get("chat_template_kwargs", {})
        for key, value in given.items():
            other = {**given, key: not value if isinstance(value, bool) else None}
            with contextlib.suppress(Exception):  # then the template has read it
                if self.split({**chat, "chat_template_kwargs": other}) == samples:
                    yield f"the chat template ignores the argument {key[:40]!r}"

    def verify(self, probe: Probe, text: str) -> tuple[Spelling, list[str]]:
        """Returns the first spelling that loses the least, and warnings about what it loses."""
        errors, results, tried = [], [], set()
        for spelling in SPELLINGS:
            chat = respelled(text, spelling)
            if json.dumps(chat) in tried:
                continue
            tried.add(json.dumps(chat))
            try:
                samples = self.split(chat)
                losses = probe.losses(samples)
            except Exception as error:
                errors.append(error)
                continue
            results.append((spelling, [*sorted(losses), *self.ignored_arguments(chat, samples)]))
            if not losses:
                break
        if not results:
            raise min(errors, key=lambda error: not isinstance(error, InputError))
        return min(results, key=lambda result: len(result[1]))

    def samples(self, chat: Chat) -> dict[str, Any]:
        for number, message in enumerate(chat["messages"], 1):
            if message["role"] not in ROLES and not self.knows_role(chat, message["role"]):
                raise InputError(
                    f"message {number} has the unknown role {message['role'][:40]!r}; "
                    f"use one of {', '.join(ROLES)}"
                )
        if not answers(chat):
            return {"samples": self.split(chat), "notes": []}
        probe = Probe(chat)
        text = json.dumps(probe.chat)
        if text not in self.verified:
            if len(self.verified) == MOST_SHAPES:
                self.verified.clear()
            self.verified[text] = self.verify(probe, text)
        spelling, notes = self.verified[text]
        end = self.tokens.get("eos_token")
        if end and any(end in (message.get("content") or "") for message in chat["messages"]):
            notes = [*notes, f"messages contain {end}, which becomes the end token and not text"]
        return {"samples": self.split(respelled(json.dumps(chat), spelling)), "notes": notes}


def explain(error: Exception) -> str:
    if isinstance(error, InputError):
        return str(error)
    if isinstance(error, MemoryError):
        return f"the chat template needs more than {MEMORY_BYTES >> 20} MiB of memory"
    if isinstance(error, jinja2.TemplateSyntaxError):
        return f"syntax error in line {error.lineno} of the chat template: {error.message}"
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
