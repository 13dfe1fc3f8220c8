"""Checks dstrain's process group on three ranks. Each rank knows what the others contribute."""
import contextlib
import functools
import os
import sys
import threading
from datetime import timedelta
from unittest import mock

import torch
import torch.distributed as dist

import dstrain
from dstrain import _process_group

rank, world = int(os.environ["RANK"]), int(os.environ["WORLD_SIZE"])  # set before the group exists
dstrain.init_process_group()
RANKS, Op = range(world), dist.ReduceOp
after, before = (rank + 1) % world, (rank - 1) % world


def of(who, count=6, dtype=torch.float32):
    return ((torch.arange(count) + who) % 4 + who % 2).to(dtype)


def same(got, expected):
    assert got.dtype == expected.dtype and torch.equal(got, expected), (got, expected)


@contextlib.contextmanager
def raises(text):
    try:
        yield
    except (RuntimeError, ValueError) as error:
        assert text in str(error), error
    else:
        raise AssertionError(f"no error with '{text}'")


def reductions():
    numeric = {Op.SUM: torch.add, Op.PRODUCT: torch.mul, Op.MIN: torch.min, Op.MAX: torch.max}
    bitwise = {Op.BAND: torch.bitwise_and, Op.BOR: torch.bitwise_or, Op.BXOR: torch.bitwise_xor}
    for dtype in (torch.float32, torch.float64, torch.float16, torch.bfloat16, torch.int8,
                  torch.uint8, torch.int32, torch.int64, torch.bool):
        for op, function in {**numeric, **({} if dtype.is_floating_point else bitwise)}.items():
            for count in 0, 5, 40001:
                x = of(rank, count, dtype)
                dist.all_reduce(x, op)
                same(x, functools.reduce(function, (of(r, count, dtype) for r in RANKS)))
    for x, mean in (torch.tensor([3.0 * rank]), 3), (torch.tensor([rank + 1]), 2):
        dist.all_reduce(x, Op.AVG)
        assert x.item() == mean
    with raises("non-integral"):
        dist.all_reduce(of(rank), Op.BOR)
    x = of(rank)
    dist.reduce(x, 1)
    same(x, sum(map(of, RANKS)) if rank == 1 else of(rank))


def layouts():
    total, base = sum(of(r, 40000) for r in RANKS), of(rank, 40000)
    dist.all_reduce(base[::2])
    same(base[::2], total[::2])
    same(base[1::2], of(rank, 40000)[1::2])
    x = of(rank, 40000, torch.float64).view(200, 200).t()
    dist.all_reduce(x)
    same(x, total.double().view(200, 200).t())
    x = torch.nn.Parameter(torch.tensor(1j * rank))
    dist.all_reduce(x)
    assert x.item() == 3j
    with torch.inference_mode():
        x = of(rank, dtype=torch.int64)
        dist.all_reduce(x, async_op=True).wait()
    same(x, sum(map(of, RANKS)).long())
    x = torch.sparse_coo_tensor([[0, 2][:rank]], torch.ones(rank, 2), (4, 2))
    dist.all_reduce(x)
    assert x.to_dense()[:, 1].tolist() == [2, 0, 1, 0]


def pieces():
    from dstrain._group_host import Collective, HostCollective
    with mock.patch.object(Collective, "piece", 4000), \
            mock.patch.object(HostCollective, "piece", 4000):
        for count in 2000, 2501:
            x, y = of(rank, count), of(rank, count)
            dist.all_reduce(x)
            dist.broadcast(y, 2)
            same(x, sum(of(r, count) for r in RANKS))
            same(y, of(2, count))


