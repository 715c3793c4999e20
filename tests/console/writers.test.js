// Each editor with a second writer, whose change must survive the user's next click.

const assert = require('node:assert/strict');
const { api, button } = require('./archived.js');
const { ORIGIN, nothingWentWrong, signIn } = require('./browser.js');
const { cetcd, editedText, inspect } = require('./newcomer.js');
const { NAME, chapter, dialog, setting, story } = require('./story.js');

const POLICY = 'default-backup-policy';

const go = (view) => story.page.goto(`${ORIGIN}/instances/${story.id}/${view}`);
const ask = (action, request) => api(action, { InstanceId: story.id, ...request });
const press = (name) => dialog().getByRole('button', { name, exact: true }).click();
const prefix = (Key) => ({ Type: 'read', Key, Scope: 'prefix' });
const role = (name) => ask('DescribeEtcdRoles').Roles.find(({ Name }) => Name === name);
const user = (name) => ask('DescribeEtcdUsers').Users.find(({ Name }) => Name === name);
const policy = () => ask('DescribeEtcdBackups').Policies.find(({ Name }) => Name === POLICY);
const idle = () => cetcd('wait', NAME, '--for', 'idle');
const isRefused = () => dialog().getByText('Somebody changed this after you opened it').waitFor();

async function save(name = 'Apply') {
  await press(name);
  await dialog().waitFor({ state: 'detached' });
}

/** Closes the dialog, and answers the question about its input if there is one. */
async function cancel() {
  await press('Cancel');
  if (await button('Discard').isVisible()) await button('Discard').click();
  await dialog().waitFor({ state: 'detached' });
}

async function editRow(region, name) {
  await go('access');
  const section = story.page.getByRole('region', { name: region }).first();
  await section.getByRole('button', { name, exact: true }).click();
  await section.getByRole('button', { name: 'Edit', exact: true }).click();
}

chapter('a new role or user does not replace one of that name', async ({ page }) => {
  story.id = cetcd('create', NAME, '--size', '1');
  await signIn(page, `/instances/${story.id}/access`);

  await button('New role').click();
  await dialog().getByLabel('Name').fill('app');
  await dialog().getByLabel('Key or prefix').fill('/mine/');
  ask('SetEtcdRole', { Name: 'app', Permissions: [prefix('/app/'), prefix('/secrets/')] });
  await press('New role');
  await dialog().getByText('already exists').waitFor();
  assert.equal(role('app').Permissions.length, 2);
  await cancel();

  await button('New user').click();
  await dialog().getByLabel('Name').fill('ann');
  ask('SetEtcdUser', { Name: 'ann', Roles: ['app'] });
  await press('New user');
  await dialog().getByText('already exists').waitFor();
  assert.deepEqual(user('ann').Roles, ['app']);
  await cancel();
});

chapter('the editor of a role does not bring back a revoked permission', async ({ page }) => {
  await editRow('etcd roles', 'app');
  ask('SetEtcdRole', { Name: 'app', Permissions: [prefix('/app/')] });
  await press('Apply');
  await dialog().getByText('The form was reset').waitFor();
  assert.equal(await dialog().getByLabel('Key or prefix').inputValue(), '/app/');
  await inspect(page, 'writers-role');
  await save();
  assert.equal(role('app').Permissions.length, 1);
});

chapter('a role with a range and with all keys is saved unchanged', async ({ page }) => {
  ask('SetEtcdRole', { Name: 'wide', Permissions: [prefix(''), { Type: 'write', Key: '/a', Scope: 'range', RangeEnd: '/m' }] });
  const before = role('wide');
  await editRow('etcd roles', 'wide');
  assert.equal(await dialog().getByLabel('End (not included)').inputValue(), '/m');
  await inspect(page, 'writers-range');
  await save();
  assert.deepEqual(role('wide'), before);
});

chapter('the editor of a user does not bring back a revoked role', async () => {
  await editRow('etcd users', 'ann');
  ask('SetEtcdUser', { Name: 'ann', Roles: [] });
  await press('Apply');
  await dialog().getByText('The form was reset').waitFor();
  await save();
  assert.deepEqual(user('ann').Roles, []);
});

chapter('the editor of a key shows the present value after a refusal', async ({ page }) => {
  cetcd('kv', 'put', NAME, 'mode', 'first');
  await go('keys');
  await page.locator('[data-key="mode"]').click();
  await button('Edit').click();
  await dialog().getByLabel('Value', { exact: true }).fill('mine');
  cetcd('kv', 'put', NAME, 'mode', 'theirs');
  await press('Save');
  await dialog().getByRole('region', { name: 'Changes to save' }).getByText('theirs').waitFor();
  assert.equal(cetcd('kv', 'get', NAME, 'mode'), 'theirs');
  await inspect(page, 'writers-key');

  await cancel();
  await page.getByRole('tabpanel').getByText('theirs').waitFor();
  await button('Edit').click();
  assert.equal(await editedText(page), 'theirs');
  await cancel();
});

