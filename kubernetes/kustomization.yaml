# A cluster of three servers. docs/deployment/kubernetes.md describes it.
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
images:
  - name: cairn
    newName: cairn
    newTag: latest
