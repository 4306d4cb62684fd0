{{- define "freshet.selector" -}}
app.kubernetes.io/name: freshet
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "freshet.labels" -}}
{{ include "freshet.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- /* The relays' own headless service, by which they find one another. */ -}}
{{- define "freshet.peers" -}}
{{ .Release.Name }}-peers
{{- end }}

{{- /* A duration like 1h2m3s in seconds. */ -}}
{{- define "freshet.seconds" -}}
{{- $sum := 0 }}
{{- range regexFindAll "[0-9]+[hms]" . -1 }}
{{- $sum = add $sum (mul (regexFind "[0-9]+" .) (get (dict "h" 3600 "m" 60 "s" 1) (regexFind "[hms]" .))) }}
{{- end }}
{{- $sum }}
{{- end }}

{{- /* What values.yaml says, and what follows from it being a pod. */ -}}
{{- define "freshet.config" -}}
{{- $own := dict
  "listen" (dict "plain" ":8080" "admin" ":8081")
  "cluster" (dict "join" (list (include "freshet.peers" .))) }}
{{- $chosen := .Values.config.cluster | default dict }}
{{- if not (hasKey $chosen "advertise") }}
{{- $_ := set $own.cluster "advertise" "${POD_IP:-}" }}
{{- end }}
{{- $label := include "freshet.clusterLabel" . }}
{{- if and $label (not (hasKey $chosen "label")) }}
{{- $_ := set $own.cluster "label" $label }}
{{- end }}
{{- if .Values.tls }}
{{- $_ := set $own.listen "public" ":443" }}
{{- $_ := set $own "tls" (dict "cert" "/etc/freshet-tls/tls.crt" "key" "/etc/freshet-tls/tls.key") }}
{{- end }}
{{- if .Values.history.size }}
{{- $_ := set $own "history" (dict "dir" "/var/lib/freshet") }}
{{- end }}
{{- mergeOverwrite (deepCopy .Values.config) $own | toYaml }}
{{- end }}
