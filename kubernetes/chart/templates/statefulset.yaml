{{- $name := include "cairn.name" . }}
{{- $isCluster := include "cairn.isCluster" . }}
{{- $scheme := empty .Values.tls.existingSecret | ternary "HTTP" "HTTPS" }}
{{- $claim := .Values.persistence.existingClaim }}
{{- $volumes := list "data" }}
{{- range untilStep 1 (int .Values.persistence.volumesPerServer) 1 }}
  {{- $volumes = append $volumes (printf "data%d" .) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "cairn.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "cairn.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-servers
  replicas: {{ .Values.replicas }}
  # No server of a new cluster is ready before all servers run.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "cairn.serverLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "cairn.serverLabels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        # Servers read their credentials only at startup.
        checksum/credentials: {{ pick .Values "rootAccessKey" "rootSecretKey" "clusterSecret" "metricsToken" | toJson | sha256sum | quote }}
        {{- if not .omitChecksum }}
        checksum/pod: {{ include "cairn.podChecksum" . | quote }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "cairn.podSettings" . | nindent 6 }}
      # The preStop hook of a cluster takes up to 240 seconds of these.
      terminationGracePeriodSeconds: 300
      {{- if .Values.tls.existingSecret }}
      # Commands in the pod reach their own server under a name that the certificate covers.
      hostAliases:
        - {ip: 127.0.0.1, hostnames: [{{ include "cairn.host" . | quote }}]}
      {{- end }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        podAntiAffinity:
          {{- $servers := dict "matchLabels" (include "cairn.serverLabels" . | fromYaml) }}
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $servers }}
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $term }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{ toJson $term }}
          {{- end }}
      containers:
        - name: cairn
          {{- include "cairn.containerSettings" . | nindent 10 }}
          args:
            - server
            {{- range $volumes }}
            - /{{ . }}{{ if not $claim }}/node{{ end }}
            {{- end }}
            - --console={{ .Values.console.enabled | ternary ":9001" "off" }}
            {{- if $isCluster }}
            - --advertise=$(POD_NAME).{{ $name }}-servers:9100
            - --peers={{ include "cairn.peers" . }}
            - --cluster-secret-file=/cluster/secret
            - --tcp-port=9101
            - --leave=15
            {{- end }}
            {{- if .Values.tls.existingSecret }}
            - --tls-cert=/tls/tls.crt
            - --tls-key=/tls/tls.key
            {{- end }}
            {{- with .Values.ingress }}
            {{- if and .enabled .consoleHost }}
            - --console-url=https://{{ .consoleHost }}
            - --console-s3-url=https://{{ .host }}
            {{- end }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- include "cairn.adminEnv" . | nindent 12 }}
            - name: CAIRN_ENDPOINT
              value: {{ empty .Values.tls.existingSecret | ternary "http://127.0.0.1:9000" (include "cairn.endpoint" .) }}
            - name: CAIRN_METRICS_TOKEN
              valueFrom: {secretKeyRef: {name: {{ include "cairn.secretName" . }}, key: metrics-token, optional: true}}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: s3, containerPort: 9000}
            {{- if .Values.console.enabled }}
            - {name: console, containerPort: 9001}
            {{- end }}
            {{- if $isCluster }}
            - {name: quic, containerPort: 9100, protocol: UDP}
            - {name: shards, containerPort: 9101}
            {{- end }}
          # A server does not respond while it waits for its peers or recovers from a crash. It gets a day for that.
          startupProbe:
            httpGet: {path: /health/live, port: s3, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 43200
          livenessProbe:
            httpGet: {path: /health/live, port: s3, scheme: {{ $scheme }}}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health/ready, port: s3, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 4
          {{- if $isCluster }}
          # The server that was restarted last may still lack shards.
          lifecycle:
            preStop:
              exec: {command: [timeout, "240", cairn, admin, node, ok-to-stop, --wait]}
          {{- end }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            {{- range $volumes }}
            - {name: {{ . }}, mountPath: /{{ . }}}
            {{- end }}
            {{- if $isCluster }}
            - {name: cluster, mountPath: /cluster, readOnly: true}
            {{- end }}
            {{- if .Values.tls.existingSecret }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      {{- if or $claim $isCluster .Values.tls.existingSecret .Values.extraVolumes }}
      volumes:
        {{- with $claim }}
        - name: data
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
        {{- if $isCluster }}
        - name: cluster
          secret:
            secretName: {{ include "cairn.secretName" . }}
            defaultMode: 0440
            items: [{key: cluster-secret, path: secret}]
        {{- end }}
        {{- with .Values.tls.existingSecret }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
      {{- end }}
  {{- if not $claim }}
  volumeClaimTemplates:
    {{- range $volumes }}
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: {{ . }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote $.Values.persistence.size }}}
    {{- end }}
  {{- end }}
