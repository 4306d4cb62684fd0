{{- /*
Defaults that depend on what is installed. Relays with different labels ignore one another, and a
changed Service may lose its load balancer's address, so an upgrade changes neither unless told to.
*/ -}}

{{- define "freshet.clusterLabel" -}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name }}
{{- if $installed }}
{{- dig "data" "freshet.yaml" "" $installed | fromYaml | dig "cluster" "label" "" }}
{{- else if .Release.IsInstall }}
{{- .Release.Namespace }}/{{ .Release.Name }}
{{- end }}
{{- end }}

{{- define "freshet.serviceType" -}}
{{- $installed := lookup "v1" "Service" .Release.Namespace .Release.Name }}
{{- $fresh := ternary "ClusterIP" "LoadBalancer" (and .Release.IsInstall .Values.httpRoute.enabled) }}
{{- .Values.service.type | default (dig "spec" "type" $fresh $installed) }}
{{- end }}

{{- /* Not empty if the Service has a UDP port. */ -}}
{{- define "freshet.serviceUDP" -}}
{{- $installed := lookup "v1" "Service" .Release.Namespace .Release.Name }}
{{- $http3 := get (.Values.config.listen | default dict) "http3" | toString | lower }}
{{- if kindIs "bool" .Values.service.udp }}
{{- if .Values.service.udp }}true{{ end }}
{{- else if not (has $http3 (list "off" "false" "no" "n" "0" "disabled" "none")) }}true
{{- else if $installed }}
{{- range $installed.spec.ports }}{{ if eq (toString .protocol) "UDP" }}true{{ end }}{{ end }}
{{- else if not .Release.IsInstall }}true
{{- end }}
{{- end }}
