"""Tests which processes torch.multiprocessing.spawn starts on the last of four ranks."""

import os
import unittest
from unittest import mock

import torch

from dstrain import _spawn


def count(index, counts):
    counts[index] += 1


@mock.patch.dict(os.environ, DSTRAIN_RENDEZVOUS="RANK=3 WORLD_SIZE=4 LOCAL_RANK=1 "
                 "LOCAL_WORLD_SIZE=2 GROUP_WORLD_SIZE=2")
class SpawnTest(unittest.TestCase):
    def test_the_index_is_the_global_or_the_local_rank(self):
        self.assertEqual([_spawn.own_index(nprocs) for nprocs in (4, 2, 3)], [3, 1, None])

    def test_a_script_that_counts_only_its_host_is_refused(self):
        _spawn.check_rank(2, mock.Mock(), "env://", 3, 4)
        with self.assertRaisesRegex(RuntimeError, "rank 1 of 2, but this is rank 3 of 4; set"):
            _spawn.check_rank(2, mock.Mock(), "env://", 1, 2)

    @mock.patch("multiprocessing.parent_process", lambda: None)
    def test_processes_that_are_not_ranks_all_run_once(self):
        for nprocs in 1, 2, 3:
            counts = torch.zeros(nprocs).share_memory_()
            _spawn.start_processes(torch.multiprocessing.start_processes, count, [counts], nprocs,
                                   start_method="fork")
            self.assertEqual(counts.tolist(), [1] * nprocs)
