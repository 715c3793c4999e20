// Releasing an instance.

export const release = {
  'release.dialog': 'Release {name}?',
  'release.download': 'Download files',
  'release.files':
    'First download the files. They include an unencrypted snapshot and private keys. README.md has the next steps.',
  'release.hint':
    'The members keep running without cetcd. You get a snapshot, the certificates, and systemd units or Kubernetes manifests.',
  'release.protected': 'Turn off deletion protection before you release this instance.',
  'release.stopped': 'The download was stopped, and nothing has changed. You can start it again.',
  'release.saved': '{file} is saved, and I can unpack it',
  'release.start': 'Release instance',
  'release.title': 'Take out of cetcd',
  'release.warning':
    'cetcd will no longer restart, monitor or back up the members, or renew their certificates. This cannot be undone.',
}
