package webhook

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	admissionv1 "k8s.io/api/admission/v1"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// readRoute returns nil unless a request creates a route, or changes its class, parents or backends.
func readRoute(r *admissionv1.AdmissionRequest) (*request, error) {
	if r.SubResource != "" || len(r.Object.Raw) == 0 {
		return nil, nil
	}
	var before, after routes.Object
	if err := json.Unmarshal(r.Object.Raw, &after); err != nil {
		return nil, fmt.Errorf("read the %s: %w", r.Kind.Kind, err)
	}
	beforeErr := json.Unmarshal(r.OldObject.Raw, &before) // a new route has no old object
	unchanged := beforeErr == nil && reflect.DeepEqual(before.Spec, after.Spec) && before.Metadata.Annotations == after.Metadata.Annotations
	if unchanged || !after.IsRoute() {
		return nil, nil
	}
	return &request{route: &after}, nil
}

// routeWarnings names the backends that policies keep the controller of a route from reaching.
func (w *Webhook) routeWarnings(ctx context.Context, o *routes.Object) []string {
	objects, readErr := w.query.Inventory.Routes(ctx)
	current := w.desired.Snapshot().WithoutQuarantines()
	edges := w.query.Observer.Edges()
	resolved := routes.New(objects, current.View, edges).Of(o)

	// The class or the earlier route that identifies the controller may be newer than the cached objects.
	unchecked := func(r routes.Route) bool { return !r.HasClient() && isolatesAnEnd(current, &r) }
	if readErr == nil && slices.ContainsFunc(resolved, unchecked) {
		objects, readErr = w.query.Inventory.CurrentRoutes(ctx)
		resolved = routes.New(objects, current.View, edges).Of(o)
	}

	var denials, notes []string
	for _, r := range resolved {
		switch {
		case r.HasClient():
			denials = append(denials, deniedBackends(current, &r)...)
		case !isolatesAnEnd(current, &r): // any controller may reach the backends
		case readErr != nil:
			notes = append(notes, "Bulkhead did not check this route: "+readErr.Error())
		default:
			notes = append(notes, r.UnknownController())
		}
	}
	if len(denials) > maxDenials {
		denials = append(denials[:maxDenials], fmt.Sprintf("and %d more denied backends", len(denials)-maxDenials))
	}
	if len(denials) > 0 {
		allow := command.Protect().In(o.Metadata.Namespace).Flag("--routes").Yes()
		denials = append(denials, "to allow the routes of this namespace, run: kubectl "+allow.String())
	}
	return append(denials, notes...)
}

func deniedBackends(current *state.State, r *routes.Route) (out []string) {
	for _, b := range r.Backends {
		call := declared.OfRoute(r, b)
		c := call.Connection()
		if current.Decide(c).Verdict != policy.Deny {
			continue
		}
		port := flow.PortName(b.Protocol, b.Port)
		text := fmt.Sprintf("Bulkhead would deny %s → %s %s", call.Name(call.Client), b.Server.Service, port)
		if b.Port == 0 {
			text = fmt.Sprintf("Bulkhead may deny %s → the future pods of the Service %s", call.Name(call.Client), b.Service)
		}
		if current.Outcome(c) != policy.Deny {
			text += " in mode enforce"
		}
		out = append(out, text)
	}
	return out
}

// isolatesAnEnd reports whether a policy isolates a backend of a route, or its likely controller.
func isolatesAnEnd(current *state.State, r *routes.Route) bool {
	if r.Likely != nil && len(current.Policies.Set.Selecting(r.Likely, policy.Egress)) > 0 {
		return true
	}
	for _, b := range r.Backends {
		if len(current.Policies.Set.Selecting(b.Server, policy.Ingress)) > 0 {
			return true
		}
	}
	return false
}
