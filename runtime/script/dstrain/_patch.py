"""Wraps the functions of Python and of libraries. No other module does.

Each function is wrapped once, with a chain of handlers in which the latest runs first. The wrapper
keeps the function's signature and can be pickled.

    def log_save(call, /, *args, **options):
        print("saving")
        return call(*args, **options)

    hook = intercept("torch.save", log_save)  # now, or when the module is imported
    hook.remove()
    intercept((GradScaler, "step"), handler)  # handler(call, scaler, ...); likewise for a property
    intercept((optimizer, "step"), handler)   # handler(call, optimizer, ...), for one instance

torch.compile traces a handler as a part of its caller. Pass `untraced(handler)` to hide both the
handler and the function, or use `patch` to hide only your own code.

Every Python process of a run imports this module at startup, so it imports nothing slow.
"""

from __future__ import annotations

import sys
from types import FunctionType, MethodType, ModuleType

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence
    from functools import partial
    from importlib.machinery import ModuleSpec
    from typing import Any, TypeVar

    T = TypeVar("T")
else:
    from _functools import partial

INTERRUPTED = r"(^|: )(KeyboardInterrupt|Stopped): "


class Builtin:
    """Wraps a native function. Like that function, it does not bind as a method. It also equals
    that function, which sets such as os.supports_fd contain."""

    __qualname__: str

    def __init__(self, chain: Chain) -> None:
        self.dstrain_chain = chain

    def __call__(self, /, *args: Any, **options: Any) -> object:
        return self.dstrain_chain.call(*args, **options)

    def __reduce__(self) -> str:
        return self.__qualname__

    def __eq__(self, other: object) -> bool:
        return other is self or other is self.dstrain_chain.original

    def __hash__(self) -> int:
        return hash(self.dstrain_chain.original)

    def __instancecheck__(self, instance: object) -> bool:  # safetensors.safe_open is a class
        return type(instance) is self.dstrain_chain.original

    def __or__(self, other: object) -> object:  # in annotations
        return self.dstrain_chain.original | other  # type: ignore[operator]


class Chain:
    """The wrapper of one function, and its handlers."""

    def __init__(self, owner: object, name: str, original: Callable[..., object]) -> None:
        def wrapper(*args: Any, **options: Any) -> object:
            return self.call(*args, **options)

        self.original = self.call = original
        self.hooks: list[Hook] = []
        self.restore: Callable[[], None] | None = None  # removes the wrapper from an instance
        is_native = isinstance(owner, ModuleType) and not isinstance(original, FunctionType)
        self.wrapper: Callable[..., object] = Builtin(self) if is_native else wrapper
        if isinstance(original, FunctionType):
            vars(wrapper).update(vars(original))
        vars(self.wrapper).update(__wrapped__=original, dstrain_chain=self)
        self.wrapper.__name__ = getattr(original, "__name__", name)
        self.wrapper.__doc__ = original.__doc__
        if isinstance(owner, ModuleType):  # pickle finds a function by these two names
            self.wrapper.__module__ = owner.__name__
            self.wrapper.__qualname__ = name
        elif isinstance(owner, type):
            self.wrapper.__module__ = owner.__module__
            self.wrapper.__qualname__ = f"{owner.__qualname__}.{name}"
        _skip_frames(wrapper)

    def link(self) -> None:
        call = self.original
        for hook in self.hooks:
            call = partial(hook.handler, call)
        self.call = call


def _wrap_instance(owner: object, name: str) -> Chain:
    """Installs a bound method, as PyTorch's schedulers expect of an optimizer's step."""
    bound = getattr(owner, name)
    was_own = name in vars(owner)

    def unbound(_: object, /, *args: Any, **options: Any) -> object:
        return bound(*args, **options)

    def restore() -> None:
        if vars(owner).get(name) is method:  # otherwise a library has wrapped it in turn
            del vars(owner)[name]
            if was_own:
                vars(owner)[name] = bound

    unbound.__name__ = name
    vars(unbound).update(getattr(bound, "__dict__", {}))
    is_method = isinstance(bound, MethodType) and bound.__self__ is owner
    chain = Chain(owner, name, bound.__func__ if is_method else unbound)
    chain.restore = restore
    method = vars(owner)[name] = MethodType(chain.wrapper, owner)
    return chain


def _wrap(owner: object, name: str) -> Chain:
    """Returns the chain of an attribute, which gets a wrapper unless it has one."""
    value = getattr(owner, name)
    function = getattr(value, "fget" if isinstance(value, property) else "__func__", value)
    chain: Chain | None = getattr(function, "dstrain_chain", None)
    if chain and chain.wrapper is function and name in vars(owner):
        return chain
    if isinstance(owner, ModuleType):
        chain = Chain(owner, name, value)
        setattr(owner, name, chain.wrapper)
    elif isinstance(owner, type):
        chain = Chain(owner, name, function)
        member = next(vars(base)[name] for base in owner.__mro__ if name in vars(base))
        if isinstance(member, property):
            setattr(owner, name, member.getter(chain.wrapper))
        elif isinstance(member, (classmethod, staticmethod)):
            setattr(owner, name, type(member)(chain.wrapper))
        else:
            setattr(owner, name, chain.wrapper)
    else:
        chain = _wrap_instance(owner, name)
    return chain


class Hook:
    """A handler's position in a chain. `chain.original` is the function without any handler."""

    def __init__(self, handler: Callable[..., object]) -> None:
        self.handler = handler
        self.chain: Chain | None = None
        self._is_removed = False

    def attach(self, owner: object, name: str, aliases: bool) -> None:
        if self._is_removed:
            return
        self.chain = _wrap(owner, name)
        self.chain.hooks.append(self)
        self.chain.link()
        if aliases and isinstance(owner, ModuleType):
            replace_aliases([self])

    def remove(self) -> None:
        if self.chain and not self._is_removed:
            self.chain.hooks.remove(self)
            self.chain.link()
            if self.chain.restore and not self.chain.hooks:
                self.chain.restore()
        self._is_removed = True


