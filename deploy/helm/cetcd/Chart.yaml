apiVersion: v2
name: cetcd
description: A managed etcd service that you run yourself
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">= 1.30.0-0"
