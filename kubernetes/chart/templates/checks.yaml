{{- /* Refuses values that values.schema.json cannot check, or not with a clear message. */ -}}
{{- $replicas := int .Values.replicas }}
{{- if eq $replicas 2 }}
  {{- fail "replicas must be 1 or at least 3: a cluster of two stops when either server is offline" }}
{{- end }}

{{- if and .Values.persistence.existingClaim (or (gt $replicas 1) (gt (int .Values.persistence.volumesPerServer) 1)) }}
  {{- fail "persistence.existingClaim needs a single server with one volume" }}
{{- end }}

{{- if .Values.existingSecret }}
  {{- if or .Values.rootAccessKey .Values.rootSecretKey .Values.clusterSecret .Values.metricsToken }}
    {{- fail "existingSecret replaces rootAccessKey, rootSecretKey, clusterSecret and metricsToken: do not set both" }}
  {{- end }}
{{- else if or (lt (len .Values.rootAccessKey) 3) (lt (len .Values.rootSecretKey) 8) }}
  {{- fail "set rootAccessKey (at least 3 characters) and rootSecretKey (at least 8), or existingSecret" }}
{{- else if and (gt $replicas 1) (lt (len (nospace .Values.clusterSecret)) 32) }}
  {{- fail "a cluster needs a clusterSecret of at least 32 characters: openssl rand -hex 32" }}
{{- end }}

{{- range .Values.buckets }}
  {{- if has .policy (list "none" "private" "download" "upload" "public") }}
    {{- fail (printf "bucket %s: replace `policy: %s` with `anonymous: %s`, because policy takes JSON text" .name .policy .policy) }}
  {{- end }}
{{- end }}

{{- with .Values.ingress }}
  {{- if and .enabled (or (not .host) (eq .host .consoleHost)) }}
    {{- fail "set ingress.host, to a different name than ingress.consoleHost" }}
  {{- end }}
  {{- if and .enabled .consoleHost (not $.Values.console.enabled) }}
    {{- fail "ingress.consoleHost needs console.enabled" }}
  {{- end }}
{{- end }}

{{- /* `helm upgrade` returns to the default of one server if the earlier values are not passed again. */ -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "cairn.name" .) }}
{{- with $set }}
  {{- $running := int .spec.replicas }}
  {{- if and (gt $running 1) (eq $replicas 1) }}
    {{- fail (printf "a cluster cannot become a single server: set replicas=%d" $running) }}
  {{- else if and (gt $running $replicas) (not $.Values.allowScaleDown) }}
    {{- fail (printf "this upgrade would remove servers: set replicas=%d, or drain the servers and set allowScaleDown=true" $running) }}
  {{- else if and (eq $running 1) (gt $replicas 1) (not (contains "--coding" (join " " $.Values.extraArgs))) }}
    {{- /* The first server would refuse to start without a scheme. */ -}}
    {{- $ofThree := index (list "1+2" "3+3" "5+4") (sub (min 3 (int $.Values.persistence.volumesPerServer)) 1) }}
    {{- $coding := ternary $ofThree (ternary "2+2" "4+2" (lt $replicas 6)) (eq $replicas 3) }}
    {{- fail (printf "a single server needs a scheme that survives the loss of a machine in order to grow: add --coding=%s to extraArgs" $coding) }}
  {{- end }}
{{- end }}

{{- /* A rolling update does not wait for pods with lower numbers, and ignores the disruption budget. */ -}}
{{- $checksum := include "cairn.podChecksum" . }}
{{- if and (not .Values.allowDegradedUpgrade) (ne $checksum (dig "spec" "template" "metadata" "annotations" "checksum/pod" "" $set)) }}
  {{- $down := list }}
  {{- $restarted := list }}
  {{- /* Added and removed servers do not count. Without a StatefulSet, there may still be pods to adopt. */ -}}
  {{- range dig "spec" "replicas" $replicas $set | min $replicas | int | until }}
    {{- $name := printf "%s-%d" (include "cairn.name" $) . }}
    {{- $pod := lookup "v1" "Pod" $.Release.Namespace $name }}
    {{- $ready := false }}
    {{- range dig "status" "conditions" list $pod }}
      {{- if eq .type "Ready" }}{{ $ready = eq .status "True" }}{{ end }}
    {{- end }}
    {{- if or (not $ready) (dig "metadata" "deletionTimestamp" "" $pod) }}
      {{- $down = append $down $name }}
    {{- else if ne $checksum (dig "metadata" "annotations" "checksum/pod" "" $pod) }}
      {{- $restarted = append $restarted $name }}
    {{- end }}
  {{- end }}
  {{- if and $down $restarted }}
    {{- fail (printf "this upgrade would restart healthy servers (%s) while others are down (%s): wait until all are ready, or set allowDegradedUpgrade=true to risk an outage for a repair" (join ", " $restarted) (join ", " $down)) }}
  {{- end }}
{{- end }}
