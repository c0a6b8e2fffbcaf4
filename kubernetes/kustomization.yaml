# A cluster of three servers. docs/deployment/kustomize.md describes it.
#
#   kubectl apply -k kubernetes
#   kubernetes/join.sh
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - servers.yaml
  # Or, in its place, six storage nodes and two gateways:
  # - nodes.yaml
  # - gateways.yaml
# Memory limits, and a different node for every pod that stores data. Remove this only for a trial.
components:
  - production
# Change the number of pods here. The next `kubectl apply` would undo `kubectl scale`, and delete the added pods at once.
# replicas:
#   - {name: cairn, count: 4}
images:
  - name: cairn
    newName: cairn
    newTag: latest
