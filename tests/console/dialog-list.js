// How to open and fill in every dialog of the console, by the file that renders it.
//
// An entry has these fields. A step is a function of the page, or the key of a button's text.
// - at: the page. HOSTED and ATTACHED stand for the two instances.
// - open: the steps that open the dialog. Only the last is repeated to open it again.
// - fill: the steps that make it ready to submit. The name that confirms a deletion is typed without a step.
// - replies: altered replies, for a state that the instances are not in. See interceptor.js.
// - kind: 'stoppable' for work with a Stop button, 'secret' for a secret that is shown once, and 'passive' if the dialog
//   sends no change.
// - title: the key of a secret's title, which tells it from the dialog before it.

const fs = require('node:fs');
const path = require('node:path');
const { SOURCES, text } = require('./texts.js');

const LATER = '2099-01-01T00:00:00Z';

const button = (scope, name) => scope.getByRole('button', { name, exact: true }).first();
const dialog = (page) => page.locator('dialog[open]');
const press = (key, values) => {
  const name = text(key, values);
  return (page) => button(page.locator('main'), name).click();
};
const pressIn = (selector, key) => {
  const name = text(key);
  return (page) => button(page.locator(selector), name).click();
};
const click = (selector) => (page) => page.locator(selector).first().click();
const tab = (key) => (page) => page.getByRole('tab', { name: text(key), exact: true }).click();
const setting = (key) => {
  const name = text(key);
  return (page) => page.getByRole('group', { name, exact: true }).locator('[aria-haspopup=dialog]').click();
};
const submit = (page) => dialog(page).locator('.dialog-footer button').last().click();
const inOrder =
  (...steps) =>
  async (page) => {
    for (const step of steps) await step(page);
  };

/** Marks a step whose input must not be lost without a question. */
const typing = (step) => Object.assign(step, { types: true });
const type = (value, place = 0) => typing((page) => dialog(page).getByRole('textbox').nth(place).fill(value));
const password = typing((page) => dialog(page).locator('[type=password]').fill('a-long-password'));
const file = (content) =>
  typing((page) =>
    dialog(page)
      .locator('[type=file]')
      .setInputFiles({ name: 'file', mimeType: 'text/plain', buffer: Buffer.from(content) }),
  );
const tick = (page) => dialog(page).locator('.t-checkbox').last().click();
const tickIfShown = (key) => async (page) => {
  const box = dialog(page).getByText(text(key));
  if (await box.count()) await box.click();
};

async function chooseAnother(page) {
  const select = dialog(page).getByRole('combobox').first();
  await select.locator('option').nth(1).waitFor({ state: 'attached' });
  await select.selectOption(
    await select.evaluate((one) => [...one.options].findLast((option) => !option.selected && !option.disabled).value),
  );
}

const importStub = (page) => {
  const Imported = { Keys: 1, Size: 4096, Revision: 2, EtcdVersion: '3.6', Warnings: [] };
  const json = { Response: { InstanceId: 'etcd-imported', Imported, RequestId: '0' } };
  return page.route('**/import', (route) => route.fulfill({ json }));
};

const configuration = (key, fill = [], replies = {}) => ({ at: 'HOSTED/configuration', open: [setting(key)], fill, replies });
const external = (key, fill = [], replies = {}) => ({ ...configuration(key, fill, replies), at: 'ATTACHED/configuration' });
const backups = (step, fill = []) => ({ at: 'HOSTED/backups', open: [step], fill });
const snapshot = (key) => pressIn('[data-snapshot=first]', key);
const policy = (key) => pressIn('[data-policy]', key);
const alice = (...steps) => ({ at: '/users', open: [click('[data-name=alice] .disclose'), ...steps] });
const folder = (verb) => [press('folder.actions', { name: '/app/' }), (page) => button(page, `${text(verb)} /app/`).click()];

/** The dialog of the step that the banner suggests. */
function suggested(Kind, action, fill = [], replies = {}) {
  const trouble = { Healthy: false, Severity: 'critical', Trouble: 'a problem', Reason: 'its cause', NextStep: { Kind } };
  const DescribeEtcdHealthSummary = ({ Instances }) => ({ Instances: Instances.map((one) => ({ ...one, ...trouble })) });
  return {
    at: 'HOSTED/tasks',
    open: [pressIn('[data-trouble]', `fix.action.${action}`)],
    fill,
    replies: { DescribeEtcdHealthSummary, ...replies },
  };
}

