{{- $revision := list .Release.Revision .Chart.Version .Values | toJson | sha256sum | trunc 8 }}
{{- $policies := list }}
{{- range .Values.policies }}
  {{- $document := dict "Version" "2012-10-17" "Statement" .statements }}
  {{- $policies = append $policies (dict "name" .name "document" $document) }}
{{- end }}
{{- /* Keys are named after their user, not its position, so that the job of an earlier revision cannot mix them up. */}}
{{- $users := list }}
{{- range .Values.users }}
  {{- $users = append $users (dict "name" .name "secret_key_file" (sha256sum .name) "policies" .policies) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "cairn.name" . }}-provision
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "cairn.labels" . | nindent 4 }}
data:
  # Helm does not delete the job of a failed revision. This entry keeps such a job from applying its credentials later.
  revision: {{ b64enc $revision | quote }}
  declaration.json: {{ dict "buckets" (.Values.buckets | default list) "policies" $policies "users" $users | toJson | b64enc }}
  {{- range .Values.users }}
  {{- if .secretKey }}
  {{ sha256sum .name | quote }}: {{ b64enc .secretKey | quote }}
  {{- end }}
  {{- end }}
{{- if or .Values.buckets .Values.policies .Values.users }}
---
# This job is not a hook. With --wait, Helm runs hooks after all pods are ready, and an application in the same release
# may need its bucket to become ready. A job is immutable, so each revision gets a new name.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "cairn.name" . }}-provision-{{ $revision }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "cairn.labels" . | nindent 4 }}
spec:
  backoffLimit: 4
  template:
    metadata:
      labels:
        {{- include "cairn.instanceLabels" . | nindent 8 }}
        app.kubernetes.io/component: provision
    spec:
      {{- include "cairn.podSettings" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: provision
          {{- include "cairn.containerSettings" . | nindent 10 }}
          command:
            - /bin/sh
            - -c
            - |
              trap 'exit 1' TERM
              until cairn health --writes; do sleep 2; done
              grep -qx {{ $revision }} /provision/revision || { echo "another revision has replaced this job"; exit 1; }
              exec cairn admin apply /provision/declaration.json
          env:
            {{- include "cairn.adminEnv" . | nindent 12 }}
            - name: CAIRN_ENDPOINT
              value: {{ include "cairn.endpoint" . }}
          resources:
            requests: {cpu: 10m}
            limits: {cpu: "1", memory: 128Mi}
          volumeMounts:
            - {name: provision, mountPath: /provision, readOnly: true}
            {{- if and .Values.tls.existingSecret .Values.tls.caKey }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
      volumes:
        - name: provision
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ include "cairn.name" . }}-provision}
              {{- range .Values.users }}
              {{- if .existingSecret }}
              - secret:
                  name: {{ quote .existingSecret }}
                  items: [{key: {{ .existingSecretKey | default "secret-key" | quote }}, path: {{ sha256sum .name | quote }}}]
              {{- end }}
              {{- end }}
        {{- with .Values.tls }}
        {{- if and .existingSecret .caKey }}
        - name: tls
          secret:
            secretName: {{ quote .existingSecret }}
            items: [{key: {{ quote .caKey }}, path: {{ quote .caKey }}}]
        {{- end }}
        {{- end }}
{{- end }}
