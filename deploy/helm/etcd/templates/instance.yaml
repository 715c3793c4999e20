{{- include "cetcd.etcd.instance" . | fromJson | toYaml }}
