package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

func TestDoctorNamesPlatformsWithoutADaemon(t *testing.T) {
	var server livetest.Server
	kubeconfig := livetest.Kubeconfig(t, server.Start(t, nil))
	for name, labels := range map[string]string{
		"plain":   "kubernetes.io/os: linux, eks.amazonaws.com/compute-type: ec2",
		"win":     "kubernetes.io/os: windows",
		"far":     "eks.amazonaws.com/compute-type: fargate",
		"virtual": "type: virtual-kubelet",
		"auto-1":  "eks.amazonaws.com/compute-type: auto",
		"auto-2":  "eks.amazonaws.com/compute-type: auto",
		"aks":     "kubernetes.azure.com/ebpf-dataplane: cilium",
	} {
		server.Apply(t, fmt.Sprintf("apiVersion: v1\nkind: Node\nmetadata: {name: %s, labels: {%s}}", name, labels))
	}
	expect := func(flags string, want ...string) {
		t.Helper()
		const prefix = "warn  platform   "
		var out strings.Builder
		run(t.Context(), append(strings.Fields("doctor "+flags), "--kubeconfig", kubeconfig), nil, &out, &out)
		if got := strings.Count(out.String(), prefix); got != len(want) {
			t.Errorf("doctor %s: got %d findings, want %d:\n%s", flags, got, len(want), &out)
		}
		for _, text := range want {
			if !strings.Contains(out.String(), prefix+text) {
				t.Errorf("doctor %s: want %q in:\n%s", flags, text, &out)
			}
		}
		if strings.Contains(out.String(), "systemctl") {
			t.Errorf("doctor %s: got a remedy for a host:\n%s", flags, &out)
		}
	}

	expect("", "win: Bulkhead cannot run on Windows", "far: Bulkhead cannot run on Fargate",
		"virtual: Bulkhead cannot run on virtual", "auto-1, auto-2: EKS Auto Mode", "aks: Azure CNI powered by Cilium")
	expect("--node auto-2", "auto-2: EKS Auto Mode")
	expect("--node plain")
	server.Refuse("Node", http.StatusForbidden)
	expect("", "not checked: ")
}
