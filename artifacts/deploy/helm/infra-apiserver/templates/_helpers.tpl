{{- /* The image. A name without a tag or a digest gets the release's version as its tag. */}}
{{- define "infra-apiserver.image" -}}
{{- $image := required `set image to the name that make push prints` .Values.image }}
{{- if not (contains ":" (base $image)) }}
{{- $image = printf "%s:v%s" $image .Chart.AppVersion }}
{{- end }}
{{- quote $image }}
{{- end }}

{{- /* The annotations that keep Argo CD, Helm and Flux from deleting an object. */}}
{{- define "infra-apiserver.keep" -}}
argocd.argoproj.io/sync-options: Prune=false,Delete=false
helm.sh/resource-policy: keep
kustomize.toolkit.fluxcd.io/prune: disabled
{{- end }}