chapter('a new key with a TTL does not replace one of that name', async ({ page }) => {
  await button('New key').click();
  await dialog().getByRole('textbox', { name: 'Key', exact: true }).fill('mode');
  await dialog().getByLabel('TTL').fill('1');
  await dialog().getByLabel('Unit').selectOption('hours');
  await press('Save');
  await dialog().getByText('already exists').waitFor();
  assert.equal(cetcd('kv', 'get', NAME, 'mode'), 'theirs');
  await inspect(page, 'writers-ttl');

  await dialog().getByRole('textbox', { name: 'Key', exact: true }).fill('lock');
  await save('Save');
  const leases = ask('DescribeEtcdLeases').Leases.map(({ GrantedSeconds, Keys }) => [GrantedSeconds, Keys]);
  assert.deepEqual(leases, [[3600, ['lock']]]);
});

chapter('the editors of a backup policy show the present numbers', async ({ page }) => {
  await go('backups');
  const row = page.locator('[data-policy]');
  await row.getByRole('button', { name: 'Edit' }).click();
  cetcd('backup-policy', 'modify', NAME, POLICY, '--keep', '50');
  await press('Apply');
  await isRefused();
  assert.equal(await dialog().getByLabel('Snapshots to keep').inputValue(), '50');
  await save();

  await row.getByRole('button', { name: 'Retention' }).click();
  cetcd('backup-policy', 'modify', NAME, POLICY, '--keep-weekly', '52');
  await press('Apply');
  await isRefused();
  await save();
  assert.deepEqual([policy().MaxBackupCount, policy().KeepWeekly], [50, 52]);
});

chapter('the editor of the name does not remove a newer description', async () => {
  await go('configuration');
  await setting('Name and description').getByRole('button').click();
  await dialog().getByLabel('Description').fill('mine');
  ask('ModifyEtcdAttribute', { Description: 'theirs' });
  await press('Apply');
  await isRefused();
  assert.equal(await dialog().getByLabel('Description').inputValue(), 'theirs');
  await cancel();
});

chapter('the editor of options names a malformed line, and keeps a newer option', async () => {
  await setting('Other options').getByRole('button').click();
  await dialog().getByRole('textbox').fill('grpc-keepalive-timeout');
  await dialog().getByText('Line 1 is not in the form NAME=VALUE').waitFor();
  await dialog().getByRole('textbox').fill('grpc-keepalive-timeout=30s');
  ask('ModifyEtcdSettings', { Options: [{ Name: 'grpc-keepalive-interval', Value: '1h' }] });
  await press('Apply');
  await isRefused();
  assert.match(await dialog().getByRole('textbox').inputValue(), /^grpc-keepalive-interval=/);
  await cancel();
  idle();
});

chapter('the editor of CPU and memory keeps a newer limit', async () => {
  await setting('CPU and memory').getByRole('button').click();
  await dialog().getByLabel('CPU limit').fill('2');
  ask('ModifyEtcdConfiguration', { Resources: { MemoryLimit: '2Gi' } });
  await press('Apply');
  await isRefused();
  assert.equal(await dialog().getByLabel('Memory limit').inputValue(), ask('DescribeEtcdConfiguration').Resources.MemoryLimit);
  await cancel();
  idle();
});

chapter('the editor of networks does not bring back a removed one', async () => {
  ask('EnableEtcdInternet', { AllowedNetworks: ['127.0.0.1/32', '127.0.0.2/32'] });
  idle();
  await go('connect');
  await button('Edit networks').click();
  ask('EnableEtcdInternet', { AllowedNetworks: ['127.0.0.1/32'] });
  await press('Allow these networks');
  await isRefused();
  assert.doesNotMatch(await dialog().getByRole('textbox').inputValue(), /127\.0\.0\.2/);
  await cancel();
});

chapter('the editor of an access policy shows the present document', async ({ page }) => {
  const allowing = (action) => JSON.stringify({ version: '2.0', statement: [{ effect: 'allow', action, resource: '*' }] });
  const { PolicyId } = api('CreatePolicy', { PolicyName: 'team', PolicyDocument: allowing('cetcd:*') });
  await page.goto(`${ORIGIN}/users`);
  await page.getByRole('tab', { name: 'Policies' }).click();
  await button('team').click();
  await button('Edit').click();
  api('UpdatePolicy', { PolicyId, PolicyDocument: allowing('cetcd:DescribeEtcdInstances') });
  await press('Apply');
  await isRefused();
  await dialog().getByRole('group', { name: 'Present version' }).getByText('DescribeEtcdInstances').waitFor();
  assert.match(api('GetPolicy', { PolicyId }).PolicyDocument, /DescribeEtcdInstances/);
  await inspect(page, 'writers-policy');
  nothingWentWrong();
});
