package flow

import "golang.org/x/net/dns/dnsmessage"

// Asked returns the queried name of a DNS response, including a negative one.
func Asked(message []byte) (string, bool) {
	var p dnsmessage.Parser
	head, err := p.Start(message)
	if err != nil || !head.Response {
		return "", false
	}
	q, err := p.Question()
	if err != nil {
		return "", false
	}
	return hostName(q.Name)
}
