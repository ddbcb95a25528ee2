package runtimes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"testing"

	containers "github.com/containerd/containerd/api/services/containers/v1"
	content "github.com/containerd/containerd/api/services/content/v1"
	images "github.com/containerd/containerd/api/services/images/v1"
	"github.com/containerd/containerd/api/types"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// The labels of an image, and of a container that was also given app=runner.
const (
	imageLabels  = `"bulkhead.dev/service-name":"db","tier":"data","io.kubernetes.pod.name":"db-0","io.kubernetes.pod.namespace":"shop"`
	mergedLabels = imageLabels + `,"app":"runner"`
	imageConfig  = `{"Config":{"Labels":{` + imageLabels + `}}}`
)

var labelledRecord = &containers.Container{ID: "labelled", Image: "tool:1", Labels: map[string]string{
	"bulkhead.dev/service-name": "db", "tier": "data", podName: "db-0", podNamespace: "shop", "app": "runner", nerdctlName: "job",
}}

type fakeImages struct {
	images.UnimplementedImagesServer
}

func (fakeImages) Get(context.Context, *images.GetImageRequest) (*images.GetImageResponse, error) {
	return &images.GetImageResponse{Image: &images.Image{Target: &types.Descriptor{Digest: "index"}}}, nil
}

type fakeContent struct {
	content.UnimplementedContentServer
}

func (fakeContent) Read(r *content.ReadContentRequest, stream content.Content_ReadServer) error {
	text, stored := map[string]string{
		"index":    `{"manifests":[{"digest":"other platform"},{"digest":"manifest"}]}`,
		"manifest": `{"config":{"digest":"config"}}`,
		"config":   imageConfig,
	}[r.GetDigest()]
	if !stored {
		return status.Error(codes.NotFound, "not found")
	}
	half := len(text) / 2
	return errors.Join(stream.Send(&content.ReadContentResponse{Data: []byte(text[:half])}), stream.Send(&content.ReadContentResponse{Data: []byte(text[half:])}))
}

func serveImages(s *grpc.Server) {
	images.RegisterImagesServer(s, fakeImages{})
	content.RegisterContentServer(s, fakeContent{})
}

// serveEngine has the container "labelled". It answers the query for its image with a status.
func serveEngine(t *testing.T, imageStatus int) string {
	return servePodman(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/images/tool:1/json", "/images/sha256:0a/json":
			w.WriteHeader(imageStatus)
			fmt.Fprint(w, imageConfig)
		case "/containers/labelled/json":
			fmt.Fprint(w, `{"Name":"/job","Image":"sha256:0a","State":{"Running":true,"Pid":1},"Config":{"Image":"tool:1","Labels":{`+mergedLabels+`}}}`)
		default:
			fmt.Fprint(w, `{"Type":"container","Actor":{"ID":"labelled","Attributes":{"name":"job","image":"tool:1",`+mergedLabels+`}}}`)
		}
	})
}

func TestLabelsOfImage(t *testing.T) {
	vetted := map[string]string{"app": "runner", "tier": "data", naming.InheritedLabel: "tier,"}
	trusted := map[string]string{"app": "runner", "tier": "data", "bulkhead.dev/service-name": "db"}
	for _, tt := range []struct {
		name    string
		cfg     Config
		want    map[string]string
		pending bool
	}{
		{"nerdctl", Config{Containerd: (&fakeContainerd{}).serve(t)}, vetted, false},
		{"Podman", Config{Podman: serveEngine(t, http.StatusOK)}, vetted, false},
		{"Docker", Config{Docker: serveEngine(t, http.StatusOK)}, vetted, false},
		{"the image is gone", Config{Docker: serveEngine(t, http.StatusNotFound)}, trusted, false},
		{"the engine fails", Config{Podman: serveEngine(t, http.StatusInternalServerError)}, trusted, true},
	} {
		got, err := New(tt.cfg).Inspect(t.Context(), "labelled")
		isJob := got.Name == "job" && got.Namespace == "" && got.Repository == "tool"
		if err != nil || !isJob || !maps.Equal(got.Labels, tt.want) || got.ImagePending != tt.pending {
			t.Errorf("%s: got %+v, %v; want the labels %v", tt.name, got, err, tt.want)
		}
	}
}

func TestWrapperWithoutImage(t *testing.T) {
	request := []byte(`{"docker":{"Name":"/job","Image":"sha256:0a","Inherited":null,"Config":{"Labels":{` + mergedLabels + `}}}}`)
	if c, _ := DockerStart(request, nil); !c.ImagePending {
		t.Errorf("got %+v, want a pending image", c)
	}
	found, ok := New(Config{Docker: serveEngine(t, http.StatusOK)}).DockerIdentify(t.Context(), request)
	if !ok || found.ImagePending || found.IgnoredLabels["bulkhead.dev/service-name"] != "db" {
		t.Errorf("got %+v, want the image's name for the service to be ignored", found)
	}
}