def replace_aliases(hooks: Iterable[Hook]) -> None:
    """Puts the wrappers wherever a module has imported their functions, except in posix and _io."""
    wrappers = {id(hook.chain.original): hook.chain.wrapper for hook in hooks if hook.chain}
    if not wrappers:
        return
    for name, module in list(sys.modules.items()):
        if issubclass(type(module), ModuleType) and name not in ("posix", "_io"):
            names = object.__getattribute__(module, "__dict__")  # leaves a lazy module unloaded
            if not wrappers.keys().isdisjoint(map(id, list(names.values()))):
                names.update({key: wrappers[id(old)] for key, old in list(names.items())
                              if id(old) in wrappers})
    accessor = getattr(sys.modules.get("pathlib"), "_NormalAccessor", object)  # before Python 3.11
    for key, old in list(vars(accessor).items()):
        if id(old) in wrappers:
            setattr(accessor, key, wrappers[id(old)])


def intercept(target: str | tuple[object, str], handler: Callable[..., object], *,
              aliases: bool = True) -> Hook:
    """Passes each call of a function to handler(call, *args, **options).

    Args:
        target: "module.function", or a module, class or instance with the name of an attribute.
            It must exist, so consult _torch/private.py before you intercept a private name.
        aliases: Whether to replace a module's function in the modules that have imported it too.
    """
    hook = Hook(handler)
    _skip_frames(handler)
    if isinstance(target, str):
        module, _, name = target.rpartition(".")
        when_imported(module, lambda owner: hook.attach(owner, name, aliases))
    else:
        hook.attach(*target, aliases)
    return hook


def patch(owner: object, name: str, around: Callable[..., Iterator[None]]) -> Hook:
    """Makes a function run at the `yield` of a generator that receives the same arguments.
    torch.compile still compiles the function, but not the generator."""
    import re
    from contextlib import AbstractContextManager, contextmanager

    manager = contextmanager(around)

    @untraced
    def enter(args: Sequence[object], options: dict[str, object]) -> AbstractContextManager[None]:
        context = manager(*args, **options)
        context.__enter__()
        return context

    @untraced
    def leave(context: AbstractContextManager[None], error: BaseException | None) -> None:
        if error is None:
            context.__exit__(None, None, None)
            return
        context.__exit__(type(error), error, error.__traceback__)
        # PyTorch's C++ code converts an exception that passes through it, as from a hook.
        if isinstance(error, RuntimeError) and re.search(INTERRUPTED, str(error)):
            raise KeyboardInterrupt from None

    def handler(call: Callable[..., T], /, *args: Any, **options: Any) -> T:
        context = enter(args, options)
        try:
            result = call(*args, **options)
        except BaseException as error:
            leave(context, error)
            raise
        leave(context, None)
        return result

    return intercept((owner, name), handler)


def untraced(function: Callable[..., T]) -> Callable[..., T]:
    """Hides a function, and those that it calls, from torch.compile. Import PyTorch first."""
    disable = getattr(sys.modules["torch"], "_disable_dynamo", None)  # since PyTorch 2.1
    if not disable:
        return function
    if isinstance(function, MethodType):  # PyTorch cannot mark a bound method
        return MethodType(disable(function.__func__), function.__self__)
    hidden: Callable[..., T] = disable(function)
    return hidden


_skipped: set[int] = set()  # ids of code objects


def _skip_frames(function: Callable[..., object]) -> None:
    """Keeps torch.compile from compiling a function by itself, because all layers that pass through
    it would share one limit on recompilations."""
    code = getattr(function, "__code__", None)

    def skip(frames: ModuleType) -> None:
        if hasattr(frames, "skip_code"):  # otherwise training reports the missing name
            frames.skip_code(code)

    if code and id(code) not in _skipped:
        _skipped.add(id(code))
        when_imported("torch._dynamo.eval_frame", skip)


class Imports:
    """An import hook that passes the specs of some modules to callbacks."""

    def __init__(self) -> None:
        self.callbacks: dict[str, list[Callable[[ModuleSpec], object]]] = {}

    def find_spec(self, name: str, path: Sequence[str] | None = None,
                  target: ModuleType | None = None) -> ModuleSpec | None:
        callbacks = self.callbacks.pop(name, None)  # or the search would return here
        if not callbacks:
            return None
        try:
            specs = (finder.find_spec(name, path, target) for finder in sys.meta_path
                     if hasattr(finder, "find_spec"))
            spec = next(filter(None, specs), None)
        finally:
            self.callbacks[name] = callbacks
        if spec and spec.loader:
            for callback in callbacks:
                callback(spec)
        return spec


_imports = Imports()


def when_found(module: str, callback: Callable[[ModuleSpec], object]) -> None:
    """Calls `callback` whenever Python has located a module, which it may or may not import."""
    if _imports not in sys.meta_path:
        sys.meta_path.insert(0, _imports)
    _imports.callbacks.setdefault(module, []).append(callback)


def when_imported(module: str, callback: Callable[[ModuleType], object]) -> None:
    """Calls `callback` once with a module: now if it is loaded, otherwise after its import."""
    pending = [callback]

    def execute(call: Callable[..., None], /, *args: Any) -> None:
        call(*args)
        if pending and args[-1].__name__ == module:  # a loader may serve several modules
            pending.pop()(args[-1])

    if sys.modules.get(module):
        callback(sys.modules[module])
    else:
        when_found(module, lambda spec: Hook(execute).attach(spec.loader, "exec_module", False))
