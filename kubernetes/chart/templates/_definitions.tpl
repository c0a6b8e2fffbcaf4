{{/* The length leaves space for the longest suffix, which is that of the job. */}}
{{- define "cairn.name" -}}
{{- $name := contains "cairn" .Release.Name | ternary .Release.Name (printf "%s-cairn" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | replace "." "-" | trunc 44 | trimSuffix "-" -}}
{{- end }}

{{/* Empty for a single server. */}}
{{- define "cairn.isCluster" -}}
{{- if gt (int .Values.replicas) 1 }}true{{ end -}}
{{- end }}

{{- define "cairn.instanceLabels" -}}
app.kubernetes.io/name: cairn
app.kubernetes.io/instance: {{ include "cairn.name" . }}
{{- end }}

{{/* The component is that of servers.yaml, so that the chart can adopt the pods of that manifest. */}}
{{- define "cairn.serverLabels" -}}
{{ include "cairn.instanceLabels" . }}
app.kubernetes.io/component: gateway
{{- end }}

{{- define "cairn.labels" -}}
{{ include "cairn.instanceLabels" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "cairn.secretName" -}}
{{ .Values.existingSecret | default (printf "%s-credentials" (include "cairn.name" .)) | quote }}
{{- end }}

{{- define "cairn.host" -}}
{{ .Values.tls.serverName | default (printf "%s.%s.svc" (include "cairn.name" .) .Release.Namespace) }}
{{- end }}

{{- define "cairn.endpoint" -}}
http{{ if .Values.tls.existingSecret }}s{{ end }}://{{ include "cairn.host" . }}:9000
{{- end }}

{{- define "cairn.peers" -}}
{{- $name := include "cairn.name" . -}}
{{- range $index := until (int .Values.replicas) -}}
{{ if $index }},{{ end }}{{ $name }}-{{ $index }}.{{ $name }}-servers:9100
{{- end -}}
{{- end }}

{{/* Shows which servers an upgrade would restart. Pods cannot be compared directly, because Kubernetes adds defaults. */}}
{{- define "cairn.podChecksum" -}}
{{- $context := dict "Values" .Values "Release" .Release "Chart" .Chart "omitChecksum" true -}}
{{- (include (print .Template.BasePath "/statefulset.yaml") $context | fromYaml).spec.template | toJson | sha256sum -}}
{{- end }}

{{/* The settings that the pods of the servers and of the job share. */}}
{{- define "cairn.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "cairn.containerSettings" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{ toJson .Values.securityContext }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* The variables with which `cairn admin` trusts the store and signs its requests. */}}
{{- define "cairn.adminEnv" -}}
- name: CAIRN_ROOT_ACCESS_KEY
  valueFrom: {secretKeyRef: {name: {{ include "cairn.secretName" . }}, key: access-key}}
- name: CAIRN_ROOT_SECRET_KEY
  valueFrom: {secretKeyRef: {name: {{ include "cairn.secretName" . }}, key: secret-key}}
{{- if and .Values.tls.existingSecret .Values.tls.caKey }}
- {name: CAIRN_CACERT, value: {{ printf "/tls/%s" .Values.tls.caKey | quote }}}
{{- end }}
{{- end }}
