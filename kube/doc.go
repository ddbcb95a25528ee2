// Package kube builds an inventory of namespaces, nodes, pods and Services from Kubernetes objects.
//
// [ReadFiles] and [ParseManifests] read manifests into an [Inventory]. The package does not evaluate policies: it
// returns each as a [Document], whose text package policy parses.
package kube
