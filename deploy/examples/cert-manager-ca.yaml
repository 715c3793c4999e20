# cert-manager issues and renews a CA, from which cetcd issues the client and server certificates of `ledger`.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: self-signed
  namespace: etcd
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: ledger-ca
  namespace: etcd
spec:
  isCA: true
  commonName: ledger CA
  secretName: ledger-ca
  duration: 8760h
  # cetcd warns 30 days before the CA expires.
  renewBefore: 1440h
  privateKey:
    algorithm: ECDSA
    size: 256
    # A new key starts a rotation, and clients must reload their files. With `Never`, their certificates stay valid.
    rotationPolicy: Always
  # Any issuer that can sign a CA works. ACME cannot.
  issuerRef: {kind: Issuer, name: self-signed}
---
apiVersion: cetcd.io/v1alpha1
kind: EtcdInstance
metadata:
  name: ledger
  namespace: etcd
spec:
  version: v3.6.18
  tls:
    caSecret: ledger-ca
    # Clients have a week to load the new files from the Secret ledger-connection.
    overlapSeconds: 604800
