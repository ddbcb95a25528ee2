package kubesync

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// maxRouteObjects limits the objects that are kept of all kinds of package routes.
const maxRouteObjects = 100_000

// Routes returns the Ingresses and Gateway API objects, which may be cached. After an error, it returns the kinds that
// it could read.
func (in *Inventory) Routes(ctx context.Context) ([]routes.Object, error) {
	return in.routesWithin(ctx, manifestsAge)
}

// CurrentRoutes is like [Inventory.Routes], but always queries the API server.
func (in *Inventory) CurrentRoutes(ctx context.Context) ([]routes.Object, error) {
	return in.routesWithin(ctx, 0)
}

func (in *Inventory) routesWithin(ctx context.Context, age time.Duration) ([]routes.Object, error) {
	if in.kubernetes == nil {
		return nil, nil
	}
	d, err := in.routes.get(ctx, age, manifestsWait, in.listRoutes)
	return d.routes, err
}

func (in *Inventory) listRoutes(ctx context.Context) (out declarations, firstErr error) {
	for _, kind := range routes.Kinds {
		before := len(out.routes)
		err := listKind(ctx, in.kubernetes.Client(), kind, func(o routes.Object) {
			if len(out.routes) == maxRouteObjects {
				firstErr = fmt.Errorf("more than %d objects", maxRouteObjects)
				return
			}
			o.Kind = kind.Name // the items of a list may omit it
			out.routes = append(out.routes, o)
		})
		firstErr = cmp.Or(firstErr, err)
		if kind.Name == "Gateway" && len(out.routes) == before {
			break // without a Gateway, the remaining kinds are not listed
		}
	}
	return out, firstErr
}

// listKind lists the first version that the server has. A kind that is not defined has no objects.
func listKind(ctx context.Context, client *restclient.Client, kind routes.Kind, visit func(routes.Object)) error {
	for _, version := range kind.Versions {
		err := restclient.List(ctx, client, path.Join("/apis", kind.Group, version, kind.Resource), visit)
		switch {
		case err == nil:
			return nil
		case apierrors.IsForbidden(err):
			return fmt.Errorf("the permission to list %s.%s is missing; upgrade the chart", kind.Resource, kind.Group)
		case !apierrors.IsNotFound(err):
			return fmt.Errorf("list %s.%s: %w", kind.Resource, kind.Group, err)
		}
	}
	return nil
}
