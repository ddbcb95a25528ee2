// Package cidr parses CIDRs. It is faster than [netip.ParsePrefix] for IPv4, which matters for an AddressGroup with tens
// of thousands of them.
package cidr

import "net/netip"

// Parse returns the same result as [netip.ParsePrefix].
func Parse(text string) (netip.Prefix, error) {
	if p, ok := parseIPv4(text); ok {
		return p, nil
	}
	return netip.ParsePrefix(text)
}

// parseIPv4 reports whether text is a valid IPv4 CIDR, and returns it.
func parseIPv4(text string) (_ netip.Prefix, ok bool) {
	const separators = ".../" // the one that follows each byte of the address
	var addr [4]byte
	for i := range addr {
		n, digits := leadingNumber(text)
		if digits == 0 || n > 255 || digits == len(text) || text[digits] != separators[i] {
			return netip.Prefix{}, false
		}
		addr[i] = byte(n)
		text = text[digits+1:]
	}
	bits, digits := leadingNumber(text)
	if digits == 0 || bits > 32 || digits != len(text) {
		return netip.Prefix{}, false
	}
	return netip.PrefixFrom(netip.AddrFrom4(addr), bits), true
}

// leadingNumber reads a decimal number of up to three digits. A first digit of zero ends the number.
func leadingNumber(text string) (n, digits int) {
	for digits < min(len(text), 3) && '0' <= text[digits] && text[digits] <= '9' {
		n = 10*n + int(text[digits]-'0')
		digits++
		if n == 0 {
			break
		}
	}
	return n, digits
}
