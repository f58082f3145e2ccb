apiVersion: v2
name: kvorum
description: A sharded, replicated key-value store, with its NATS servers
type: application
version: 0.8.0
appVersion: 0.11.0
kubeVersion: ">=1.25.0-0"
