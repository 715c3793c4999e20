apiVersion: cetcd.io/v1alpha1
kind: EtcdBackup
metadata:
  name: before-release
  namespace: etcd
spec:
  instance: sessions
