package ui

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// cluster builds the graph of a cluster that is too large to run in a test.
type cluster struct{ api.Graph }

// calls adds allowed edges. A server without a slash or a dot is in the namespace of its client.
func (c *cluster) calls(client string, port uint16, servers ...string) {
	namespace, _, _ := strings.Cut(client, "/")
	c.add(client)
	for _, server := range servers {
		if !strings.ContainsAny(server, "/.") {
			server = namespace + "/" + server
		}
		c.add(server)
		c.Edges = append(c.Edges, api.Edge{Client: client, Server: server, Protocol: "TCP", Port: port, Count: 100,
			First: time.Now().Add(-time.Hour), Last: time.Now(), Clients: []string{}, Servers: []string{},
			Verdict: "allow"})
	}
}

// denied adds an edge whose connections were blocked.
func (c *cluster) denied(client, server string) {
	c.calls(client, 22, server)
	e := &c.Edges[len(c.Edges)-1]
	e.Verdict, e.Denied = "deny", e.Count
}

func (c *cluster) add(name string) {
	n := api.GraphNode{Name: name, Kind: "world"}
	if strings.Contains(name, "/") {
		n = api.GraphNode{Name: name, Kind: "service", Workloads: 1, Mode: "enforce"}
	} else if strings.HasPrefix(name, "node:") {
		n.Kind = "network"
	}
	if !slices.Contains(c.Nodes, n) {
		c.Nodes = append(c.Nodes, n)
	}
}

// services returns the services whose names have the suffix.
func (c *cluster) services(suffix string) (names []string) {
	for _, n := range c.Nodes {
		if n.Kind == "service" && strings.HasSuffix(n.Name, suffix) {
			names = append(names, n.Name)
		}
	}
	return names
}

// rows adds calls within a namespace. Each row is a client, followed by its servers.
func (c *cluster) rows(namespace string, rows ...string) {
	for _, row := range rows {
		names := strings.Fields(row)
		c.calls(namespace+"/"+names[0], 8080, names[1:]...)
	}
}

// demoShop has 13 services: the shop of the demo and its resolver.
func demoShop() *cluster {
	c := &cluster{}
	c.calls("world", 8080, "shop/frontend")
	c.rows("shop", "loadgenerator frontend", "cartservice redis-cart", "recommendationservice productcatalogservice",
		"frontend adservice cartservice checkoutservice currencyservice productcatalogservice",
		"frontend recommendationservice shippingservice",
		"checkoutservice cartservice currencyservice emailservice paymentservice productcatalogservice shippingservice")
	for _, name := range c.services("") {
		c.calls(name, 53, "kube-system/coredns")
	}
	c.denied("shop/recommendationservice", "redis-cart")
	c.denied("shop/frontend", "evil.example")
	return c
}

// outage has eight services, of which two do not run, and eleven denied calls.
func outage() *cluster {
	c := &cluster{}
	c.calls("world", 80, "farm/gateway")
	c.rows("farm", "gateway ingest tsdb", "rules notifier tsdb api.weather.example", "rollup tsdb s3.store.example",
		"notifier smtp.mail.example", "mqtt sms.pager.example")
	for _, pair := range []string{"gateway broker", "ingest broker", "ingest mqtt", "ingest tsdb", "rules broker", "rules mqtt",
		"rules ads.track.example", "broker notifier", "broker tsdb", "notifier sms.pager.example", "tsdb sms.pager.example"} {
		client, server, _ := strings.Cut(pair, " ")
		c.denied("farm/"+client, server)
	}
	for i, n := range c.Nodes {
		if n.Name == "farm/broker" || n.Name == "farm/rollup" {
			c.Nodes[i].Workloads = 0
		}
	}
	return c
}

