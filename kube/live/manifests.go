package live

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// NodePods fetches the full Pod objects of one node, including the environment values and arguments
// that the watch omits.
func (s *Source) NodePods(ctx context.Context, node string) (out []corev1.Pod, err error) {
	err = s.listOnce(ctx, "/api/v1/pods", "spec.nodeName="+node, func(decode func(any) error) error {
		var p corev1.Pod
		err := decode(&p)
		if err == nil && p.Spec.NodeName == node {
			out = append(out, p)
		}
		return err
	})
	return out, err
}

// CronJobPods returns one example pod for each CronJob.
func (s *Source) CronJobPods(ctx context.Context) (out []corev1.Pod, err error) {
	return s.examplePods(ctx, "CronJob", "/apis/batch/v1/cronjobs")
}

// TemplatePods returns one example pod for each Deployment, StatefulSet and CronJob of a namespace.
func (s *Source) TemplatePods(ctx context.Context, namespace string) (out []corev1.Pod, _ error) {
	for kind, group := range map[string]string{"Deployment": "apps", "StatefulSet": "apps", "CronJob": "batch"} {
		pods, err := s.examplePods(ctx, kind, "/apis/"+group+"/v1/namespaces/"+url.PathEscape(namespace)+"/"+strings.ToLower(kind)+"s")
		if err != nil {
			return nil, err
		}
		out = append(out, pods...)
	}
	return out, nil
}

// examplePods lists controllers of one kind, and returns a pod from the template of each.
func (s *Source) examplePods(ctx context.Context, kind, path string) (out []corev1.Pod, err error) {
	err = s.listOnce(ctx, path, "", func(decode func(any) error) error {
		var controller struct {
			Metadata meta
			Spec     struct {
				Template    corev1.PodTemplateSpec
				JobTemplate struct {
					Spec struct{ Template corev1.PodTemplateSpec }
				}
			}
		}
		if err := decode(&controller); err != nil {
			return err
		}
		template := controller.Spec.Template
		if kind == "CronJob" {
			template = controller.Spec.JobTemplate.Spec.Template
		}
		metadata := metav1.ObjectMeta{
			Namespace:       controller.Metadata.Namespace,
			Name:            controller.Metadata.Name,
			Labels:          template.Labels,
			OwnerReferences: []metav1.OwnerReference{{Kind: kind, Name: controller.Metadata.Name}},
		}
		out = append(out, corev1.Pod{ObjectMeta: metadata, Spec: template.Spec})
		return nil
	})
	return out, err
}

// listOnce lists objects from the API server's cache. A kind that the server does not have is an empty list.
func (s *Source) listOnce(ctx context.Context, path, fieldSelector string, each itemReader) error {
	query := url.Values{"resourceVersion": {"0"}, "fieldSelector": {fieldSelector}}
	body, err := s.client.Stream(ctx, restclient.Request{Path: path, Query: query})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list %s: %w", path, err)
	}
	defer body.Close()
	_, err = jsonList(json.NewDecoder(body), each)
	return err
}
