// Prints the IPv4 address of each name on standard input, as the C library resolves it.
#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>

int main(void) {
	char name[256];
	while (scanf("%255s", name) == 1) {
		struct addrinfo *found;
		int err = getaddrinfo(name, NULL, NULL, &found);
		if (err != 0) {
			puts(gai_strerror(err));
		} else {
			puts(inet_ntoa(((struct sockaddr_in *)found->ai_addr)->sin_addr));
			freeaddrinfo(found);
		}
		fflush(stdout);
	}
	return 0;
}
