/*
 * Delay, jitter and loss for kernels without netem. Reads the frames addressed to each host from a
 * TAP device and writes them back when they are due.
 *
 * Standard input has one line for each path: DEVICE SOURCE DELAY_S JITTER_S LOSS, where SOURCE is
 * the last byte of the sender's MAC address. The program prints "ready" once it forwards frames.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <linux/virtio_net.h>
#include <malloc.h>
#include <math.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { HOSTS = 256, FRAME = 65536 + ETH_HLEN, BATCH = 512 };

/* With segmentation offload, a frame holds up to 64 KiB of TCP segments behind one header. */
struct frame {
	struct frame *next;
	double due;
	size_t length;
	struct virtio_net_hdr offload;
	unsigned char bytes[]; /* the IP header is 4-byte aligned */
};

struct path {
	int tap;
	double delay_s, jitter_s, loss;
	struct frame *head, *tail; /* first in, first out: jitter does not reorder */
};

static struct pollfd taps[HOSTS];
static struct path paths[HOSTS * HOSTS], *route[HOSTS][HOSTS];
static int tap_count, path_count;
/* Batches save CPU time: the loop pauses for a hundredth of the shortest delay. */
static double tick_s = 0.0005;

static double now(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (double)t.tv_sec + (double)t.tv_nsec * 1e-9;
}

static int attach(const char *device)
{
	struct ifreq request = { .ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR };
	int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);

	snprintf(request.ifr_name, IFNAMSIZ, "%s", device);
	if (fd < 0 || ioctl(fd, TUNSETIFF, &request) < 0 ||
	    ioctl(fd, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4) < 0)
		err(1, "cannot attach to %s", device);
	return fd;
}

static void read_paths(void)
{
	char device[IFNAMSIZ], last[IFNAMSIZ] = "";
	struct path path = { 0 };
	unsigned char source;

	while (scanf("%15s %hhu %lf %lf %lf", device, &source, &path.delay_s, &path.jitter_s,
		     &path.loss) == 5) {
		if (strcmp(device, last) != 0) {
			taps[tap_count++] = (struct pollfd){ path.tap = attach(device), POLLIN };
			strcpy(last, device);
		}
		if (path.delay_s > 0)
			tick_s = fmin(tick_s, path.delay_s / 100);
		paths[path_count] = path;
		route[tap_count - 1][source] = &paths[path_count++];
	}
}

static uint16_t fold(uint32_t sum)
{
	sum = (sum & 0xffff) + (sum >> 16);
	return (uint16_t)(sum + (sum >> 16));
}

static void emit(int tap, struct iovec *parts, int count)
{
	/* A full queue or a link that is down loses the frame. */
	ssize_t written = writev(tap, parts, count);

	(void)written;
}

/* Writes bytes [from, to) of the TCP payload as a frame of their own. */
static void emit_segments(int tap, struct frame *frame, size_t header, size_t from, size_t to)
{
	uint16_t copy[(2 + ETH_HLEN + 120) / 2] __attribute__((aligned(4)));
	struct iphdr *ip = (void *)(copy + (2 + ETH_HLEN) / 2);
	struct virtio_net_hdr offload = frame->offload;
	size_t cut = frame->length - header - (to - from);
	struct tcphdr *tcp;
	uint32_t sum = 0;

	memcpy(copy + 1, frame->bytes, header);
	tcp = (void *)((char *)(copy + 1) + offload.csum_start);
	ip->tot_len = htons((uint16_t)(ntohs(ip->tot_len) - cut));
	ip->check = 0;
	for (int i = 0; i < ip->ihl * 2; i++)
		sum += copy[(2 + ETH_HLEN) / 2 + i];
	ip->check = (uint16_t)~fold(sum);
	tcp->seq = htonl(ntohl(tcp->seq) + (uint32_t)from);
	tcp->check = htons(fold(ntohs(tcp->check) + (uint16_t)~cut)); /* of the pseudo-header */
	if (header + to < frame->length)
		tcp->fin = tcp->psh = 0;
	if (to - from <= offload.gso_size)
		offload.gso_type = VIRTIO_NET_HDR_GSO_NONE;
	offload.hdr_len = (uint16_t)header;
	emit(tap,
	     (struct iovec[]){ { &offload, sizeof(offload) },
			       { copy + 1, header },
			       { frame->bytes + header + from, to - from } },
	     3);
}

/* Loses each segment independently, as a wire would. */
static void deliver(const struct path *path, struct frame *frame)
{
	size_t start = frame->offload.csum_start, size = frame->offload.gso_size;
	size_t header, payload, from = 0;

	if (path->loss == 0 || frame->offload.gso_type != VIRTIO_NET_HDR_GSO_TCPV4) {
		if (drand48() >= path->loss)
			emit(path->tap,
			     &(struct iovec){ &frame->offload,
					      sizeof(frame->offload) + frame->length },
			     1);
		return;
	}
	header = start + (frame->bytes[start + 12] >> 4) * 4u;
	payload = frame->length - header;
	for (size_t at = 0; at < payload; at += size) {
		if (drand48() >= path->loss)
			continue;
		if (at > from)
			emit_segments(path->tap, frame, header, from, at);
		from = at + size;
	}
	if (from < payload)
		emit_segments(path->tap, frame, header, from, payload);
}

static void receive(int index)
{
	for (int i = 0; i < BATCH; i++) {
		struct frame *frame = malloc(sizeof(*frame) + FRAME), *fitted;
		struct path *path;
		ssize_t got;

		if (!frame)
			err(1, "malloc");
		got = read(taps[index].fd, &frame->offload, sizeof(frame->offload) + FRAME);
		got -= (ssize_t)sizeof(frame->offload);
		if (got < ETH_HLEN || !(path = route[index][frame->bytes[2 * ETH_ALEN - 1]])) {
			free(frame);
			return;
		}
		if ((fitted = realloc(frame, sizeof(*frame) + (size_t)got)))
			frame = fitted;
		frame->next = NULL;
		frame->length = (size_t)got;
		frame->due = now() + path->delay_s + path->jitter_s * (2 * drand48() - 1);
		*(path->head ? &path->tail->next : &path->head) = frame;
		path->tail = frame;
	}
}

/* Delivers the frames that are due; returns when the next one is. */
static double flush(void)
{
	double time = now(), next = time + 60;

	for (struct path *path = paths; path < paths + path_count; path++) {
		while (path->head && path->head->due <= time) {
			struct frame *frame = path->head;

			path->head = frame->next;
			deliver(path, frame);
			free(frame);
		}
		if (path->head)
			next = fmin(next, path->head->due);
	}
	return next;
}

int main(void)
{
	read_paths();
	/* Real-time priority, where permitted, keeps the delay exact on a busy machine. */
	sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){ .sched_priority = 1 });
	mallopt(M_TRIM_THRESHOLD, 1 << 30);
	puts("ready");
	fclose(stdout);
	for (;;) {
		double wait = flush();

		if (tick_s > 50e-6)
			usleep((useconds_t)(tick_s * 1e6));
		wait = fmax(wait - now(), 0);
		ppoll(taps, (nfds_t)tap_count,
		      &(struct timespec){ (time_t)wait, (long)(fmod(wait, 1) * 1e9) }, NULL);
		for (int i = 0; i < tap_count; i++) {
			if (taps[i].revents & POLLERR)
				errx(1, "a device has been removed");
			if (taps[i].revents)
				receive(i);
		}
	}
}
