/* CUDA graphs. A launch runs the nodes on one stream, in the order of their capture. */
#pragma once

#include <functional>

#include "stream.hh"

namespace sim
{
using Node = std::function<void(cudaStream_t)>;

bool is_captured(const CUevent_st &event);
bool is_capturing(cudaStream_t stream);
void capture(cudaStream_t stream, Node node);
/* Captured operators run, to get the shapes of their results, but must leave memory unchanged. */
void restore_after_capture(cudaStream_t stream, const Access &access);
} // namespace sim