def exchanges():
    everyone, parts = torch.stack([of(r) for r in RANKS]), [torch.empty(6) for _ in RANKS]
    dist.all_gather(parts, of(rank))
    same(torch.stack(parts), everyone)
    whole = torch.zeros(world * 6)
    dist.all_gather_into_tensor(whole, whole[rank * 6 : rank * 6 + 6].copy_(of(rank)))
    same(whole, everyone.flatten())
    parts, x = [torch.empty(6) for _ in RANKS], torch.empty(6)
    dist.gather(of(rank), parts if rank == 2 else None, 2)
    dist.scatter(x, parts[::-1] if rank == 2 else None, 2)
    same(x, of(2 - rank))
    dist.reduce_scatter(x, [of(r + rank) for r in RANKS], Op.MAX)
    same(x, torch.stack([of(r + rank) for r in RANKS]).amax(0))
    dist.reduce_scatter_tensor(x, of(rank, 18))
    same(x, sum(of(r, 18) for r in RANKS).chunk(3)[rank])
    x = torch.empty(rank * world)  # each rank sends i elements to rank i
    dist.all_to_all_single(x, torch.full((3,), 1.0 * rank), [rank] * world, list(RANKS))
    same(x, torch.arange(3.0).repeat_interleave(rank))
    dist.all_to_all(parts, [of(rank * r + r) for r in RANKS])
    same(torch.stack(parts), torch.stack([of(rank * r + rank) for r in RANKS]))
    pair, pairs = [of(rank), of(rank, 3)], [[of(0), of(0, 3)] for _ in RANKS]
    dist.all_gather_coalesced(pairs, pair)
    dist.all_reduce_coalesced(pair)
    same(torch.cat(pairs[2]), torch.cat([of(2), of(2, 3)]))
    same(pair[1], sum(of(r, 3) for r in RANKS))
    with raises("expected 3 tensors"):
        dist.all_gather(parts[:2], of(rank))


def messages():
    first, second, large = torch.empty(6), torch.empty(6), torch.empty(300000)
    sends = [dist.isend(of(rank), after, tag=1), dist.isend(of(rank + 1), after, tag=2)]
    dist.recv(second, before, tag=2)
    assert dist.recv(first, tag=1) == before
    same(torch.stack([first, second]), torch.stack([of(before), of(before + 1)]))
    for work in sends + dist.batch_isend_irecv([dist.P2POp(dist.irecv, large, before),
                                                dist.P2POp(dist.isend, of(rank, 300000), after)]):
        work.wait()
    same(large, of(before, 300000))
    dist.send(of(rank, 7), after)
    with raises("sent 28 bytes, but the tensor has 24"):
        dist.recv(first, before)
    with raises("sent nothing within the timeout"):
        dist.irecv(first, before, tag=9).wait(timedelta(seconds=0.05))
    dist.monitored_barrier()


def subgroups():
    def repeat(group, ranks):
        for _ in range(5):
            x = of(rank)
            dist.all_reduce(x, group=group)
            same(x, sum(map(of, ranks)))
        done.append(ranks)

    done, pairs = [], [[0, 1], [1, 2], [0, 2], [0, 1], [2]]
    groups = [(dist.new_group(ranks, backend="nccl"), ranks) for ranks in pairs]
    threads = [threading.Thread(target=repeat, args=own) for own in groups if rank in own[1]]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(done) == 3


def futures():
    x, store = of(rank), _process_group.store()
    if rank:
        store.wait(["pending"])
    work = dist.all_reduce(x, async_op=True)
    if not rank:
        assert not work.is_completed()
        with raises("timeout"):
            work.wait(timedelta(seconds=0.01))
        store.set("pending", "")
    again = work.get_future().then(
        lambda done: dist.all_reduce(done.value()[0], async_op=True).get_future().wait()[0])
    same(again.wait(), 3 * sum(map(of, RANKS)))
    assert work.wait() and work.is_completed() and work.result()[0].data_ptr() == x.data_ptr()


def store():
    keys = dist.PrefixStore("test", _process_group.store())
    keys.set(f"large{rank}", str(rank) * 300000)
    assert keys.get(f"large{after}") == str(after).encode() * 300000
    keys.add("count", rank + 1)
    winner = [None] * world
    dist.all_gather_object(winner, keys.compare_set("first", "", str(rank)))
    assert len(set(winner)) == 1 and keys.add("count", 0) == 6
    assert keys.add(f"own{rank}", -5) == -5 and keys.add(f"own{rank}", 2) == -3
    assert keys.delete_key(f"large{rank}") and not keys.delete_key("missing")
    with raises("no rank set the key"):
        keys.wait(["missing"], timedelta(seconds=0.01))
    with raises("not a 64-bit integer"):
        keys.set("text", "a")
        keys.add("text", 1)


