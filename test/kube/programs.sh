#!/bin/bash
# programs.sh BIN_DIR: puts the programs of a Kubernetes cluster, etcd, CoreDNS, kubectl and helm into BIN_DIR. Those of
# Kubernetes and helm are conda-forge's builds where micromamba is there (seconds), else built, Kubernetes at the version
# that go.mod beside it pins (20 minutes on two cores). Does nothing where that was done already.
set -euo pipefail
[ $# = 1 ] || { echo "usage: programs.sh BIN_DIR" >&2; exit 2; }
mkdir -p "$1"
bin=$(cd "$1" && pwd)
cd "$(dirname "$0")"
exec 9>"$bin/.programs.lock"
flock 9

if ! [ -x "$bin/kube-apiserver" ]; then
  if command -v micromamba >/dev/null && micromamba create -y -q -p "$bin/conda" -c conda-forge kubernetes-server kubernetes-node kubernetes-client >&2; then
    ln -sf conda/bin/{kubectl,kubelet,kube-proxy,kube-scheduler,kube-controller-manager,kube-apiserver} "$bin/"
  else
    version=$(go list -m -f '{{.Version}}' k8s.io/kubernetes)
    IFS=. read -r major minor _ <<<"${version#v}"
    v=k8s.io/component-base/version
    echo "building Kubernetes $version into $bin (once, 20 minutes on two cores)" >&2
    CGO_ENABLED=0 GOGC=400 go build -trimpath -ldflags "-s -w -X $v.gitVersion=$version -X $v.gitMajor=$major -X $v.gitMinor=$minor" -o "$bin/" ./kubeall
    for program in kubectl kubelet kube-proxy kube-scheduler kube-controller-manager kube-apiserver; do ln -sf kubeall "$bin/$program"; done
  fi
fi
if ! command -v etcd >/dev/null && ! [ -x "$bin/etcd" ]; then # unpacked, not installed: no service is started
  new=$(mktemp -d); trap 'rm -rf "$new"' EXIT
  (cd "$new" && { apt-get download -qq etcd-server 2>/dev/null || { apt-get update -qq >/dev/null; apt-get download -qq etcd-server; }; } && dpkg-deb -x ./*.deb .)
  install "$new/usr/bin/etcd" "$bin/"
fi
if ! [ -x "$bin/helm" ]; then # Helm 3, because the chart must work with both, and the tests of deploy/release render it with Helm 4
  if command -v micromamba >/dev/null && micromamba create -y -q -p "$bin/helm3" -c conda-forge kubernetes-helm=3 >&2; then
    ln -sf helm3/bin/helm "$bin/"
  else
    GOBIN=$bin CGO_ENABLED=0 go install -trimpath helm.sh/helm/v3/cmd/helm@v3.22.2
  fi
fi
if ! [ -x "$bin/coredns" ]; then
  if command -v micromamba >/dev/null && micromamba create -y -q -p "$bin/dns" -c conda-forge coredns >&2; then
    ln -sf dns/bin/coredns "$bin/"
  else
    GOBIN=$bin CGO_ENABLED=0 go install -trimpath github.com/coredns/coredns@v1.12.1
  fi
fi
