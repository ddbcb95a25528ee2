package webhook_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/lookups"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/serve/webhook"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

// caller calls the webhook as an API server does.
type caller struct {
	node       *node.Node
	server     *livetest.Server
	client     *http.Client
	base, path string
}

// start runs a webhook that has seen api and web connect to shop/db, and one edge in the namespace bank. Policies
// allow only api, and deny everything in bank. All services are in mode alert.
func start(t *testing.T, more ...string) *caller {
	const host = "bulkhead-webhook.shop.svc"
	data, err := webhook.GenerateCredentials(host, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	secret, _ := json.Marshal(map[string]any{"kind": "Secret", "metadata": map[string]string{"name": "bulkhead-webhook", "namespace": "shop"}, "data": data})
	var server livetest.Server
	for _, manifest := range append(more, string(secret), dbPolicy("db", "enforce", "api"), namespace("shop", ""),
		"apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: closed, namespace: bank}\nspec: {podSelector: {}, policyTypes: [Ingress]}",
		nodetest.Pod("shop", "db", 2), nodetest.Pod("shop", "api", 3), nodetest.Pod("shop", "web", 4), nodetest.Pod("bank", "app", 5), nodetest.Pod("bank", "vault", 6)) {
		server.Apply(t, manifest)
	}
	address, roots := freeAddress(t), x509.NewCertPool()
	roots.AppendCertsFromPEM(data["tls.crt"])
	c := &caller{server: &server, base: "https://" + address, path: "/preview/" + string(data["token"]),
		client: &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: host}}}}
	c.node, _ = nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)), withWebhook("shop", address))
	t.Cleanup(c.client.CloseIdleConnections)
	for range 1200 {
		nodetest.Connect(t, c.node, "shop/api", "shop/db", 5432)
	}
	nodetest.Connect(t, c.node, "shop/web", "shop/db", 5432)
	nodetest.Connect(t, c.node, "bank/app", "bank/vault", 8200)
	wait.For(t, "the webhook", func() error {
		_, _, err := fixture.Get(c.client, c.base)
		if err == nil && !c.node.Kubernetes.Synced() {
			err = errors.New("policies not read yet")
		}
		return err
	})
	return c
}

var age = regexp.MustCompile(`last seen \w+ ago`)

// expect waits for the warnings of a change. On an overloaded machine, the first responses may report a timeout.
func (c *caller) expect(t *testing.T, resource, before, after string, want ...string) {
	t.Helper()
	r := &admissionv1.AdmissionRequest{UID: "7"}
	r.Resource.Resource = resource
	if resource == "ingresses" {
		r.Kind.Group = "networking.k8s.io"
		r.Kind.Kind = "Ingress"
	}
	r.OldObject.Raw, _ = yaml.YAMLToJSON([]byte(before))
	r.Object.Raw, _ = yaml.YAMLToJSON([]byte(after))
	body, _ := json.Marshal(admissionv1.AdmissionReview{Request: r})
	wait.For(t, "the warnings", func() error {
		response, err := c.client.Post(c.base+c.path, "application/json", bytes.NewReader(body))
		if err != nil {
			return err
		}
		defer response.Body.Close()
		var review admissionv1.AdmissionReview
		if err := json.NewDecoder(response.Body).Decode(&review); err != nil || !review.Response.Allowed || review.Response.UID != r.UID {
			t.Fatalf("%+v, %v", review.Response, err)
		}
		got := review.Response.Warnings
		for i := range max(len(got), len(want)) {
			if len(got) != len(want) || !strings.Contains(age.ReplaceAllString(got[i], "AGE"), want[i]) {
				return fmt.Errorf("got %q, want %q", got, want)
			}
		}
		return nil
	})
}