const KEY = `HOSTED/keys?key=${encodeURIComponent(btoa('/app/key'))}`;
const PUBLIC = { DescribeEtcdInternet: { Enabled: true, Open: false, Reason: '', AllowedNetworks: ['127.0.0.0/8'] } };
const SILENCED = { DescribeEtcdSilences: { Enabled: true, Silences: [{ SilenceId: 'one', StartsAt: LATER, EndsAt: LATER, Note: '' }] } };
const PROTECTED = { DescribeEtcdInstances: ({ Etcds }) => ({ Etcds: Etcds.map((one) => ({ ...one, DeletionProtection: true })) }) };
const PAUSED = { DescribeEtcdHealth: () => ({ Conditions: [{ Type: 'Managed', Holds: false, Reason: 'paused' }] }) };
const VERSIONS = {
  DescribeEtcdConfiguration: () => ({ UpgradeVersions: ['v3.7.99'], DefaultUpgradeVersion: 'v3.7.99', DowngradeVersions: ['v3.5.1'] }),
};
const SUBNETS = {
  DescribeEtcdRegions: ({ Regions }) => ({ Regions: Regions.map((one) => ({ ...one, FeatureGates: '{}' })) }),
  DescribeEtcdSubnets: ({ Subnets }) => ({ Subnets: [...Subnets, { ...Subnets[0], SubnetId: 'subnet-second00' }] }),
};

