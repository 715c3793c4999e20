// External clusters.

export const external = {
  'external.alarm': 'Alarm',
  'external.asUser': 'User {user}',
  'external.attach': 'Attach existing cluster',
  'external.warnings': 'Warnings about this cluster',
  'external.attachHint':
    'cetcd monitors and backs up a cluster that runs elsewhere. It does not repair the cluster, and changes it only when you ask.',
  'external.caCert': 'CA certificate (PEM, required for https)',
  'external.caUntil': 'CA valid until {date}',
  'external.cert': 'Client certificate (PEM)',
  'external.certUntil': 'Client certificate valid until {date}',
  'external.compactHint':
    'Revisions before the current one can no longer be read or watched. This cannot be undone. Kubernetes compacts its own etcd.',
  'external.connection': 'Endpoints and credentials',
  'external.defragmentHint':
    'Each member stops serving while it is defragmented, and needs free disk space for a copy of its data. The leader goes last.',
  'external.detach': 'Detach cluster',
  'external.detachHint':
    'The cluster keeps running unchanged. cetcd stops monitoring it and backing it up, and deletes its stored credentials.',
  'external.detachTitle': 'Detach {name}?',
  'external.disarmHint':
    'Fix the cause first. NOSPACE returns while the database exceeds its quota. Disarming CORRUPT lets members with different data serve clients again.',
  'external.endpoints': 'Client URLs',
  'external.endpointsHint': 'One for each member is best, such as https://10.0.0.11:2379. A load balancer also works.',
  'external.key': 'Client key (PEM)',
  'external.label': 'External, not self-healing',
  'external.newCluster': 'Accept a rebuilt cluster with a new ID or a lower revision',
  'external.newClusterKeys': 'Access to keys that you allowed is turned off. You can allow it again afterwards.',
  'external.onRequest': 'Only on request',
  'external.password': 'Password',
  'external.replaceHint':
    'Enter all credentials, including those that stay the same. They are checked before they replace the stored ones.',
  'external.sameCluster': 'Must be the same cluster ({id})',
  'external.submit': 'Attach',
  'external.user': 'etcd user',
  'external.userHint': 'Only if authentication is on. The user needs the root role.',

  'autoDefrag.title': 'Automatic defragmentation',
  'autoDefrag.hint':
    'In the maintenance window, cetcd defragments heavily fragmented members one at a time, and moves the leadership away first. Each member stops serving meanwhile, and needs free disk space for a copy of its data. It starts only with at least three members, all healthy, and a recent snapshot.',
  'autoDefrag.window': 'Daily, {window}',
  'autoDefrag.defaultWindow': "In the server's default maintenance window",
  'autoDefrag.newCluster': 'Automatic defragmentation is turned off.',

  'keyAccess.title': 'Access to keys',
  'keyAccess.hint':
    'Browsing keys and history needs read access. Editing and undo need write access. It applies to all users whose policies allow those actions.',
  'keyAccess.default': 'Server default (normally no access)',
  'keyAccess.off': 'No access',
  'keyAccess.read': 'Read',
  'keyAccess.write': 'Read and write',
  'keyAccess.fullControl': 'Write access to the etcd of a Kubernetes cluster is full control of that cluster.',
  'keyAccess.limited': 'The server setting `console.keys` allows less than you chose.',
}
