package live

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// NodePods fetches the complete pods of one node. The watch keeps no environment values or arguments.
func (s *Source) NodePods(ctx context.Context, node string) ([]corev1.Pod, error) {
	var list corev1.PodList
	err := s.listOnce(ctx, "/api/v1/pods", "spec.nodeName="+node, &list)
	return slices.DeleteFunc(list.Items, func(p corev1.Pod) bool { return p.Spec.NodeName != node }), err
}

// CronJobPods returns, for each CronJob, a pod like those that it will create.
func (s *Source) CronJobPods(ctx context.Context) (out []corev1.Pod, err error) {
	var list struct {
		Items []struct {
			Metadata meta
			Spec     struct {
				JobTemplate struct {
					Spec struct{ Template corev1.PodTemplateSpec }
				}
			}
		}
	}
	err = s.listOnce(ctx, "/apis/batch/v1/cronjobs", "", &list)
	for _, job := range list.Items {
		template := job.Spec.JobTemplate.Spec.Template
		out = append(out, corev1.Pod{Spec: template.Spec, ObjectMeta: metav1.ObjectMeta{
			Namespace: job.Metadata.Namespace, Name: job.Metadata.Name, Labels: template.Labels,
			OwnerReferences: []metav1.OwnerReference{{Kind: "CronJob", Name: job.Metadata.Name}},
		}})
	}
	return out, err
}

// listOnce lists objects from the API server's cache. A kind that the server does not have is an empty list.
func (s *Source) listOnce(ctx context.Context, path, fieldSelector string, into any) error {
	body, err := s.client.Get().AbsPath(path).SetHeader("Accept", runtime.ContentTypeJSON).
		Param("resourceVersion", "0").Param("fieldSelector", fieldSelector).Stream(ctx)
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list %s: %w", path, err)
	}
	defer body.Close()
	return json.NewDecoder(body).Decode(into)
}