const DIALOGS = {
  'DeleteInstance.tsx': {
    delete: { at: 'HOSTED/configuration', open: ['danger.delete'] },
    protected: { at: 'HOSTED/configuration', open: ['danger.delete'], replies: PROTECTED },
  },
  'DeletedInstances.tsx': {
    purge: {
      at: '/instances',
      open: [press('deleted.purgeTitle', { name: 'gone' })],
      replies: {
        DescribeEtcdDeletedInstances: { TotalCount: 1, Instances: [{ InstanceId: 'etcd-gone0000', Name: 'gone', QuarantineMsg: '' }] },
      },
    },
  },
  'archive/dialogs.tsx': {
    retention: backups('archive.retention', [type('9')]),
    disable: backups('archive.disable'),
    verify: { ...backups('archive.verify'), kind: 'passive' },
    verification: {
      ...backups(inOrder(press('archive.verify'), submit, (page) => dialog(page).getByRole('status').waitFor())),
      kind: 'passive',
      replies: { VerifyEtcdArchive: { Finished: false, Problems: [] } },
    },
  },
  'backups/Restore.tsx': { restore: backups(snapshot('snapshots.restore'), [type('copy')]) },
  'configuration/Charge.tsx': {
    renew: configuration('charge.title', [], { DescribeEtcdCharge: { ChargeType: 'PREPAID', ExpiresAt: LATER } }),
  },
  'configuration/Cluster.tsx': {
    size: configuration('resize.title', [chooseAnother]),
    version: configuration('upgrade.title', [], VERSIONS),
    machines: configuration('machines.title', [type('8')]),
    subnets: configuration('subnets.title', [tick], SUBNETS),
  },
  'configuration/Compaction.tsx': { compaction: configuration('compaction.title', [type('2h')]) },
  'configuration/Downgrade.tsx': { downgrade: configuration('downgrade.title', [], VERSIONS) },
  'configuration/General.tsx': {
    names: configuration('names.title', [type('renamed')]),
    protection: configuration('facts.protection'),
  },
  'configuration/Hibernation.tsx': {
    hibernate: configuration('hibernate.setting'),
    wake: {
      at: 'HOSTED/configuration',
      open: ['fix.action.wake'],
      replies: { DescribeEtcdHealth: () => ({ Hibernation: 'hibernated' }) },
    },
  },
  'configuration/Operations.tsx': {
    operations: configuration('operate.title'),
    pause: configuration('pause.setting', [type('maintenance')]),
    resume: { at: 'HOSTED/configuration', open: ['pause.end'], replies: PAUSED },
  },
  'configuration/Options.tsx': { options: configuration('options.title', [type('tls-min-version=TLS1.3')]) },
  'configuration/Security.tsx': { authentication: configuration('auth.title', [password]) },
  'configuration/Setting.tsx': { disk: configuration('settings.disk', [type('40')]) },
  'configuration/Settings.tsx': { window: configuration('settings.MaintenanceWindow', [type('03:00-04:00')]) },
  'configuration/Watching.tsx': {
    prometheus: configuration('watching.title', [(page) => dialog(page).getByRole('combobox').first().selectOption('prom-abcd1234')], {
      DescribeEtcdPrometheus: () => ({ Prometheus: [{ PrometheusId: 'prom-abcd1234', Status: 'running', Watched: [] }] }),
    }),
  },
  'connect/AllowedNetworks.tsx': {
    edit: { at: 'HOSTED/connect', open: ['networks.edit'], fill: [type('203.0.113.0/24')], replies: PUBLIC },
    close: { at: 'HOSTED/connect', open: ['networks.close'], replies: PUBLIC },
  },
  'connect/Credentials.tsx': {
    issued: { at: 'HOSTED/connect', open: [inOrder(press('certificates.issue'), submit)], kind: 'secret', title: 'certificates.issued' },
  },
  'connect/GrantAccess.tsx': {
    grant: {
      at: 'HOSTED/connect',
      open: [inOrder(press('grant.title'), (page) => dialog(page).getByText(text('grant.later')).waitFor())],
      fill: [type('billing'), type('/config/', 1), tickIfShown('grant.later'), tickIfShown('grant.acceptBypass')],
    },
  },
  'connect/IssuedCertificates.tsx': {
    issue: { at: 'HOSTED/connect', open: ['certificates.issue'], fill: [type('billing')] },
    revoke: { at: 'HOSTED/connect', open: [press('certificates.revokeOf', { name: 'app' })] },
  },
  'explorer/ActionPanel.tsx': { send: { at: '/explorer/DeleteEtcdInstance', open: ['explorer.send'] } },
  'external/AttachCluster.tsx': {
    attach: { at: '/instances', open: ['external.attach'], fill: [type('another'), type('http://127.0.0.1:1', 1)] },
  },
  'external/AutoDefrag.tsx': { consent: external('autoDefrag.title', [chooseAnother, type('03:00-04:00')]) },
  'external/ExternalConfiguration.tsx': {
    connection: external('external.connection', [type('http://127.0.0.1:1')]),
    compact: external('task.compact_history'),
    defragment: external('task.defragment_members'),
    disarm: external('task.disarm_alarm'),
  },
  'external/KeyAccess.tsx': { access: external('keyAccess.title', [chooseAnother]) },
  'external/MigrationGroup.tsx': {
    abort: configuration('migration.abort', [], { DescribeEtcdMigration: { State: 'ready', Reason: '', Members: [], NextSteps: [] } }),
  },
  'external/StartMigration.tsx': {
    start: external(
      'migration.state',
      [tickIfShown('migration.plain'), type('127.0.0.1', 1), type('1572864', 2), type('128', 3), press('migration.check')],
      { StartEtcdMigration: { Warnings: [] } },
    ),
  },
  'history/Undo.tsx': {
    undo: { at: 'HOSTED/changes', open: [pressIn('tr:has-text("deleted 2 keys")', 'history.undo')], kind: 'stoppable' },
  },
  'instance/EditRole.tsx': { role: { at: 'HOSTED/access', open: ['cluster.newRole'], fill: [type('fresh'), type('/fresh/', 1)] } },
  'instance/EditUser.tsx': { user: { at: 'HOSTED/access', open: ['cluster.newUser'], fill: [type('fresh')] } },
  'instance/Recover.tsx': {
    recover: suggested('recover', 'recover', [], { RecoverEtcdInstance: { Recoverable: true, Survivors: [], Reason: '' } }),
  },
  'instance/Release.tsx': { release: { at: 'HOSTED/configuration', open: ['release.start'], fill: [press('release.download'), tick] } },
  'instance/Rotation.tsx': {
    rotate: { at: 'HOSTED/connect', open: ['rotation.action'] },
    end: { at: 'HOSTED/connect', open: ['rotation.end'] },
  },
  'instance/Silences.tsx': {
    add: { at: 'HOSTED', open: ['silences.add'], fill: [type('maintenance')], replies: SILENCED },
    end: { at: 'HOSTED', open: ['silences.end'], replies: SILENCED },
  },
  'instance/Space.tsx': { snapshot: { at: 'HOSTED/space', open: ['space.fresh'] } },
  'keys/DeleteKey.tsx': { delete: { at: KEY, open: ['keys.delete'] } },
  'keys/EditKey.tsx': { create: { at: KEY, open: ['keys.new'], fill: [type('/app/new')] } },
  'keys/Leases.tsx': { revoke: { at: KEY, open: ['leases.revoke'] } },
  'keys/folders.tsx': {
    delete: { at: 'HOSTED/keys', open: folder('folder.delete') },
    export: { at: 'HOSTED/keys', open: folder('folder.export'), kind: 'passive' },
    import: {
      at: 'HOSTED/keys',
      open: ['folder.import'],
      fill: [file('[{"Key": "/imported", "Value": "value"}]'), (page) => dialog(page).getByRole('table').waitFor()],
      kind: 'stoppable',
    },
  },
  'outage/dialogs.tsx': {
    resume: suggested('resume', 'resume'),
    renew: suggested('renew', 'renew', [type('3')]),
    password: suggested('set_password', 'password', [password]),
    disk: suggested('grow_disk', 'disk', [type('40')]),
  },
  'snapshots/ImportSnapshot.tsx': {
    upload: { at: '/instances', open: ['import.title'], fill: [file('data'), type('imported')], kind: 'stoppable' },
    imported: {
      at: '/instances',
      open: [
        importStub,
        inOrder(press('import.title'), file('data'), type('imported'), submit, (page) => page.getByText(text('import.open')).waitFor()),
      ],
      kind: 'passive',
      replies: { ImportEtcdSnapshot: { UploadPath: '/import', UploadTicket: 'ticket' } },
    },
  },
  'snapshots/ShareSnapshot.tsx': { share: backups(snapshot('share.action'), [type('100000000002')]) },
  'snapshots/dialogs.tsx': {
    create: backups('snapshots.create', [type('second')]),
    verify: backups(snapshot('snapshots.verify')),
    delete: backups(snapshot('delete.action')),
    policy: backups('policies.create', [type('hourly')]),
    retention: backups(policy('policies.retention'), [type('48')]),
    'delete a policy': backups(policy('delete.action')),
  },
  'users/Groups.tsx': { create: { at: '/users', open: [tab('users.groups'), 'groups.create'], fill: [type('oncall')] } },
  'users/KeyPairs.tsx': {
    create: alice('users.newKey'),
    disable: alice('users.disable'),
    delete: alice(pressIn('table table', 'delete.action')),
    secret: { ...alice(inOrder(press('users.newKey'), submit)), kind: 'secret', title: 'users.keyCreated' },
  },
  'users/Links.tsx': {
    attach: { ...alice('attached.attach'), fill: [chooseAnother] },
    detach: alice((page) => page.getByRole('button', { name: `${text('attached.detach')}: ` }).click()),
  },
  'users/Listing.tsx': { delete: { at: '/users', open: [pressIn('[data-name=alice]', 'delete.action')] } },
  'users/Policies.tsx': { create: { at: '/users', open: [tab('users.policies'), 'policy.create'], fill: [type('mine')] } },
  'users/Users.tsx': { create: { at: '/users', open: ['users.create'], fill: [type('carol')] } },
};

/** The number of dialogs in each source file that has any, and the number that this list has for it. */
function countDialogs() {
  const pages = path.join(SOURCES, 'pages');
  const count = (name) =>
    fs.readFileSync(path.join(pages, name), 'utf8').match(/<(Dialog|FormDialog|Confirm|Editor|Modal|dialog)[\s>]/g)?.length;
  const names = fs.readdirSync(pages, { recursive: true }).filter((name) => name.endsWith('.tsx') && count(name));
  return {
    inSources: Object.fromEntries(names.map((name) => [name, count(name)])),
    listed: Object.fromEntries(Object.entries(DIALOGS).map(([name, entries]) => [name, Object.keys(entries).length])),
  };
}

const stepOf = (step) => (typeof step === 'string' ? press(step) : step);

module.exports = { DIALOGS, countDialogs, stepOf };
