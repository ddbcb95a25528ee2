package policy

// kinds lists the supported kinds.
var kinds = []string{
	KindNetworkPolicy, KindPolicy, KindClusterNetworkPolicy, KindAdminNetworkPolicy, KindBaselineAdminNetworkPolicy,
	KindGlobalPolicy, KindAddressGroup,
}

// versionsOf lists the apiVersions of a kind. Marshal writes the first.
func versionsOf(kind string) []string {
	switch kind {
	case KindPolicy, KindGlobalPolicy, KindAddressGroup:
		return []string{NativeVersion}
	case KindClusterNetworkPolicy:
		return []string{ClusterGroup + "/v1alpha2", ClusterGroup + "/v1beta1"}
	case KindAdminNetworkPolicy, KindBaselineAdminNetworkPolicy:
		return []string{ClusterGroup + "/v1alpha1"}
	}
	return []string{KubernetesVersion}
}

// documentTarget is the value into which a document is decoded, with its conversion to a Policy.
type documentTarget struct {
	into    any
	convert func() (Policy, *converter)
}

func targetFor[D any](convert func(*D) (Policy, *converter)) documentTarget {
	doc := new(D)
	return documentTarget{doc, func() (Policy, *converter) { return convert(doc) }}
}

func targetOf(kind string) documentTarget {
	switch kind {
	case KindPolicy:
		return targetFor(func(d *nativeDocument) (Policy, *converter) { return fromNative(kind, &d.Metadata, &d.Spec) })
	case KindGlobalPolicy:
		return targetFor(fromGlobal)
	case KindAddressGroup:
		return targetFor(fromGroup)
	case KindClusterNetworkPolicy:
		return targetFor(fromCluster)
	case KindAdminNetworkPolicy, KindBaselineAdminNetworkPolicy:
		return targetFor(fromAdmin)
	}
	return targetFor(fromKubernetes)
}
