"""The messages between a script and its worker. runtime/script/message.h explains their members."""

# Decoding calls the annotations, so they must not be postponed.
import struct
from dataclasses import dataclass, fields
from typing import Any, ClassVar, TypeVar

HEAD = struct.Struct("<I4xQ40s")  # type, length of the text, body
CHANGED, SHARES_STATE, KEEPS_GRADIENT, KEEPS_WEIGHTS, DIFFERS = 1, 2, 4, 8, 16  # enum step_flags
FREES_WEIGHTS, SUMS_ITSELF = 32, 64

M = TypeVar("M", bound="Message")
TYPES: dict[int, type["Message"]] = {}  # the first class with each number
MEMBER_TYPES: dict[type["Message"], list[Any]] = {}


@dataclass
class Message:
    """A subclass gives its number and the `struct` format of its members. `text` comes last."""

    number: ClassVar[int]
    body: ClassVar[struct.Struct]

    def __init_subclass__(cls, number: int, body: str = "") -> None:
        cls.number = number
        cls.body = struct.Struct("<" + body)
        TYPES.setdefault(number, cls)

    def encode(self) -> bytes:
        members = dict(vars(self))
        text: bytes = members.pop("text", b"")
        return HEAD.pack(self.number, len(text), self.body.pack(*members.values())) + text

    @classmethod
    def decode(cls: type[M], body: bytes, text: bytes) -> M:
        values = (*cls.body.unpack_from(body), text)
        if cls not in MEMBER_TYPES:
            MEMBER_TYPES[cls] = [member.type for member in fields(cls)]
        return cls(*[convert(value) for convert, value in zip(MEMBER_TYPES[cls], values)])


# From the script.


@dataclass
class Attach(Message, number=1):
    text: bytes


class Initial(Message, number=2):
    pass


@dataclass
class Ready(Message, number=3, body="QQd"):
    offset: int = 0
    skipped: bool = False
    loss_scale: float = 0.0
    text: bytes = b""


@dataclass
class Updated(Message, number=4, body="QQddd"):
    correct: int
    has_loss: bool
    mean_loss: float
    lr: float
    samples: int


@dataclass
class Score(Message, number=5, body="Q8xd"):
    correct: int
    loss: float


@dataclass
class State(Message, number=6, body="Q"):
    more: bool
    text: bytes = b""


class Fetched(Message, number=7):
    pass


@dataclass
class Order(Message, number=8, body="Q"):
    first_step: int


@dataclass
class Failed(Message, number=9):
    text: bytes


class Leave(Message, number=11):
    pass


@dataclass
class Gather(Message, number=30, body="Q"):
    purpose: int
    text: bytes


class Finish(Message, number=31):
    pass


@dataclass
class Met(Message, number=32, body="Q"):
    fewest_steps: int


@dataclass
class Report(Message, number=34):
    text: bytes


@dataclass
class Warn(Message, number=100):
    text: bytes


# From the worker.


@dataclass
class Memory(Message, number=101, body="QQdd"):
    block_floats: int
    order_words: int = 0
    leaves_momentum: bool = False
    steps: int = 0


@dataclass
class Step(Message, number=102, body="QQddd"):
    index: int
    samples: int
    fraction: float
    flags: int = 0
    keeps_gradient: bool = False


@dataclass
class Summed(Message, number=103, body="QQddd"):
    sends_weights: bool = False
    next_samples: int = 0
    next_fraction: float = 0.0
    continues: bool = False
    scale: float = 0.0
    text: bytes = b""


@dataclass
class Evaluate(Message, number=104, body="QQdd"):
    block: int
    samples: int
    first_sample: int = 0
    is_slice: bool = False


@dataclass
class Loss(Message, number=105, body="QQ"):
    block: int
    step: int


class Fetch(Message, number=106):
    pass


@dataclass
class Save(Message, number=107, body="QQ"):
    common: bool
    own: bool


class Restore(Message, number=108):
    pass


@dataclass
class Ordered(Message, number=109, body="QQ"):
    first_step: int
    steps: int


@dataclass
class End(Message, number=110, body="Q"):
    stopped: bool = False


@dataclass
class Mode(Message, number=130, body="QQd"):
    flags: int
    steps_per_epoch: int
    batch: int


class Start(Message, number=131):
    pass


@dataclass
class Gathered(Message, number=132):
    text: bytes = b""


@dataclass
class Meet(Message, number=133, body="Q"):
    completed_steps: int


# From and to an unchanged script.


@dataclass
class DdpReady(Message, number=Ready.number, body="QQd"):
    tensor: int = 0
    waited_us: int = 0
    loss_scale: float = 0.0


@dataclass
class DdpUpdated(Message, number=Updated.number, body="IIQddd"):
    needs_equal: bool
    gpu_spare_mib: int
    duration_us: int
    mean_loss: float
    lr: float
    waited_s: float


@dataclass
class DdpFallBack(Message, number=33):
    text: bytes


class DdpReset(Message, number=41):
    pass


@dataclass
class DdpFellBack(Message, number=134, body="QQ"):
    differ: bool
    quantises: bool


@dataclass
class DdpMemory(Message, number=Memory.number, body="QQdd"):
    block_floats: int
    order_words: int
    flags: int
    sample_spacing: int


@dataclass
class DdpStep(Message, number=Step.number, body="QQdd"):
    index: int = 0
    sends_weights: bool = False
    fraction: float = 0.0
    flags: int = 0
    text: bytes = b""


@dataclass
class DdpRange(Message, number=135, body="QQdd"):
    offset: int
    count: int
    factor: float
    action: int


class DdpSuspended(Message, number=136):
    pass


@dataclass
class DdpRebuild(Message, number=40):
    text: bytes
