"""Turns records of any known layout into conversations in the layout of Transformers.

The protocol is that of interpreter_request. "setup" comes first, with the members of struct
conversation_roles. "read" has a record, and "summary" follows the last one; conversation.h
describes their results.
"""

from __future__ import annotations

import json
import sys
from typing import Any

Record = dict[str, Any]

ROLES = {
    **{name: name for name in ("system", "developer", "user", "assistant", "tool")},
    **dict.fromkeys(("gpt", "chatgpt", "model", "bot", "chatbot", "ai"), "assistant"),
    **dict.fromkeys(("function", "observation", "function_response"), "tool"),
    "function_call": "assistant",
    "human": "user",
}
QUESTIONS = ("instruction", "question", "prompt", "query", "problem", "user", "human")
CONTEXTS = ("input", "context", "passage")
ANSWERS = ("output", "response", "answer", "completion", "assistant", "solution", "target", "reply")
PAIRS = (
    ("chosen", "rejected"),
    ("chosen_messages", "rejected_messages"),
    ("preferred_output", "non_preferred_output"),
)
SYSTEMS = ("system", "system_prompt", "system_instruction", "systeminstruction")
CONTENTS = ("content", "parts", "message", "text")  # of a message
INSTANCE = "instances.0."  # the path to the input and output in Self-Instruct
MEDIA = ("image", "images", "video", "videos", "audio", "audios")
METADATA = ("id", "idx", "uuid", "url", "source", "category", "type", "license", "metadata")
REASONING = ("reasoning_content", "thinking", "reasoning")
ARGUMENTS = ("tools", "functions", "documents", "chat_template_kwargs")  # of the template
WEIGHTS = ("weight", "loss_weight", "train", "training", "loss")
PROSE = 40  # characters
MOST_FIELDS = 20  # that are listed as unused
ASSIGN = "assign the roles with data.user and data.assistant"
MARKED_BAD = "skipping answers that are marked as bad or have the weight 0"


class InputError(Exception):
    """An error whose text is a complete message."""


class RolesError(InputError):
    """The recipe must assign the roles of a record's fields."""


def listed(names: Any) -> str:
    return ", ".join(f"'{name[:40]}'" for name in list(names)[:12])


def decoded(value: Any, name: str) -> Any:
    """Tables and OpenAI's formats store objects as strings, sometimes twice over."""
    try:
        while isinstance(value, str):
            value = json.loads(value) if value.strip() else None
    except ValueError as error:
        raise InputError(f"'{name}' is a string, but not valid JSON: {error}") from None
    return value


def objects(value: Any, name: str) -> list[Record]:
    value = decoded(value, name) or []
    items = [decoded(item, name) for item in (value if isinstance(value, list) else [value])]
    if not all(isinstance(item, dict) for item in items):
        raise InputError(f"'{name}' must be a list of objects")
    return items


def without_nulls(value: Any) -> Any:
    """Hugging Face Datasets gives each object the members of all the others, as nulls."""
    if isinstance(value, list):
        return [without_nulls(item) for item in value]
    if not isinstance(value, dict):
        return value
    return {k: without_nulls(v) for k, v in value.items() if v is not None or k == "default"}


def is_turn(value: Any) -> bool:
    if not isinstance(value, dict) or not value:
        return False
    return "role" in value or {"from", "value"} <= value.keys() or value.keys() <= ROLES.keys()


def is_two(value: Any) -> bool:
    return isinstance(value, list) and len(value) == 2


def turns_of(value: Any) -> list[Any] | None:
    """Returns the value as a list of messages, or None if it is something else."""
    if isinstance(value, dict) and "messages" in value:  # OpenAI's preference format
        value = value["messages"]
    return value if isinstance(value, list) and value and is_turn(value[0]) else None


