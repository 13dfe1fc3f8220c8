/* Named messages between processes. They are files, so they also cross network namespaces. */
#pragma once

#include <functional>
#include <string>

namespace sim
{
void mailbox_send(const std::string &name, const std::string &bytes);
bool mailbox_has(const std::string &name);
/* Removes a message that has arrived, and returns it. */
std::string mailbox_take(const std::string &name);
/* Blocks until the condition holds. Tests it after each mailbox_wake of any process. */
void mailbox_wait(const std::function<bool()> &condition);
void mailbox_wake();
} // namespace sim
