// Passes IPv4 packets between TUN devices after a delay. It replaces netem, which some kernels lack.
//
// Usage: router DESCRIPTOR...   The Nth device belongs to the host whose address ends in N.
//
// Each line on stdin is a new one-way delay in nanoseconds, and is confirmed with an empty line. The router ends with stdin.
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <linux/virtio_net.h>
#include <netinet/ip.h>
#include <poll.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000
// With this header, the kernel passes up to 64 KiB of a TCP stream as one packet, and computes no checksums.
#define PREFIX_BYTES sizeof(struct virtio_net_hdr)
#define PACKET_BYTES_MAX (PREFIX_BYTES + IP_MAXPACKET)
// Packets beyond this are dropped, as by a real router.
#define QUEUE_BYTES_MAX (256 << 20)
// Packets from one device in a row, so that a busy host does not hold up the others.
#define BURST 16

struct packet {
    struct packet *next;
    int64_t due;
    int device;
    size_t size;
    char data[];
};

static struct packet *head;
static struct packet **tail = &head;
static size_t queued_bytes;
static int64_t delay;

// The first is stdin, so a host's number is the index of its device.
static struct pollfd inputs[256];
static int input_count;

static int64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * SECOND + time.tv_nsec;
}

// Returns -1 if no host has the destination address.
static int route(const char *data, size_t size) {
    struct iphdr header;
    if (size < PREFIX_BYTES + sizeof header) return -1;
    memcpy(&header, data + PREFIX_BYTES, sizeof header);
    int host = ntohl(header.daddr) & 0xff;
    if (header.version != 4 || host == 0 || host >= input_count) return -1;
    return inputs[host].fd;
}

static void receive(int source) {
    static char buffer[PACKET_BYTES_MAX];
    for (int count = 0; count < BURST; count++) {
        ssize_t size = read(source, buffer, sizeof buffer);
        if (size < 0 && errno == EAGAIN) return;
        if (size < 0) err(1, "cannot read a packet");
        int device = route(buffer, size);
        if (device < 0 || queued_bytes > QUEUE_BYTES_MAX) continue;

        struct packet *packet = malloc(sizeof *packet + size);
        if (!packet) err(1, "cannot queue a packet");
        *packet = (struct packet){.due = now() + delay, .device = device, .size = size};
        memcpy(packet->data, buffer, size);
        *tail = packet;
        tail = &packet->next;
        queued_bytes += size;
    }
}

static void deliver_due_packets(void) {
    while (head && head->due <= now()) {
        struct packet *packet = head;
        if (write(packet->device, packet->data, packet->size) < 0) warn("cannot deliver a packet");
        head = packet->next;
        queued_bytes -= packet->size;
        free(packet);
    }
    if (!head) tail = &head;
}

static void change_delay(void) {
    char line[32] = {0};
    if (read(STDIN_FILENO, line, sizeof line - 1) <= 0) exit(0);
    delay = atoll(line);
    if (write(STDOUT_FILENO, "\n", 1) < 0) err(1, "cannot confirm the delay");
}

static void wait_for_work(void) {
    int64_t remaining = head ? head->due - now() : SECOND;
    if (remaining < 0) remaining = 0;
    struct timespec timeout = {.tv_sec = remaining / SECOND, .tv_nsec = remaining % SECOND};
    if (ppoll(inputs, input_count, &timeout, NULL) < 0) err(1, "cannot wait for packets");
}

int main(int argc, char **argv) {
    if (argc < 2 || argc > 255) errx(2, "usage: router DESCRIPTOR...");
    input_count = argc;
    for (int index = 0; index < input_count; index++) {
        inputs[index] = (struct pollfd){.fd = index == 0 ? STDIN_FILENO : atoi(argv[index]), .events = POLLIN};
    }
    // A network does not get slower when its hosts are busy.
    prctl(PR_SET_TIMERSLACK, 1);
    if (setpriority(PRIO_PROCESS, 0, -15) < 0) warn("busy hosts will lengthen the delay: cannot raise the priority");

    for (;;) {
        wait_for_work();
        if (inputs[0].revents) change_delay();
        for (int host = 1; host < input_count; host++) {
            if (inputs[host].revents) receive(inputs[host].fd);
        }
        deliver_due_packets();
    }
}
