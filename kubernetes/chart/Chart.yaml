apiVersion: v2
name: cairn
description: An S3-compatible object store, as a single server or a cluster
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.27.0-0"
keywords: [s3, object-storage]