def read_call(call: Record) -> Record:
    call = {key: value for key, value in call.items() if value is not None}
    function = call.get("function", call)
    if not isinstance(function, dict) or not isinstance(function.get("name"), str):
        raise InputError("a tool call has no 'name'")
    function["arguments"] = decoded(function.get("arguments"), "arguments") or {}
    if not isinstance(function["arguments"], dict):
        raise InputError("the 'arguments' of a tool call must be an object")
    return call


def wrapped(functions: list[Record]) -> list[Record]:
    return [{"type": "function", "function": function} for function in functions]


def join_parts(message: Record) -> None:
    texts = []
    for part in message["content"]:
        part = {"text": part} if not isinstance(part, dict) else without_nulls(part)
        untyped = "text" if part.keys() & {"text", "value"} else next(iter(part), "text")
        kind = "thinking" if part.get("thought") is True else str(part.get("type", untyped))
        text = part.get("text", part.get("value", part.get(kind)))
        if kind in ("text", "input_text", "output_text") and isinstance(text, str):
            texts.append(text)
        elif kind in REASONING and isinstance(text, str):
            message[REASONING[0]] = message.get(REASONING[0], "") + text
        elif kind == "tool_call":
            message.setdefault("tool_calls", []).extend(wrapped(objects(text, kind)))
        elif kind == "text":
            raise InputError("it has a part without the string 'text'")
        else:
            raise InputError(f"it has a part of type {listed([kind])}, but only text is supported")
    message["content"] = "".join(texts)


def read_message(turn: Any, notes: set[str]) -> Record:
    if not isinstance(turn, dict) or not isinstance(turn.get("role", turn.get("from")), str):
        raise InputError("expected an object with the string 'role' or 'from'")
    names = {"from": "role", "value": "content"} if "role" not in turn else {}
    message = {names.get(key, key): value for key, value in turn.items() if value is not None}
    role = message["role"].lower().replace("-", "_")
    message["role"] = ROLES.get(role, message["role"])
    if content := next((key for key in CONTENTS if key in message), None):
        message["content"] = message.pop(content)
    if isinstance(message.get("content"), list):
        join_parts(message)
    if role == "function_call":
        message["function_call"] = message.pop("content", None)
    calls = objects(message.pop("tool_calls", None), "tool_calls")
    calls += wrapped(objects(message.pop("function_call", None), "function_call"))
    if calls:
        message["tool_calls"] = [read_call(call) for call in calls]
    if not isinstance(message.get("content", "" if calls else None), str):
        raise InputError("it must have the string 'content'")
    reasoning = [message.pop(key) for key in REASONING if key in message]
    if any(reasoning):  # templates read either name
        message["reasoning_content"] = message["thinking"] = next(filter(None, reasoning))
    for key in WEIGHTS:
        weight = message.pop(key, 1)
        if message["role"] == "assistant" and weight not in (0, 1):
            raise InputError(f"'{key}' is {weight!r:.40}, but only 0 and 1 are supported")
        if message["role"] == "assistant" and weight == 0:
            notes.add(MARKED_BAD)
            return {**{k: v for k, v in message.items() if k not in WEIGHTS}, "weight": 0}
    return message


def split_turn(turn: Record) -> list[Record]:
    """Puts the prompt first, because programs that write JSON may sort the keys."""
    places = {"system": 0, "developer": 0, "user": 1}
    names = sorted(turn, key=lambda name: places.get(ROLES[name], 2))
    return [{"role": name, "content": turn[name]} for name in names]


def read_messages(turns: list[Any], notes: set[str]) -> list[Record]:
    messages = []
    for number, turn in enumerate(turns, 1):
        both = is_turn(turn) and turn.keys() <= ROLES.keys()  # {"human": ..., "assistant": ...}
        try:
            for one in split_turn(turn) if both else [turn]:
                messages.append(read_message(one, notes))
        except InputError as error:
            raise InputError(f"message {number}: {error}") from None
    return messages


def as_text(value: Any, name: str) -> str:
    if isinstance(value, list):
        return "\n".join(as_text(item, name) for item in value)
    if isinstance(value, dict):
        raise InputError(f"'{name}' is an object; name one of its fields, as in '{name}.text'")
    return "" if value is None else str(value)