// twins has 50 services. Two of its namespaces run the same application, and all their services probe each other.
func twins() *cluster {
	c := &cluster{}
	c.calls("world", 443, "travel/gateway", "library/front", "staging/front")
	c.rows("travel", "gateway web mobile-api sessions", "web booking search sessions reviews",
		"mobile-api booking search sessions loyalty", "search search-index pricing seats",
		"booking bookings-db seats pricing loyalty billing/payments people/profiles", "reviews people/profiles")
	c.rows("billing", "payments ledger fraud queue api.pay.example", "refunds payments ledger queue",
		"invoices ledger tax queue billing-db", "ledger billing-db", "fraud data/features")
	c.rows("data", "collector stream", "stream warehouse", "features warehouse", "scheduler exporter reports",
		"exporter warehouse objects billing/billing-db", "dashboard reports", "reports warehouse objects")
	c.rows("people", "login tokens directory profiles", "profiles people-db consent", "consent people-db")
	for _, namespace := range []string{"library", "staging"} {
		c.rows(namespace, "front loans catalog search", "loans pg redis mailer", "catalog pg", "search catalog")
	}
	for _, a := range strings.Fields("front loans catalog search pg redis mailer") {
		for _, b := range strings.Fields("front loans catalog search pg redis mailer") {
			c.denied("library/"+a, "staging/"+b)
			c.denied("staging/"+a, "library/"+b)
		}
	}
	c.calls("monitoring/prometheus", 9090, c.services("")...)
	return c
}

// oneNamespace has 35 services in calls up to eight deep. One of them scrapes all others.
func oneNamespace() *cluster {
	c := &cluster{}
	c.calls("world", 443, "shop/proxy")
	c.rows("shop",
		"proxy storefront admin", "storefront catalog search cart checkout accounts reviews", "admin catalog reports",
		"catalog catalog-db images", "search elasticsearch", "cart cart-valkey pricing", "checkout cart orders",
		"accounts accounts-db sessions", "reviews reviews-db", "orders orders-db payments shipping inventory",
		"payments ledger fraud-detection api.pay.example", "ledger ledger-db kafka", "shipping kafka api.geo.example",
		"inventory inventory-db", "kafka zookeeper", "notifications kafka mailer", "mailer api.mail.example",
		"images minio", "reports orders-db", "indexer elasticsearch catalog", "backup orders-db minio",
	)
	c.denied("shop/reviews", "accounts-db")
	c.calls("shop/prometheus", 8080, c.services("")...)
	return c
}

// severalNamespaces has 35 services: five applications and their platform. The scraper calls a minority of them.
func severalNamespaces() *cluster {
	c := &cluster{}
	for _, client := range []string{"world", "node:node1", "node:node2"} {
		c.calls(client, 8000, "gateway/traefik")
	}
	for _, app := range []string{"blog", "crm", "hr", "shop", "wiki"} {
		name := app + "/" + app
		c.calls("gateway/traefik", 8000, name+"-web", name+"-api")
		c.calls(name+"-web", 8000, name+"-api")
		c.calls(name+"-api", 8000, name+"-postgresql", name+"-valkey", "storage/seaweedfs-filer")
		c.calls(name+"-migrate", 5432, name+"-postgresql")
	}
	c.calls("crm/crm-api", 443, "shop/shop-api", "workflow/temporal", "api.mail.example")
	c.calls("shop/shop-api", 443, "workflow/temporal", "api.pay.example", "api.geo.example")
	c.calls("shop/shop-backup", 443, "shop-postgresql", "storage/seaweedfs-filer")
	c.calls("workflow/worker", 7233, "temporal", "storage/seaweedfs-filer")
	c.calls("storage/seaweedfs-filer", 9333, "seaweedfs-master", "seaweedfs-volume", "etcd")
	c.calls("storage/seaweedfs-master", 8080, "seaweedfs-volume")
	c.denied("shop/shop-web", "evil.example")
	c.calls("monitoring/prometheus", 9090, append(c.services("-api"), "gateway/traefik", "storage/etcd")...)
	for _, name := range c.services("") {
		c.calls(name, 53, "kube-system/coredns")
	}
	return c
}

// teams has 300 services: a gateway, a scraper, and the others in so many namespaces.
func teams(namespaces int) *cluster {
	c := &cluster{}
	random := rand.New(rand.NewPCG(1, 1))
	name := func(i int) string { return fmt.Sprintf("team-%02d/service-%03d", i%namespaces, i) }
	c.calls("world", 443, "gateway/traefik")
	for i := range 298 {
		c.add(name(i))
		if earlier := i / namespaces; earlier > 0 {
			c.calls(name(i%namespaces+namespaces*random.IntN(earlier)), 8080, name(i))
		} else if i%3 == 0 {
			c.calls("gateway/traefik", 8080, name(i))
		}
		if i%5 == 4 {
			c.calls(name(i), 8081, name(random.IntN(i)))
		}
	}
	c.denied(name(7), "evil.example")
	c.calls("monitoring/prometheus", 9090, c.services("")...)
	return c
}
