# The storage nodes. Those of cairn-metadata also keep the metadata and vote.
#
# The pod cairn-metadata-0 founds the cluster if the secret cairn-join does not exist yet. All other pods wait until the
# secret has a token for them.

# The nodes call each other by the names of their pods, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: cairn-nodes
  labels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: node}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: node}
  ports:
    - {name: quic, port: 9100, protocol: UDP}
---
# One node may be away at a time: with 4+2, reads and writes continue.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cairn-nodes
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: node}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cairn-metadata
  labels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: node}
spec:
  serviceName: cairn-nodes
  replicas: 3
  podManagementPolicy: Parallel
  # DNS caches can hold the old address of a replaced pod for 30 seconds.
  minReadySeconds: 45
  selector:
    matchLabels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: node, cairn/set: metadata}
  template:
    metadata:
      labels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: node, cairn/set: metadata}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 40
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
            matchLabels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: node}
      containers:
        - name: cairn
          image: cairn
          command:
            - /bin/sh
            - -c
            - |
              if [ "$POD_NAME" = cairn-metadata-0 ] && [ ! -e /join/founded ]; then
                set -- --init --coding 4+2
              else
                set -- --metadata --token-file "/join/$POD_NAME"
              fi
              exec cairn storage-node /data/node --advertise "$POD_NAME.cairn-nodes:9100" "$@"
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: CAIRN_TCP_PORT, value: "9101"}
            - {name: CAIRN_ROOT_ACCESS_KEY, valueFrom: {secretKeyRef: {name: cairn-root, key: access-key}}}
            - {name: CAIRN_ROOT_SECRET_KEY, valueFrom: {secretKeyRef: {name: cairn-root, key: secret-key}}}
          ports:
            - {name: quic, containerPort: 9100, protocol: UDP}
            - {name: shards, containerPort: 9101}
          # A node that waits for its token is alive and not ready.
          readinessProbe:
            exec: {command: [cairn, health, --node, /data/node]}
            periodSeconds: 10
            timeoutSeconds: 6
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
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cairn-storage
  labels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: node}
spec:
  serviceName: cairn-nodes
  replicas: 3
  podManagementPolicy: Parallel
  # DNS caches can hold the old address of a replaced pod for 30 seconds.
  minReadySeconds: 45
  selector:
    matchLabels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: node, cairn/set: storage}
  template:
    metadata:
      labels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: node, cairn/set: storage}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 40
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
            matchLabels: {app.kubernetes.io/name: cairn, app.kubernetes.io/component: node}
      containers:
        - name: cairn
          image: cairn
          args:
            - storage-node
            - /data/node
            - --advertise=$(POD_NAME).cairn-nodes:9100
            - --token-file=/join/$(POD_NAME)
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: CAIRN_TCP_PORT, value: "9101"}
          ports:
            - {name: quic, containerPort: 9100, protocol: UDP}
            - {name: shards, containerPort: 9101}
          readinessProbe:
            exec: {command: [cairn, health, --node, /data/node]}
            periodSeconds: 10
            timeoutSeconds: 6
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
