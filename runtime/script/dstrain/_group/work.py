"""Asynchronous operations of a process group, and the threads that run them."""

from __future__ import annotations

import collections
import contextlib
import functools
import queue
import sys
import threading
import time
import weakref
from collections.abc import Callable, Iterator, Sequence
from datetime import timedelta
from types import FrameType
from typing import Any

import torch
from torch import Tensor
from torch._C import _distributed_c10d as _c10d
from torch.futures import Future

from .._patch import intercept, untraced
from .channel import TICK_S
from .usage import usage

Streams = dict[torch.device, torch.cuda.Stream]


class Pool:
    """Runs calls on daemon threads, and adds a thread whenever all are busy."""

    def __init__(self) -> None:
        self._calls: queue.SimpleQueue[Callable[[], None]] = queue.SimpleQueue()
        self._lock = threading.Lock()
        self._threads = self._busy = 0

    def start(self, call: Callable[[], None]) -> None:
        with self._lock:
            self._busy += 1
            if self._busy > self._threads:
                self._threads += 1
                threading.Thread(target=self._run, name="dstrain-group", daemon=True).start()
        self._calls.put(call)

    def _run(self) -> None:
        while True:
            try:
                self._calls.get()()
            finally:
                with self._lock:
                    self._busy -= 1

    def drain(self) -> None:
        """Waits for all calls. Interpreter shutdown would abort a thread that is inside PyTorch."""
        while self._busy:
            time.sleep(0.001)


pool = Pool()


class Job:
    """An operation, with the methods of torch.distributed.Work.

    An operation on CUDA tensors runs on its lane's stream, after the kernels that the caller had
    queued, and completes only when that stream is idle. Any stream may then use its results.
    """

    def __init__(self, action: Callable[[], None], results: Sequence[Tensor],
                 inputs: Sequence[Tensor] = ()) -> None:
        self.action: Callable[[], None] | None = action
        self.blocks = False  # a Python caller waits for it at once
        self.source = -1  # the sender of a received message
        self.tick: Callable[[float, float | None], None] | None = None  # see wait()
        self.recorded: Future[None] | None = None  # completes with the profiler's event
        self._results = list(results)
        self._events = {device: torch.cuda.current_stream(device).record_event()
                        for device in {t.device for t in (*results, *inputs) if t.is_cuda}}
        self._error: Exception | None = None
        self._promise: Future[list[Tensor]] | None = None
        self._published = False
        self._guard = threading.Lock()
        self._running = threading.Lock()
        self._running.acquire()

    @contextlib.contextmanager
    def _on_streams(self, streams: Streams) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for device, event in self._events.items():
                if device not in streams:
                    streams[device] = torch.cuda.Stream(device, priority=-1)
                stack.enter_context(torch.cuda.device(device))
                stack.enter_context(torch.cuda.stream(streams[device]))
                streams[device].wait_event(event)
            yield
            for device in self._events:
                streams[device].synchronize()

    def run(self, streams: Streams) -> None:
        assert self.action
        try:
            if self._events:
                with self._on_streams(streams):
                    self.action()
            else:
                self.action()
        except Exception as error:
            self._error = error
        except BaseException:
            self._error = RuntimeError("the operation was interrupted")
            raise
        finally:
            self.action = None

    def fail(self, error: Exception) -> None:
        self._error = error
        self.action = None
        self.publish()

    def publish(self) -> None:
        """Runs the future's callbacks, which may start and await other operations."""
        with self._guard:
            self._published = True
            promise = self._promise
        if promise:
            self._resolve(promise)
        self._running.release()

    def _resolve(self, promise: Future[list[Tensor]]) -> None:
        with contextlib.ExitStack() as stack:
            # A future selects this thread's device for its callbacks, which creates a context.
            for device in self._events:
                stack.enter_context(torch.cuda.device(device))
            if self._error:
                promise.set_exception(self._error)  # type: ignore[arg-type]
            else:
                promise.set_result(self._results)

    def get_future(self) -> Future[list[Tensor]]:
        with self._guard:
            if not self._promise:
                self._promise = Future(devices=[*self._events])
                # C++ callers see an exception only if a callback has raised it.
                self._future = self._promise.then(lambda done: done.wait())
                if self._published:
                    self._resolve(self._promise)
            return self._future

    def wait(self, timeout: timedelta | None = None) -> bool:
        """Calls `tick`, if set, with the seconds waited and the limit, instead of timing out."""
        limit = timeout.total_seconds() if timeout and timeout > timedelta(0) else None
        start = time.monotonic()
        while not usage.wait(self._running.acquire, timeout=min(TICK_S, limit or TICK_S)):
            waited = time.monotonic() - start
            tick = self.tick
            if tick:
                tick(waited, limit)
            elif limit and waited >= limit:
                raise RuntimeError(f"wait() reached the timeout of {limit:g} s")
        self._running.release()
        if self.recorded:
            self.recorded.wait()
        if self._error:
            raise self._error
        return True

    def is_completed(self) -> bool:
        return self.action is None

    def is_success(self) -> bool:
        return self._error is None

    def exception(self) -> Exception | None:
        return self._error

    def result(self) -> list[Tensor]:
        self.wait()
        return self._results

    def source_rank(self) -> int:
        return self.source

    _source_rank = source_rank


