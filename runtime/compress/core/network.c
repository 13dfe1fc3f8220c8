/* The network of a run, for schemes that derive their options from it. */
#include "runtime/compress/core/network.h"

#include "lib/links/links.h"

struct compress_link compress_network_link(const struct compress_network *network, int rank)
{
	const struct links *links = network->links;
	size_t from, to;

	if (!links)
		return (struct compress_link){ 0 };
	from = (size_t)network->host_of[rank];
	to = links_slowest(links, from);
	if (to == links->hosts)
		return (struct compress_link){ 0 };
	return (struct compress_link){ .latency_s = links_pair(links, from, to)->rtt_s / 2,
				       .bytes_per_s = links_rate(links, from, to) };
}

bool compress_network_is_known(const struct compress_network *network)
{
	for (int rank = 0; rank < network->world; rank++)
		if (compress_network_link(network, rank).bytes_per_s > 0)
			return true;
	return false;
}
