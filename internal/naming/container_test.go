package naming

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// parse reads "key=value key=value". C. stands for the prefix of Compose, and S. for that of Swarm.
func parse(text string) Labels {
	l := Labels{}
	for pair := range strings.FieldsSeq(strings.NewReplacer("C.", composePrefix, "S.", swarmPrefix).Replace(text)) {
		key, value, _ := strings.Cut(pair, "=")
		l[key] = value
	}
	return l
}

// created merges labels as the engines do.
func created(name, image, given string) Container {
	l := parse(image)
	maps.Copy(l, parse(given))
	return Container{Name: name, Labels: l, Inherited: SharedKeys(l, parse(image))}
}

func TestImageCannotChooseIdentity(t *testing.T) {
	const (
		built = "C.project=shop C.service=api C.version=2.40.3"
		marks = " C.oneoff=False C.container-number=1 C.config-hash=1 C.image=sha256:1"
		swarm = "S.task.id=1 S.service.name=shop_api com.docker.stack.namespace=shop"
		nomad = "com.hashicorp.nomad.alloc_id=1 com.hashicorp.nomad.job_name=shop com.hashicorp.nomad.task_group_name=api"
	)
	for _, tt := range []struct{ what, name, image, given, service, project string }{
		{"a job with a built image", "job", built, "app=runner", "runner", ""},
		{"a job with a name like Compose's", "shop-api-7", built, "app=runner", "runner", ""},
		{"an image with every label", "job", built + marks, "", "job", ""},
		{"only the service is given", "job", built, "C.service=test", "job", ""},
		{"only the project is given", "job", built, "C.project=ci", "job", "ci"},
		{"Compose with a built image", "custom", built, built + marks, "shop-api", "shop"},
		{"Compose in another project", "custom", built, "C.project=test C.service=api" + marks, "test-api", "test"},
		{"Compose with a committed image", "custom", built + marks, built + marks + " C.image=sha256:2", "shop-api", "shop"},
		{"the same, if no label differs", "shop-api-1", built + marks, built + marks, "shop-api", "shop"},
		{"Compose with Swarm's labels", "x", swarm, "C.project=ci C.service=job" + marks, "ci-job", "ci"},
		{"podman-compose", "job", "io.podman.compose.project=shop io.podman.compose.service=api io.podman.compose.config-hash=1", "", "job", ""},
		{"Swarm's labels", "job", swarm, "", "job", ""},
		{"Swarm with a committed image", "x", swarm, swarm + " S.task.id=2", "shop_api", "shop"},
		{"Swarm without a stack", "x", swarm + " " + built, "S.task.id=2 S.service.name=job", "job", ""},
		{"Nomad's labels", "job", nomad, "", "job", ""},
		{"Nomad without extra labels", "x", nomad, "com.hashicorp.nomad.alloc_id=2", "ci-test", "ci"},
		{"a systemd unit", "job", "PODMAN_SYSTEMD_UNIT=db.service", "", "job", ""},
		{"Bulkhead's labels", "job", "bulkhead.dev/service-name=db bulkhead.dev/container=db", "", "job", ""},
		{"a given name", "job", "bulkhead.dev/service-name=db", "bulkhead.dev/service-name=web", "web", ""},
		{"a forged list", "job", InheritedLabel + "=app,", "app=runner", "runner", ""},
		{"an application", "job", "app=db", "", "job", ""},
		{"a label of the order", "job", "team=db", "", "job", ""},
		{"a Job", "job", "job-name=db", "", "job", ""},
		{"a longer name", "shop-1", "role=db", "", "shop", ""},
	} {
		c := created(tt.name, tt.image, tt.given)
		c.Env = []string{"NOMAD_JOB_ID=ci", "NOMAD_GROUP_NAME=test", "NOMAD_ALLOC_ID=2"}
		order := []string{"team"}
		l := c.Identify(order)
		if service := Service(c.Name, Owner{}, l, order); service != tt.service || Project(l) != tt.project {
			t.Errorf("%s: got service %q of project %q, want %q of %q", tt.what, service, Project(l), tt.service, tt.project)
		}
		for key := range Inherited(l) {
			if isReserved(key) {
				t.Errorf("%s: it has %s from its image", tt.what, key)
			}
		}
	}
}