def system_text(value: Any) -> str:
    """Gemini and Bedrock store the system prompt as a list of parts."""
    if isinstance(value, dict):
        value = value.get("parts", value.get("text", value))
    if isinstance(value, list):
        return "\n".join(system_text(part) for part in value)
    return as_text(value, "system")


def is_prose(name: str, value: Any) -> bool:
    if name.lower() in ("choices", "options"):
        return bool(value)
    if name.lower().rpartition("_")[2] in METADATA or not isinstance(value, str):
        return False
    return len(value) >= PROSE and (" " in value or not value.isascii())


class Fields:
    """A record that remembers which of its fields were read."""

    def __init__(self, record: Record) -> None:
        self.record = record
        self.used: set[str] = set()
        for name, value in record.items():  # a table stores a list of messages as a string
            if isinstance(value, str) and name in ("messages", "conversations", "conversation"):
                record[name] = decoded(value, name)

    def named(self, names: tuple[str, ...]) -> list[str]:
        """Returns the unread fields that have one of the names, in any case."""
        found = {k: k.lower().strip() for k in self.record if k not in self.used}
        return [key for name in names for key in found if found[key] in (name, INSTANCE + name)]

    def take(self, name: str) -> Any:
        """Raises KeyError if there is no such field. A dot selects a member or a list item."""
        value: Any = self.record
        keys = [name] if name in value else name.split(".")
        for key in keys:
            if isinstance(value, list):
                value = {str(index): item for index, item in enumerate(value)}
            value = (value if isinstance(value, dict) else {})[key]
        self.used.add(keys[0])
        return value

    def take_any(self, *names: str) -> Any:
        return next(filter(None, [self.take(key) for key in self.named(names)]), None)

    def unused(self) -> Record:
        return {k: v for k, v in self.record.items() if k not in self.used and v not in (None, "")}


