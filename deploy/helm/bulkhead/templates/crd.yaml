{{- if .Values.crds.install }}
{{- range $path, $_ := .Files.Glob "files/crd*.yaml" }}
{{- $crd := $.Files.Get $path | fromYaml }}
{{- $_ := set $crd.metadata "labels" (include "bulkhead.labels" $ | fromYaml) }}
{{- if and $.Values.crds.keep (ne $crd.spec.names.kind "ServiceGraph") }}{{/* learned data goes with the release, as on the nodes */}}
{{- $_ := set $crd.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{- end }}
---
{{ toYaml $crd }}
{{- end }}
{{- end }}
