apiVersion: v2
name: etcd
description: One etcd cluster that cetcd manages. It can replace Bitnami's chart as a dependency.
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">= 1.30.0-0"
