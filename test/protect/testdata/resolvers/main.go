// This program prints the address of each name on standard input, as Go's own resolver finds it.
package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
)

func main() {
	resolver := net.Resolver{PreferGo: true}
	for names := bufio.NewScanner(os.Stdin); names.Scan(); {
		if found, err := resolver.LookupHost(context.Background(), names.Text()); err != nil {
			fmt.Println(err)
		} else {
			fmt.Println(found[0])
		}
	}
}
