package story

import (
	"fmt"
	"strings"
)

// The Compose projects, or namespaces. Most of a story is about the first.
var projects = []string{"shop", "ops", "tmp"}

// A part is a piece of an application. Its steps deploy services and declare their calls.
type part struct {
	name   string
	chance float64
	steps  func(g *generator) []string // none if the platform lacks it
}

var parts = []part{
	{"deployments", 1, func(g *generator) []string {
		db := "deploy shop/db tier=data" + g.maybe(0.4, " stateful") + g.maybe(0.4, " cluster-ip") + g.maybe(0.4, " udp")
		return []string{"deploy shop/web tier=front" + g.maybe(0.3, " published") + g.cookie(), db + g.elsewhere(), "calls shop/web shop/db 5432"}
	}},
	{"datagrams", 0.9, func(g *generator) []string {
		return g.only(g.world.service("shop/db").echoes, fmt.Sprint("calls shop/web shop/db UDP/", echoPort))
	}},
	{"third-service", 0.6, func(g *generator) []string {
		api := "deploy shop/api tier=" + g.pick("front", "front", "data") + g.elsewhere() + g.image("shop/api")
		return []string{api, "calls shop/web shop/api 8080", "calls shop/api shop/db 5432"}
	}},
	{"second-project", 0.55, func(g *generator) []string {
		steps := []string{"deploy ops/mon tier=front" + g.image("shop/web"), "calls ops/mon shop/web 8080"}
		if g.chance(0.6) { // it has the name and the labels of another
			steps = append(steps, "deploy ops/db tier=data"+g.elsewhere(), "calls ops/mon ops/db 5432")
		}
		return steps
	}},
	{"job", 0.35, func(g *generator) []string {
		return []string{"deploy shop/backup tier=batch job", "calls shop/backup shop/db 5432", "traffic shop/backup", "stop shop/backup"}
	}},
	{"shared-network", 0.25, func(g *generator) []string {
		return g.only(g.compose, "deploy shop/worker tier=front shares=shop/web")
	}},
	{"outside-client", 0.3, func(g *generator) []string {
		return []string{"calls " + g.pick(g.outsiders()...) + " shop/web 8080"}
	}},
	{"outside-name", 0.6, func(g *generator) []string {
		return []string{"calls " + g.pick("shop/web", "shop/web", "shop/db") + " " + outsideNames[0] + " 443"}
	}},
	{"outside-alias", 0.3, func(g *generator) []string { return []string{"calls shop/web " + aliasName + " 443"} }},
	{"outside-address", 0.25, func(g *generator) []string { return []string{"calls shop/web " + g.family().office + " 443"} }},
	{"resolver", 0.25, func(g *generator) []string {
		id := g.pick("shop", "ops") + "/dns"
		steps := []string{"deploy " + id + " tier=infra resolver", fmt.Sprint("calls ", id, " ", g.families()[0].router, " UDP/53")}
		if g.chance(0.5) {
			steps = append(steps, "deploy shop/rec tier=infra recursor",
				fmt.Sprint("calls ", id, " shop/rec UDP/", recursorPort), fmt.Sprint("calls shop/rec ", g.families()[0].router, " UDP/53"))
		}
		return append(steps, "use-resolver", "restart shop/web", "restart shop/db")
	}},
}

// elsewhere sometimes places a service on the second host.
func (g *generator) elsewhere() string {
	if len(g.hosts) > 1 {
		return g.maybe(0.6, " host=2")
	}
	return ""
}

// image gives a service of Compose the image that was built for one, which has that service's labels.
func (g *generator) image(builtFor string) string {
	if g.compose {
		return " image=" + builtFor
	}
	return ""
}

// cookie sometimes gives a service a DNS cookie of a client and of a server (RFC 9018). Its bytes are often extreme.
func (g *generator) cookie() string {
	var client strings.Builder
	for range 8 {
		client.WriteString(g.pick("00", "01", "ff", fmt.Sprintf("%02x", g.IntN(256))))
	}
	return g.maybe(0.4, fmt.Sprintf(" cookie=%s01000000%08x%016x", &client, g.Uint32(), g.Uint64()))
}
