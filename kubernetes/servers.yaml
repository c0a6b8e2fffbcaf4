# Three servers, each with S3, metadata and shards. They are labelled as gateways, because they serve the clients.
#
# The pod cairn-0 founds the cluster if the secret cairn-join does not exist yet. The others wait until the secret has a
# token for them.
apiVersion: v1
kind: Service
metadata:
  name: cairn
  labels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: gateway}
spec:
  selector: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: gateway}
  ports:
    - {name: s3, port: 9000, targetPort: s3}
---
# The servers call each other by the names of their pods, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: cairn-servers
  labels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: gateway, cairn/set: server}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: gateway, cairn/set: server}
  ports:
    - {name: quic, port: 9100, protocol: UDP}
---
# One server may be away at a time: with 1+2, reads and writes continue.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cairn-servers
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: gateway, cairn/set: server}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cairn
  labels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: gateway, cairn/set: server}
spec:
  serviceName: cairn-servers
  replicas: 3
  podManagementPolicy: Parallel
  # DNS caches can hold the old address of a replaced pod for 30 seconds.
  minReadySeconds: 45
  selector:
    matchLabels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: gateway, cairn/set: server}
  template:
    metadata:
      labels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: gateway, cairn/set: server}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9000"}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The hook preStop takes up to 240 seconds of these.
      terminationGracePeriodSeconds: 300
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: gateway, cairn/set: server}
      containers:
        - name: cairn
          image: cairn
          command:
            - /bin/sh
            - -c
            - |
              if [ "$POD_NAME" = cairn-0 ] && [ ! -e /join/founded ]; then
                set -- --failure-domain node
              else
                set -- --token-file "/join/$POD_NAME"
              fi
              exec cairn server /data/node --leave 15 --advertise "$POD_NAME.cairn-servers:9100" "$@"
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: CAIRN_TCP_PORT, value: "9101"}
            - {name: CAIRN_ROOT_ACCESS_KEY, valueFrom: {secretKeyRef: {name: cairn-root, key: access-key}}}
            - {name: CAIRN_ROOT_SECRET_KEY, valueFrom: {secretKeyRef: {name: cairn-root, key: secret-key}}}
            # Without this token, nobody sees the names of buckets and accounts in the metrics.
            - {name: CAIRN_METRICS_TOKEN, valueFrom: {secretKeyRef: {name: cairn-metrics, key: token, optional: true}}}
          ports:
            - {name: s3, containerPort: 9000}
            - {name: quic, containerPort: 9100, protocol: UDP}
            - {name: shards, containerPort: 9101}
          # Unlike httpGet, these probes work with both HTTP and HTTPS. A process does not respond while it waits for its
          # token or recovers from a crash, and gets a day for that.
          startupProbe:
            exec: {command: [cairn, health, --dir, /data/node, --insecure, --live]}
            periodSeconds: 5
            timeoutSeconds: 6
            failureThreshold: 17280
          livenessProbe:
            exec: {command: [cairn, health, --dir, /data/node, --insecure, --live]}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            exec: {command: [cairn, health, --dir, /data/node, --insecure]}
            periodSeconds: 5
            timeoutSeconds: 4
          # The server that was restarted last may still lack shards. This is no readiness probe, because one missing server
          # would take the others out of the service.
          lifecycle:
            preStop:
              exec: {command: [timeout, "240", cairn, admin, --dir, /data/node, node, ok-to-stop, --wait]}
          # A namespace with a quota for processors or memory accepts only pods with requests.
          resources:
            requests: {cpu: 250m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: join, mountPath: /join, readOnly: true}
      volumes:
        - name: join
          secret: {secretName: cairn-join, optional: true, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
