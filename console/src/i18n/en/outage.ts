// The banner's buttons and their dialogs.

export const outage = {
  'fix.action.recover': 'Force recovery',
  'fix.action.restore': 'Restore from backup',
  'fix.action.resume': 'Resume repairs',
  'fix.action.renew': 'Renew instance',
  'fix.action.password': 'Enter root password',
  'fix.action.disk': 'Increase disk size',
  'fix.action.defragment': 'Defragment members',
  'fix.action.cancel': 'Cancel the task',
  'fix.action.unprotect': 'Turn off deletion protection',
  'fix.action.delete': 'Delete instance',
  'fix.action.acceptLoss': 'Accept the data loss',
  'fix.hint.acceptLoss':
    'The cluster continues with its present data. Retention may then delete the backups that have the lost writes. Restart the clients that watch keys, because their watches can miss new writes without an error.',
  'fix.action.auth': 'Turn on authentication',
  'fix.hint.auth': 'Clients without a user lose access. Choose the password of root.',
  'fix.action.wake': 'Wake',
  'fix.hint.wake': 'cetcd will start the members again, with the same endpoint, credentials and data.',
  'fix.view.overview': 'View health checks',
  'fix.view.connect': 'View addresses',
  'fix.view.logs': 'View logs',
  'fix.view.events': 'View events',
  'fix.view.tasks': 'View tasks',
  'fix.view.metrics': 'View metrics',
  'fix.view.load': 'View slow requests',
  'fix.view.backups': 'View backups',
  'fix.view.configuration': 'View configuration',
  'fix.hint.resume':
    'cetcd will repair and change this instance again. Make sure that any manual work on its members is finished.',
  'fix.hint.defragment':
    'Members are defragmented one at a time. A member does not serve requests while it is being defragmented.',
  'fix.hint.cancel':
    'The failing change will be cancelled, and the instance will return to its previous configuration.',
  'fix.hint.password': 'Enter the password that the cluster accepts now. cetcd needs it to manage the cluster.',
  'fix.hint.disk':
    'The database quota is half the disk size, by default up to 8 GiB. Members restart one at a time to apply a new quota.',
  'fix.months': 'Months to renew',
  'fix.password': 'Password of the etcd user root',
  'fix.diskNow': 'The disk size is {size} GB, and the database quota is {quota}.',
  'fix.skipBackup': 'The current data will not be backed up first, because no member can serve it.',
}