def profiled(start: Callable[[], Job], name: str, inputs: Sequence[Tensor]) -> Job:
    """Records a job as an asynchronous event, which for the profiler is one that ends on another
    thread."""
    event = torch._C._autograd._record_function_with_args_enter(name, *inputs)
    ended: Future[None] = Future()
    recorded = torch.ops.profiler._call_end_callbacks_on_jit_fut(event, ended)
    try:
        job = start()
    except BaseException:
        ended.set_result(None)
        raise
    job.recorded = recorded
    job.get_future().add_done_callback(
        lambda _: pool.start(functools.partial(ended.set_result, None)))
    return job


class Lane:
    """Runs jobs one at a time, in order."""

    def __init__(self) -> None:
        self._jobs: collections.deque[Job] = collections.deque()
        self._lock = threading.Lock()
        # By device. On a shared stream, the NCCL calls of two groups would wait for each other, in
        # an order that differs between ranks.
        self._streams: Streams = {}

    def submit(self, job: Job, inline: bool = False) -> None:
        """With `inline`, an idle lane runs the job on the calling thread, which is faster."""
        with self._lock:
            self._jobs.append(job)
            if len(self._jobs) > 1:
                return
        if inline:
            usage.wait(self._step)
        else:
            pool.start(self._step)

    def _step(self) -> None:
        job = self._jobs[0]
        try:
            job.run(self._streams)
        finally:
            with self._lock:
                self._jobs.popleft()
                if self._jobs:
                    pool.start(self._step)
            job.publish()


METHODS = ("wait", "is_completed", "is_success", "exception", "result", "source_rank",
           "_source_rank", "get_future")
_jobs: weakref.WeakKeyDictionary[_c10d.Work, Job] = weakref.WeakKeyDictionary()


class Work(_c10d.Work):
    def __init__(self, job: Job) -> None:
        super().__init__()
        self.job = job


def _forward(name: str) -> Callable[..., object]:
    def method(call: Callable[..., object], work: _c10d.Work, *args: Any, **options: Any) -> object:
        job = work.job if isinstance(work, Work) else _jobs.get(work)
        return getattr(job, name)(*args, **options) if job else call(work, *args, **options)

    return untraced(method)


# In older versions, C++ callers neither keep a Python subclass of Work alive nor call its result().
# They get PyTorch's wrapper of a future instead, whose Python methods must be completed.
SUBCLASSES = hasattr(_c10d.Work, "timeout") and hasattr(_c10d.Work, "block_current_stream")


def blocks(options: object) -> bool:
    """Returns whether the caller of a group's method will wait for the result at once."""
    if SUBCLASSES and hasattr(options, "asyncOp"):
        return not options.asyncOp
    frame: FrameType | None = sys._getframe()  # older versions do not pass async_op on
    while frame and frame.f_globals.get("__package__") in (__package__, "torch", "torch._dynamo"):
        frame = frame.f_back
    return bool(frame and frame.f_globals is vars(torch.distributed.distributed_c10d)
                and not frame.f_locals.get("async_op", True))


def work_of(job: Job) -> _c10d.Work:
    if SUBCLASSES or job.blocks:
        return Work(job)
    work = _c10d._create_work_from_future(job.get_future())
    _jobs[work] = job
    return work


def _set_join_work(call: Callable[..., None], reducer: _c10d.Reducer, work: _c10d.Work,
                   static_world_size: bool) -> None:
    """Under Join, DDP's reducer keeps only the C++ part of a Work, which would never complete."""
    if isinstance(work, Work):
        work = _c10d._create_work_from_future(work.job.get_future())
    call(reducer, work, static_world_size)


def install() -> None:
    intercept((torch.Future, "wait"), usage.wait)
    for name in METHODS:
        intercept((Work if SUBCLASSES else _c10d.Work, name), _forward(name))
    if SUBCLASSES:
        intercept((_c10d.Reducer, "_set_forward_pass_work_handle"), _set_join_work)