func TestWarnings(t *testing.T) {
	const (
		api      = "shop/api → shop/db TCP/5432 (1,200 connections, AGE)"
		web      = "shop/web → shop/db TCP/5432 (1 connection, AGE)"
		notReady = " is not ready to be enforced"
		enforce  = "labels: {bulkhead.dev/mode: enforce}"
		global   = "apiVersion: bulkhead.dev/v1alpha1\nkind: GlobalPolicy\nmetadata: {name: a}\nspec: {namespaceSelector: {}, ingress: [{action: Deny, ports: [{port: 5432}]}]}"
	)
	c, db, shop := start(t), dbPolicy("db", "enforce", "api"), namespace("shop", "")
	for name, row := range map[string]struct {
		resource, before, after string
		want                    []string
	}{
		"update":            {"policies", db, dbPolicy("db", "enforce", "nobody"), []string{"would deny " + api + " in mode enforce"}},
		"no change":         {"policies", db, db, nil},
		"harmless":          {"policies", "", dbPolicy("more", "enforce", "nobody"), nil},
		"shadow":            {"policies", "", dbPolicy("db.shadow", "shadow", "nobody"), []string{"once promoted, would deny " + api}},
		"cluster-wide":      {"globalpolicies", "", global, []string{"would deny " + api}},
		"unreadable":        {"policies", "", "[1]", []string{"Bulkhead has no preview of this change"}},
		"label":             {"namespaces", shop, namespace("shop", enforce), []string{"would deny " + web, "shop/api" + notReady, "shop/db" + notReady, "shop/web" + notReady}},
		"label elsewhere":   {"namespaces", namespace("bank", ""), namespace("bank", enforce), []string{"would deny bank/app → bank/vault TCP/8200", "bank/app" + notReady, "bank/vault" + notReady}},
		"annotation":        {"namespaces", shop, namespace("shop", "annotations: {mode.bulkhead.dev/db: enforce}"), []string{"would deny " + web, "shop/db" + notReady}},
		"exception":         {"namespaces", shop, namespace("shop", enforce+", annotations: {mode.bulkhead.dev/db: alert}"), []string{"shop/api" + notReady, "shop/web" + notReady}},
		"invalid":           {"namespaces", shop, namespace("shop", `annotations: {mode.bulkhead.dev/db: "on\e"}`), []string{`mode "on\x1b": want learn, alert or enforce`}},
		"new and invalid":   {"namespaces", "", namespace("new", "labels: {bulkhead.dev/mode: audit}"), []string{`label bulkhead.dev/mode: mode "audit"`}},
		"existing name":     {"namespaces", "", namespace("shop", enforce), nil},
		"unrelated objects": {"secrets", "", db, nil},
		"delete":            {"policies", db, "", []string{"ingress of shop/db is no longer isolated", "would allow " + web}},
	} {
		t.Run(name, func(t *testing.T) { c.expect(t, row.resource, row.before, row.after, row.want...) })
	}
}

func TestStoppedLookup(t *testing.T) {
	const record = "_ldap._tcp.corp.example"
	c := start(t)
	c.server.Apply(t, namespace("shop", "labels: {bulkhead.dev/mode: enforce}"))
	seen := map[string]*lookups.Record{"shop/db": {Active: time.Now(), Found: map[string]time.Time{record: time.Now()}}}
	if err := errors.Join(store.PutLookups(c.node.Store, seen), c.node.Dataplane.Restore()); err != nil {
		t.Fatal(err)
	}

	const list = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: lookups, namespace: shop}\n" +
		"spec: {podSelector: {}, isolate: false, lookups: {}}"
	c.expect(t, "policies", "", list, "shop/db has looked up "+record)
}

func TestIncompletePreview(t *testing.T) {
	c := start(t, "apiVersion: v1\nkind: Node\nmetadata: {name: node2}", strings.Replace(nodetest.Pod("bank", "batch", 9), "node1", "node2", 1))
	c.expect(t, "policies", "", dbPolicy("more", "enforce", "nobody"), "this preview is incomplete: the connections of some nodes are not fully known")
}

// In this cluster, every survey leads to a warning.
func TestUnchangedObjectsNeedNoSurvey(t *testing.T) {
	c := start(t, "apiVersion: v1\nkind: Node\nmetadata: {name: node2}", strings.Replace(nodetest.Pod("bank", "batch", 9), "node1", "node2", 1))
	db := dbPolicy("db", "enforce", "api")
	with := func(metadata string) string {
		return strings.Replace(db, "metadata: {", "metadata: {"+metadata+", ", 1)
	}

	c.expect(t, "policies", db, db)
	c.expect(t, "policies", "", db)
	c.expect(t, "policies", db, with("labels: {helm.sh/chart: shop-2}, annotations: {example.com/commit: abc}"))
	c.expect(t, "policies", db, with("annotations: {bulkhead.dev/note: abc}"), "this preview is incomplete")
}

func TestRequestsNeedTheToken(t *testing.T) {
	c := start(t)
	for path, want := range map[string]int{"/": http.StatusNotFound, "/preview/": http.StatusNotFound, c.path + "x": http.StatusNotFound, c.path: http.StatusBadRequest} {
		if status, _, err := fixture.Get(c.client, c.base+path); err != nil || status != want {
			t.Errorf("%s: status %d, want %d; %v", path, status, want, err)
		}
	}
}
