// No control changes anything until the user confirms. The pages of instances need CETCD_TEST_SOURCE_URL.

const assert = require('node:assert/strict');
const fs = require('node:fs');
const path = require('node:path');
const { ORIGIN, nothingWentWrong, signIn } = require('./browser.js');
const { Explorer } = require('./explore.js');
const { cetcd, inspect } = require('./newcomer.js');
const { NAME, chapter, dialog, story } = require('./story.js');

const SOURCE = process.env.CETCD_TEST_SOURCE_URL;
const VIEWS = ['', 'keys', 'changes', 'space', 'metrics', 'load', 'backups', 'tasks', 'events', 'configuration'];
const HOSTED_VIEWS = [...VIEWS, 'connect', 'access', 'logs'];

const api = (action, request) => JSON.parse(cetcd('api', 'call', action, '--json', JSON.stringify(request)));
const button = (name) => story.page.getByRole('button', { name, exact: true });
const pathsOf = (id, views) => views.map((view) => path.posix.join('/instances', id, view));

let explorer;
let user;

/** `dialogs` proves that the exploration has reached the controls behind tabs and rows. */
async function assertNoChange(paths, dialogs) {
  for (const one of paths) await explorer.explore(one);
  assert.deepEqual(explorer.changes, []);
  assert.deepEqual(
    dialogs.filter((title) => !explorer.dialogs.some((opened) => opened.startsWith(title))),
    [],
    `opened: ${explorer.dialogs.join(', ')}`,
  );
}

chapter('no control of users, groups, policies or key pairs changes anything', async ({ page, folder }) => {
  user = api('AddUser', { Name: 'alice', UseApi: 1 });
  api('AddUser', { Name: 'bob' });
  const { GroupId } = api('CreateGroup', { GroupName: 'team' });
  api('AddUserToGroup', { Info: [{ GroupId, Uin: user.Uin }] });
  const { PolicyId } = api('ListPolicies', { Rp: 200 }).List.find(({ PolicyName }) => PolicyName === 'QcloudCetcdReadOnlyAccess');
  api('AttachUserPolicy', { PolicyId, AttachUin: user.Uin });

  const file = path.join(folder, 'keys.json');
  fs.writeFileSync(file, JSON.stringify([{ Key: '/imported', Value: 'value' }]));
  explorer = new Explorer(page, file);
  await explorer.start();
  await signIn(page);
  const dialogs = ['Attach a policy', 'Detach Qcloud', 'Add a user to team', 'Remove alice', 'Disable', 'Create a key pair'];
  await assertNoChange(['/users'], dialogs);
});

chapter('cancelling the choice of a file leaves its dialog open', async ({ page }) => {
  await page.goto(`${ORIGIN}/instances`);
  await page
    .getByRole('button', { name: /^Import/ })
    .first()
    .click();
  await page.locator('dialog[open] input[type=file]').first().dispatchEvent('cancel', { bubbles: true });
  await explorer.settle();
  assert.equal(await page.locator('dialog[open]').count(), 1);
});

if (SOURCE) {
  chapter('no control of a hosted instance changes anything', async () => {
    const id = cetcd('create', NAME, '--size', '1', '--archive', '--version', process.env.CETCD_TEST_ETCD_VERSION);
    for (const value of ['old', 'new']) cetcd('kv', 'put', NAME, '/app/key', value);
    cetcd('backup', NAME);
    api('SetEtcdRole', { InstanceId: id, Name: 'reader', Permissions: [] });
    api('SetEtcdUser', { InstanceId: id, Name: 'app', Password: 'a-password', Roles: [] });
    api('IssueEtcdCertificate', { InstanceId: id, CommonName: 'app', Days: 30, EnableAuthLater: true, AcceptBypass: true });
    api('CreateEtcdSilence', { InstanceId: id, Seconds: 3600, Note: 'maintenance' });

    const selected = `/instances/${id}/keys?key=${encodeURIComponent(btoa('/app/key'))}`;
    const dialogs = ['End this silence', 'Import keys', 'Delete key', 'Take a snapshot and', 'Cluster size', `Delete ${NAME}`];
    await assertNoChange([...pathsOf(id, HOSTED_VIEWS), selected], dialogs);
  });

  chapter('no control of an attached cluster changes anything', async () => {
    const { InstanceId } = api('AttachEtcdCluster', { Name: 'theirs', Endpoints: [SOURCE] });
    await assertNoChange(pathsOf(InstanceId, ['', 'backups', 'configuration']), ['Access to keys', 'Detach']);
  });

  chapter('no control of the other pages changes anything', async () => {
    const paths = ['/instances', '/instances/new', '/tasks', '/audit', '/explorer/DeleteEtcdInstance'];
    await assertNoChange(paths, ['Import', 'Attach existing']);
  });
}

chapter('the second click of a double click confirms nothing, and a click does', async ({ page }) => {
  await page.goto(`${ORIGIN}/users`);
  await page.locator('[data-name=alice] .disclose').click();
  await button('New key pair').click();
  await page.getByTestId('confirm').hover();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  await explorer.settle();
  assert.deepEqual(explorer.changes, []);

  await page.getByTestId('confirm').click();
  await dialog().getByRole('alert').waitFor();
  assert.match(explorer.changes.join(), /^CreateAccessKey after/);
  await explorer.stop();
  await button('Cancel').click();
});

chapter('confirmed changes of policies and key pairs are made', async ({ page }) => {
  const confirm = async (picture) => {
    await inspect(page, picture);
    await page.getByTestId('confirm').click();
    await dialog()
      .filter({ has: page.getByTestId('confirm') })
      .waitFor({ state: 'detached' });
  };

  await button('Attach a policy').click();
  assert.ok(await page.getByTestId('confirm').isDisabled(), 'no policy is preselected');
  await dialog().getByRole('combobox').selectOption('QcloudCetcdOperatorAccess');
  await confirm('confirm-attach');
  await button('Detach: QcloudCetcdReadOnlyAccess').click();
  await confirm('confirm-detach');
  const policies = api('ListAttachedUserPolicies', { TargetUin: user.Uin }).List.map(({ PolicyName }) => PolicyName);
  assert.deepEqual(policies, ['QcloudCetcdOperatorAccess']);

  await button('Disable').click();
  await confirm('confirm-disable');
  await button('New key pair').click();
  await confirm('confirm-key-pair');
  await page.getByText('It will not be shown again').waitFor();
  await button('Close').click();
  await button('Close anyway').click();
  const keys = api('ListAccessKeys', { TargetUin: user.Uin }).AccessKeys;
  assert.deepEqual(keys.map(({ Status }) => Status).sort(), ['Active', 'Inactive']);
  await inspect(page, 'confirm-users');
  nothingWentWrong();
});