class Reader:
    def __init__(self, setup: Record) -> None:
        self.given = {role: setup[role] for role in ("user", "assistant")}
        self.guess, self.pairs = setup["guess"], setup["pairs"]
        self.found: dict[str, dict[str, None]] = {"user": {}, "assistant": {}, "unused": {}}
        self.notes: set[str] = set()

    def side(self, fields: Fields, names: list[str], role: str) -> list[Record]:
        """Returns the messages in the fields. Texts are joined into one message."""
        turns, texts = [], []
        for name in names:
            try:
                value = fields.take(name)
            except KeyError:
                continue
            self.found[role][name] = None
            if found := turns_of(value) or turns_of([value]):
                turns += found
            elif isinstance(value, list) and len(value) > 1 and role == "assistant":
                raise InputError(f"'{name}' has {len(value)} answers; keep one of them")
            elif as_text(value, name).strip():
                texts.append(as_text(value, name))
        turns += [{"role": role, "content": "\n\n".join(texts)}] if texts else []
        return read_messages(turns, self.notes)

    def find_user(self, fields: Fields, lists: list[str]) -> list[str]:
        questions = [name for name in lists if name not in fields.used][:1]
        questions = questions or fields.named(QUESTIONS) or fields.named(CONTEXTS[:1])
        if len(questions) > 1:
            raise RolesError(f"each of {listed(questions)} could be the question; {ASSIGN}")
        return questions and questions + [n for n in fields.named(CONTEXTS) if n not in questions]

    def add_instance(self, fields: Fields) -> None:
        """Makes the members of the first instance fields of the record, if it has the answer."""
        answers = self.given["assistant"] or fields.named(ANSWERS)
        if "instances" not in fields.record or not all(n.startswith(INSTANCE) for n in answers):
            return
        first, *others = objects(fields.take("instances"), "instances") or [{}]
        fields.record.update({INSTANCE + key: value for key, value in first.items()})
        if others:
            self.notes.add("using only the first of several 'instances'; give each its own record")

    def read_table(self, fields: Fields, lists: list[str]) -> list[Record] | None:
        self.add_instance(fields)
        fields.used.update(self.given["user"] + self.given["assistant"])
        assistant = self.given["assistant"] or fields.named(ANSWERS)
        if not self.given["assistant"] and len(assistant) > 1:
            raise RolesError(f"each of {listed(assistant)} could be the answer; {ASSIGN}")
        answer = self.side(fields, assistant, "assistant")
        if answer and answer[0]["role"] in ("system", "user"):  # it includes the prompt
            return answer
        user = self.given["user"] or self.find_user(fields, lists)
        if not user or not assistant:
            what = "the answer" if user else "the question"
            raise RolesError(f"cannot tell which of {listed(fields.record)} is {what}; {ASSIGN}")
        prompt = self.side(fields, user, "user")
        history = decoded(fields.take_any("history"), "history") or []
        if not turns_of(history):
            if not isinstance(history, list) or any(not is_two(pair) for pair in history):
                raise InputError("'history' must be a list of [question, answer] pairs")
            history = [{"user": question, "assistant": reply} for question, reply in history]
        context = [{**m, "weight": 0} if m["role"] == "assistant" else m for m in prompt]
        return read_messages(history, self.notes) + context + answer if prompt and answer else None

    def read_pair(self, fields: Fields, names: list[str], lists: list[str]) -> Record:
        sides = [self.side(fields, [name], "assistant") for name in names]
        if not all(sides):
            raise InputError(f"one of {listed(names)} is empty")
        shared = 0
        while shared + 1 < min(map(len, sides)) and sides[0][shared] == sides[1][shared]:
            shared += 1
        user = [] if shared else self.given["user"] or self.find_user(fields, lists)
        prompt = sides[0][:shared] or self.side(fields, user, "user")
        if not prompt:
            raise InputError(f"cannot tell which of {listed(fields.record)} is the question")
        if sides[0] == sides[1]:
            self.notes.add("pairs have two equal answers, which teach nothing")
        return {"prompt": prompt, "chosen": sides[0][shared:], "rejected": sides[1][shared:]}

    def read_layout(self, fields: Fields) -> Record | None:
        record = fields.record
        lists = [name for name, value in record.items() if turns_of(value) and name != "history"]
        lists = ["messages"] if isinstance(record.get("messages"), list) else lists
        pair = next((found for names in PAIRS if len(found := fields.named(names)) == 2), None)
        assigned = any(n.partition(".")[0] in record for v in self.given.values() for n in v)
        if pair and self.pairs and not self.given["assistant"]:
            return self.read_pair(fields, pair, lists)
        if pair and lists != ["messages"] and not self.given["assistant"]:
            raise InputError(
                "it is a preference pair; `dstrain init FILE --model NAME` writes a script for "
                f"those, and data.assistant: {pair[0]} trains on the better answers"
            )
        if "role" in record and "content" in record:
            raise InputError("it is a single message; put each conversation in a list 'messages'")
        if len(lists) == 1 and not assigned and ("messages" in lists or not fields.named(ANSWERS)):
            turns = turns_of(fields.take(lists[0])) or record[lists[0]]
            if not turns:
                raise InputError("the conversation has no messages")
            return {"messages": read_messages(turns, self.notes)}
        messages = self.read_table(fields, lists)
        if messages and not lists and not self.given["user"]:
            answer = messages[-1].get("content", "").strip()
            known = fields.named((*SYSTEMS, *REASONING, *ARGUMENTS))
            for name, value in fields.unused().items():
                if name not in known and is_prose(name, value) and answer not in str(value):
                    raise RolesError(f"the role of the text in '{name}' is unclear; {ASSIGN}")
        return {"messages": messages} if messages else None

    def is_marked_bad(self, fields: Fields) -> bool:
        bad = False
        for name in fields.named(("label", "kto_tag", "weight")):
            value = str(fields.record[name]).lower()
            if value == "false" or (name.lower() == "weight" and value in ("0", "0.0")):
                bad = True
            elif value == "0" or (name.lower() == "weight" and value not in ("1", "1.0", "none")):
                self.notes.add(
                    f"training on answers regardless of their '{name}'; only the label false and "
                    "the weight 0 exclude one"
                )
            elif value not in ("true", "1", "1.0"):
                continue
            fields.used.add(name)
        return bad

    def add_context(self, chat: Record, fields: Fields) -> None:
        """Adds the system prompt, the reasoning and the template's arguments."""
        messages = chat.get("messages") or chat["prompt"]
        system = system_text(fields.take_any(*SYSTEMS))
        if system and messages[0]["role"] != "system":
            messages.insert(0, {"role": "system", "content": system})
        elif system and system != messages[0]["content"]:
            self.notes.add("ignoring the field 'system', because there is a system message")
        last = messages[-1]
        if last["role"] == "assistant" and REASONING[0] not in last:
            reasoning = as_text(fields.take_any(*REASONING), "reasoning")
            last.update(dict.fromkeys(REASONING[:2], reasoning) if reasoning else {})
        tools = objects(fields.take_any("tools"), "tools")
        tools += wrapped(objects(fields.take_any("functions"), "functions"))
        arguments = decoded(fields.take_any("chat_template_kwargs"), "chat_template_kwargs") or {}
        if not isinstance(arguments, dict):
            raise InputError("'chat_template_kwargs' must be an object")
        extras = {
            "tools": without_nulls(tools),
            "documents": fields.take_any("documents"),
            "chat_template_kwargs": without_nulls(arguments),
        }
        chat.update({key: value for key, value in extras.items() if value})

    def read_plain(self, fields: Fields) -> Record | None:
        """Returns a prompt and a completion that are joined without a template."""
        pair = {key: fields.record.get(key) for key in ("prompt", "completion")}
        if self.guess or any(self.given.values()) or turns_of(fields.record.get("messages")):
            return None
        if not all(isinstance(text, (str, int, float)) for text in pair.values()):
            return None
        if fields.take_any(*SYSTEMS):
            raise RolesError(f"the field 'system' would be ignored; to use it, {ASSIGN}")
        for name in fields.named((*CONTEXTS, "history", "tools")):
            if fields.record[name]:
                self.notes.add(f"ignoring the field '{name}'; to use it, {ASSIGN}")
        return {key: str(text) for key, text in pair.items()}

    def read(self, record: Record) -> Record:
        self.notes, fields = set(), Fields(record)
        for name in fields.named(MEDIA):
            if record[name] and not self.given["user"]:
                raise InputError(f"it has the field '{name}', but only text is supported")
        result = self.read_plain(fields)
        if not result and (chat := self.read_layout(fields)):
            self.add_context(chat, fields)
            result = {"pair" if "chosen" in chat else "chat": json.dumps(chat)}
        if not result:
            self.notes.add("skipping records whose question or answer is empty")
        elif self.is_marked_bad(fields):
            self.notes, result = {MARKED_BAD}, None
        if len(self.found["unused"]) < MOST_FIELDS:
            self.found["unused"].update(dict.fromkeys(fields.unused()))
        return {**(result or {}), "notes": sorted(self.notes)}

    def summary(self, _request: Record) -> Record:
        absent = [n for role in self.given for n in self.given[role] if n not in self.found[role]]
        return {**{key: list(names) for key, names in self.found.items()}, "absent": absent}


def main() -> None:
    for line in sys.stdin.buffer:
        verb, _, text = line.partition(b" ")
        try:
            request = json.loads(text)
            result: Any = ""
            if verb == b"setup":
                reader = Reader(request)
            else:
                result = (reader.read if verb == b"read" else reader.summary)(request)
            reply = {"result": result}
        except InputError as error:
            reply = {"error": str(error), "roles": isinstance(error, RolesError)}
        except Exception as error:
            reply = {"error": f"malformed record ({type(error).__name__}: {error!s:.200})"}
        print(json.dumps(reply), flush=True)


if __name__ == "__main__":
    main()