def failures():
    sizes, roots, late, monitored = (dist.new_group(timeout=timedelta(seconds=seconds))
                                     for seconds in (600, 600, 0.2, 600))
    work = dist.all_reduce(of(0, 6 + rank), group=sizes, async_op=True)
    with raises("same size and type"):
        work.get_future().wait()
    with raises("same size and type"):
        work.wait()
    with raises("the group was closed"):
        dist.barrier(sizes)
    with raises("24 bytes instead of 28") if rank == 2 else contextlib.nullcontext():
        dist.broadcast(of(0, 6 + rank // 2), 0, roots)
    if rank == 0:
        with raises("timeout of 0.2 s has passed; ranks 1, 2 may not have called it"):
            dist.all_reduce(of(0), group=late)
        with raises("Ranks 1, 2 failed to pass monitoredBarrier in 50 ms"):
            dist.monitored_barrier(monitored, timedelta(seconds=0.05), wait_all_ranks=True)
        with raises("Rank 0 timed out"):
            monitored.monitored_barrier(0.0)
    dist.barrier()
    if rank == 1:
        with raises("a rank did not reach the barrier in time"):
            dist.monitored_barrier(monitored)


def profiler():
    with torch.autograd.profiler.profile(record_shapes=True) as profile:
        dist.all_reduce(of(rank))
        dist.broadcast(of(rank, 7), 0, async_op=True).wait()
    events = [(event.name, event.input_shapes, event.is_async)
              for event in profile.function_events if event.name.startswith("gloo:")]
    assert events == [("gloo:all_reduce", [[6]], True), ("gloo:broadcast", [[7]], True)], events


def statistics():
    size, calls = _process_group.statistics()
    _process_group.watch_waits()
    dist.all_reduce(of(rank))
    line = sys._getframe().f_lineno - 1
    assert _process_group.statistics() == (size + 24, calls + 1)
    assert _process_group.longest_wait()[1] == f"{__file__}:{line}"


def streams():
    """There is no GPU, so this checks the order of the calls on mocks."""
    from dstrain._group_work import Job, Lane
    cuda, tensor = mock.MagicMock(), mock.Mock(is_cuda=True, device="cuda:1")
    with mock.patch.object(torch, "cuda", cuda), \
            mock.patch.object(torch.futures, "Future") as future:
        job = Job(cuda.action, [tensor])
        event = cuda.current_stream.return_value.record_event
        event.assert_called_once()  # on the caller's thread
        job.get_future()
        Lane().submit(job)
        job.wait()
    future.assert_called_once_with(devices=["cuda:1"])
    cuda.Stream.return_value.wait_event.assert_called_once_with(event.return_value)
    order = ["stream().__enter__", "Stream().wait_event", "action", "Stream().synchronize"]
    assert [name for name, *_ in cuda.mock_calls if name in order] == order


def nccl():
    """gloo stands in for NCCL, and float64 tensors for those on a GPU."""
    from dstrain import _group_backend
    hosts = _process_group._session.mail.hosts
    here = [r for r in RANKS if hosts[r] == hosts[rank]]
    os.environ["GLOO_SOCKET_IFNAME"] = "lo"
    with mock.patch.multiple(_process_group, NCCL="gloo", has_nccl=lambda: True), \
            mock.patch.object(_group_backend, "on_gpu", lambda t: t.dtype == torch.float64):
        for setting in "", "all":
            os.environ["DSTRAIN_NCCL"] = setting
            dist.destroy_process_group()
            dstrain.init_process_group("nccl")
            group, whole = dist.group.WORLD, setting == "all" or len(here) == world
            assert dist.get_backend() == "nccl" and bool(group.nccl) == whole
            assert bool(group.local) == (not whole and len(here) > 1)
            for root in RANKS:
                x, y = of(rank, dtype=torch.float64), of(rank, dtype=torch.float64)
                dist.all_reduce(x)
                dist.broadcast(y, root)
                same(torch.stack([x, y]), torch.stack([sum(map(of, RANKS)), of(root)]).double())
            assert group._get_sequence_number_for_group() == (0 if whole else 6)
            host, x = _process_group.host_group(), of(rank)
            if host:
                dist.all_reduce(x, group=host)
            same(x, sum(map(of, here)))
            dist.barrier()


def restart():
    dist.destroy_process_group()
    with raises(f"rank=7, but this process is rank {rank} of 3"):
        dist.init_process_group("gloo", rank=7, world_size=world)
    dist.init_process_group("gloo", init_method="tcp://dstrain.invalid:1", rank=rank, world_size=3)
    assert dist.get_backend() == "gloo" and _process_group.host_group() is None
    dist.barrier()


def exit_early():
    if rank:  # rank 0 exits, but its store remains
        with raises("has closed the process group or exited"):
            dist.all_reduce(of(rank))
        with raises("rank 0 closed the connection"):
            dist.recv(of(rank), 0)
        assert _process_group.store().get("pending") == b""


assert dist.is_torchelastic_launched()
for check in (reductions, layouts, pieces, exchanges, messages, subgroups, futures, store, failures,
              profiler, statistics, streams, nccl, restart, exit_early):
    dist.barrier()
    check()
    print("passed", check.__name__)
