"""The objects that a script passes as `keep`."""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import Any, Protocol

from .._connection import warn

State = dict[str, Any]  # the contents of a checkpoint file

_warnings: set[str] = set()


def warn_once(text: str) -> None:
    """Warns about something that is the same on all ranks."""
    if text not in _warnings and os.environ.get("DSTRAIN_RANK", "0") == "0":
        _warnings.add(text)
        warn(text)


class Stateful(Protocol):
    def state_dict(self) -> object: ...
    def load_state_dict(self, state: Any, /) -> object: ...


class Kept:
    def __init__(self, things: Sequence[Stateful]) -> None:
        self.things = list(things)
        for thing in self.things:
            if not hasattr(thing, "state_dict") or not hasattr(thing, "load_state_dict"):
                raise TypeError(f"an object of type {kind_of(thing)} cannot be checkpointed; "
                                "everything in keep needs state_dict() and load_state_dict()")

    def save(self, earlier: dict[int, object] | None = None) -> State:
        """Returns their states. `earlier` has states that were taken before, by position."""
        return {"keep": [earlier[i] if earlier and i in earlier else thing.state_dict()
                         for i, thing in enumerate(self.things)],
                "kinds": [kind_of(thing) for thing in self.things]}

    def restore(self, state: State) -> None:
        """Restores each object from the first unused state of its kind."""
        if "keep" not in state:
            return
        saved = list(state["keep"])
        ours = [kind_of(thing) for thing in self.things]
        if "kinds" in state:
            theirs = list(state["kinds"])
        else:  # an older checkpoint: the keys of a state identify its kind
            ours = [keys_of(thing.state_dict()) for thing in self.things]
            theirs = [keys_of(one) for one in saved]
        if len(ours) == len(theirs) and sorted(ours) != sorted(theirs):
            # A class may have been renamed, or a state may have gained keys.
            theirs = [other if other in ours else kind for kind, other in zip(ours, theirs)]
        for thing, kind in zip(self.things, ours):
            if kind in theirs:
                thing.load_state_dict(saved.pop(theirs.index(kind)))
                theirs.remove(kind)
            else:
                warn_once(f"the checkpoint has no state for the {kind_of(thing)} in keep, so it "
                          "starts from its initial state")


def kind_of(thing: Stateful) -> str:
    return type(thing).__name__


def keys_of(state: object) -> str:
    return repr(sorted(map(str, state)) if isinstance(state, dict) else [])
