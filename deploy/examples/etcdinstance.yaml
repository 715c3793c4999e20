apiVersion: cetcd.io/v1alpha1
kind: EtcdInstance
metadata:
  name: sessions
  namespace: etcd
spec:
  version: v3.6.17
  size: 3
