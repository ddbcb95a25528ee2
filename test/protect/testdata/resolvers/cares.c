// Prints the IPv4 address of each name on standard input, as c-ares resolves it.
#include <sys/select.h>

#include <ares.h>
#include <arpa/inet.h>
#include <stdio.h>

static void print(void *arg, int status, int timeouts, struct ares_addrinfo *found) {
	if (status != ARES_SUCCESS || found->nodes == NULL) {
		puts(ares_strerror(status));
	} else {
		puts(inet_ntoa(((struct sockaddr_in *)found->nodes->ai_addr)->sin_addr));
	}
	ares_freeaddrinfo(found);
	fflush(stdout);
}

int main(void) {
	ares_channel channel;
	if (ares_library_init(ARES_LIB_INIT_ALL) != ARES_SUCCESS || ares_init(&channel) != ARES_SUCCESS) {
		return 1;
	}

	char name[256];
	while (scanf("%255s", name) == 1) {
		ares_getaddrinfo(channel, name, NULL, NULL, print, NULL);
		for (;;) {
			fd_set readers, writers;
			FD_ZERO(&readers);
			FD_ZERO(&writers);
			int count = ares_fds(channel, &readers, &writers);
			if (count == 0) {
				break;
			}
			struct timeval timeout;
			select(count, &readers, &writers, NULL, ares_timeout(channel, NULL, &timeout));
			ares_process(channel, &readers, &writers);
		}
	}
	return 0;
}
