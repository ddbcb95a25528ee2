package webhook

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"time"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// The chart creates an empty Secret and a ValidatingWebhookConfiguration without a certificate. That way its output is
// the same on every run, and uninstalling it deletes both objects. The elected daemon fills them in, and every daemon
// watches the Secret.

const (
	// registerEvery is the interval at which the elected daemon verifies both objects.
	registerEvery = 15 * time.Second
	// retryEvery is the delay after a failed request.
	retryEvery = 5 * time.Second
	leaderPoll = 250 * time.Millisecond

	configurations = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
)

func secrets(namespace string) string { return path.Join("/api/v1/namespaces", namespace, "secrets") }

// watchSecret loads the credentials whenever they change. Invalid ones leave the previous ones in use.
func (w *Webhook) watchSecret(ctx context.Context) {
	namespace, name := w.objectName()
	for {
		err := restclient.WatchObject(ctx, w.kubernetes.Client(), secrets(namespace), name, func(s *corev1.Secret) error {
			if c, err := readCredentials(s.Data); err == nil {
				w.credentials.Store(c)
			}
			w.report("webhook secret", nil) // clears the warning
			return nil
		})
		if !errors.Is(err, io.EOF) {
			w.report("webhook secret", fmt.Errorf("watch Secret %s/%s: %w", namespace, name, err))
		}
		if !routine.Sleep(ctx, retryEvery) {
			return
		}
	}
}

// report sets a warning for an error that the API server returned. An unreachable server has its own warning.
func (w *Webhook) report(about string, err error) {
	refused := errors.As(err, new(apierrors.APIStatus)) && !apierrors.IsConflict(err)
	w.health.WarnIf(about, refused,
		"kubectl may show no previews: %v; upgrade the chart to restore the webhook's objects and permissions", err)
}

// register maintains both objects while this daemon is elected.
func (w *Webhook) register(ctx context.Context) {
	missed := 0 // consecutive dry runs that did not reach the webhook
	wait := leaderPoll
	for routine.Sleep(ctx, wait) {
		leading := w.kubernetes.Leading()
		var err error
		if leading {
			err = w.registerOnce(ctx)
		}
		w.report("webhook registration", err)
		if leading && err == nil && !w.reachable(ctx) {
			missed++
		} else {
			missed = 0
		}
		w.reportUnreachable(missed >= maxMissed)

		unconfirmedMiss := missed > 0 && missed < maxMissed
		switch {
		case !leading:
			wait = leaderPoll
		case err != nil || unconfirmedMiss:
			wait = retryEvery
		default:
			wait = registerEvery
		}
	}
}

func (w *Webhook) registerOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, registerEvery)
	defer cancel()
	namespace, name := w.objectName()
	c, err := w.ensureCredentials(ctx, namespace, name)
	if err != nil {
		return fmt.Errorf("update Secret %s/%s: %w", namespace, name, err)
	}
	if err := w.ensureConfiguration(ctx, name, c); err != nil {
		return fmt.Errorf("update ValidatingWebhookConfiguration %s: %w", name, err)
	}
	return nil
}

// ensureCredentials returns the credentials of the Secret, after replacing any that are missing, invalid or old.
func (w *Webhook) ensureCredentials(ctx context.Context, namespace, name string) (*credentials, error) {
	at := path.Join(secrets(namespace), name)
	host := name + "." + namespace + ".svc"
	var secret corev1.Secret
	if err := w.kubernetes.Client().Get(ctx, at, &secret); err != nil {
		return nil, err
	}
	if c, err := readCredentials(secret.Data); err == nil && c.usable(host, w.now()) {
		return c, nil
	}
	data, err := generateCredentials(host, w.now())
	if err != nil {
		return nil, err
	}
	if err := w.kubernetes.Client().PatchField(ctx, at, types.MergePatchType, secret.ResourceVersion, "data", data); err != nil {
		return nil, err
	}
	w.log.Info("webhook certificate generated", "secret", namespace+"/"+name)
	return readCredentials(data)
}

// ensureConfiguration writes the certificate and the path into each webhook that lacks them.
func (w *Webhook) ensureConfiguration(ctx context.Context, name string, c *credentials) error {
	at := path.Join(configurations, name)
	var configuration admissionregistrationv1.ValidatingWebhookConfiguration
	if err := w.kubernetes.Client().Get(ctx, at, &configuration); err != nil {
		return err
	}
	var outdated []any
	for _, h := range configuration.Webhooks {
		service := h.ClientConfig.Service
		if service == nil {
			continue
		}
		if ptr.Deref(service.Path, "") == c.path() && bytes.Equal(h.ClientConfig.CABundle, c.certificate) {
			continue
		}
		clientConfig := map[string]any{"caBundle": c.certificate, "service": map[string]string{"path": c.path()}}
		outdated = append(outdated, map[string]any{"name": h.Name, "clientConfig": clientConfig})
	}
	if len(outdated) == 0 {
		return nil
	}
	return w.kubernetes.Client().PatchField(ctx, at, types.StrategicMergePatchType, configuration.ResourceVersion, "webhooks", outdated)
}