func TestComposeOfNerdctl(t *testing.T) {
	for name, want := range map[string]string{"shop-api-1": "shop", "shop_api_1": "shop", "shop-api-run-0a1b": "shop", "shop-api": "", "job-1": ""} {
		c := created(name, "C.project=shop C.service=api", "C.project=shop C.service=api")
		c.Nerdctl = true
		if got := Project(c.Identify(nil)); got != want {
			t.Errorf("%s: got project %q, want %q", name, got, want)
		}
	}
}

// Without the image, no container of a tool or with a label of its own loses its identity.
func TestUnknownImage(t *testing.T) {
	for labels, want := range map[string]string{
		"C.project=shop C.service=api C.version=2 C.config-hash=1": "shop-api",
		"C.project=shop C.service=api":                             "shop-api",
		"bulkhead.dev/service-name=db":                             "db",
		"C.project=shop C.service=api C.version=2":                 "job",
	} {
		c := Container{Name: "job", Labels: parse(labels)}
		if got := Service(c.Name, Owner{}, c.Identify(nil), nil); got != want {
			t.Errorf("%s: got %q, want %q", labels, got, want)
		}
	}
}

func TestOtherLabelsOfImageStay(t *testing.T) {
	const ofImage = "tier=front org.opencontainers.image.title=a org.opencontainers.image.vendor=b"
	l, _ := created("web", ofImage, "app=web").Vet()
	if !maps.Equal(Inherited(l), parse(ofImage)) || !maps.Equal(Own(l), parse("app=web")) {
		t.Errorf("got %v", l)
	}
	if got, want := l[InheritedLabel], "org.opencontainers.image.*,tier,"; got != want {
		t.Errorf("got the list %q, want %q", got, want)
	}
}

func TestImageDisplacesNoLabel(t *testing.T) {
	var image strings.Builder
	for i := range 2 * maxLabels {
		fmt.Fprintf(&image, "a%d=x ", i)
	}
	if l, _ := created("job", image.String(), "app=runner").Vet(); l["app"] != "runner" || len(l) > maxLabels {
		t.Errorf("got %d labels, and app=%q", len(l), l["app"])
	}
}

func TestInheritedKeys(t *testing.T) {
	blobs := map[string]string{
		"index":       `{"manifests":[{"digest":"other platform"},{"digest":"attestation"},{"digest":"manifest"}]}`,
		"attestation": `{"config":{"digest":"empty"}}`,
		"empty":       `{}`,
		"manifest":    `{"config":{"digest":"config"}}`,
		"config":      `{"manifests":1,"config":{"Labels":{"a":"1","b":"other"}}}`,
		"incomplete":  `{"config":{"digest":"gone"}}`,
		"loop":        `{"manifests":[{"digest":"loop"}]}`,
	}
	read := func(digest string) ([]byte, error) {
		if text, stored := blobs[digest]; stored {
			return []byte(text), nil
		}
		return nil, nil
	}
	for digest, want := range map[string][]string{"index": {"a"}, "config": {"a"}, "empty": {}, "gone": nil, "incomplete": nil, "loop": nil} {
		got, err := InheritedKeys(parse("a=1 b=2 c=3"), digest, read)
		if !slices.Equal(got, want) || (got == nil) != (want == nil) || (err != nil) != (digest == "loop") {
			t.Errorf("%s: got %#v, %v; want %#v", digest, got, err, want)
		}
	}
}

func TestRepository(t *testing.T) {
	for reference, want := range map[string]string{
		"registry.example:5000/web:1": "registry.example:5000/web",
		"web@sha256:0123":             "web",
		"sha256:0123":                 "sha256:0123",
	} {
		if got := Repository(reference); got != want {
			t.Errorf("%s: got %s, want %s", reference, got, want)
		}
	}
}
