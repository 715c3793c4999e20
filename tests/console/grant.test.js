// Giving access in the console: to an application, to the keys of an attached cluster, and to a moment as a snapshot.

const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const path = require('node:path');
const { api, button, createArchived, write } = require('./archived.js');
const { ORIGIN, nothingWentWrong, signIn } = require('./browser.js');
const { cetcd, inspect } = require('./newcomer.js');
const { NAME, chapter, dialog, setting, shell, story, until } = require('./story.js');

const go = (to) => story.page.goto(ORIGIN + to);

chapter('an application gets its prefixes, and authentication is turned on', async ({ page, folder }) => {
  story.id = await createArchived(NAME);
  const old = api('IssueEtcdCertificate', { InstanceId: story.id, CommonName: 'legacy', Days: 30 }).SerialNumber;
  cetcd('kv', 'put', NAME, '/config/mode', 'fast');
  await signIn(page, `/instances/${story.id}/connect`);
  await button('Give an application access').click();
  await dialog().getByLabel('Application name').fill('app');
  await dialog().getByLabel('Prefixes to read', { exact: true }).fill('/config/');
  await dialog().getByLabel('Prefixes to read and write').fill('/app/');
  await dialog()
    .getByText(`${old.slice(0, 8)} (legacy)`)
    .waitFor();
  await button('Grant access').click();
  await dialog().getByText('could read, write and delete every key').waitFor();
  assert.equal(api('DescribeEtcdUsers', { InstanceId: story.id }).TotalCount, 0);
  await dialog().getByText('Turn on authentication').click();
  if (api('DescribeEtcdUsers', { InstanceId: story.id }).PermissionBypass) {
    await button('Grant access').click();
    await dialog().getByText('could read, write and delete every key').waitFor({ state: 'detached' });
    await dialog().getByText('To accept the risk instead').waitFor();
    await dialog().getByText('Accept the risk of this version').click();
  }
  await inspect(page, 'grant-form');
  await button('Grant access').click();
  const files = page.getByRole('dialog', { name: 'Access granted' });
  fs.mkdirSync(path.join(folder, 'app'));
  for (const name of ['ca.crt', 'client.crt', 'client.key']) {
    const [file] = await Promise.all([page.waitForEvent('download'), files.getByRole('button', { name: `Download ${name}` }).click()]);
    await file.saveAs(path.join(folder, 'app', name));
  }
  await files.locator('.notice-success').waitFor();
  await inspect(page, 'grant-done');
  await button('Close').click();

  const endpoint = JSON.parse(cetcd('get', NAME, '-o', 'json')).Endpoint;
  const asApp = (words) => shell(`etcdctl --endpoints ${endpoint} --cacert app/ca.crt --cert app/client.crt --key app/client.key ${words}`);
  assert.match(asApp('get /config/mode'), /fast/);
  asApp('put /app/a 1');
  assert.throws(() => asApp('del /config/mode'), /permission denied/);
});

chapter("a new policy does not give root's certificate, and one that does says so", async ({ page }) => {
  await go('/users');
  await page.getByRole('tab', { name: 'Policies' }).click();
  await button('Create policy').click();
  const document = dialog().getByRole('textbox').nth(1);
  await dialog().getByText("does not give the certificate of etcd's root").waitFor();
  const shown = JSON.parse(cetcd('access', 'policy', 'show', 'QcloudCetcdReadOnlyAccess', '-o', 'json'));
  assert.deepEqual(JSON.parse(await document.inputValue()), shown);

  await document.fill('{"version":"2.0","statement":[{"effect":"allow","action":"cetcd:Describe*","resource":"*"}]}');
  await dialog().getByText("This policy gives the certificate of etcd's root").waitFor();
  await dialog().getByRole('textbox').first().fill('wide');
  await dialog().getByRole('button', { name: 'Create policy' }).click();
  await dialog().waitFor({ state: 'detached' });
});

chapter('a deleted user is listed with the root certificate that it downloaded', async ({ page, id }) => {
  const { SecretId, SecretKey } = JSON.parse(cetcd('api', 'call', 'AddUser', '--json', '{"Name":"leaver","UseApi":1}'));
  cetcd('access', 'policy', 'attach', 'wide', 'leaver');
  const env = { ...process.env, CETCD_ENDPOINT: ORIGIN, TENCENTCLOUD_SECRET_ID: SecretId, TENCENTCLOUD_SECRET_KEY: SecretKey };
  execFileSync(process.env.CETCD_BIN, ['credentials', id], { env, stdio: 'pipe' });
  await go('/users');
  await page
    .getByRole('row', { name: /leaver/ })
    .getByRole('button', { name: /Delete/ })
    .click();
  await dialog().getByRole('textbox').fill('leaver');
  await dialog().getByRole('button', { name: 'Delete' }).click();
  await page.getByRole('row', { name: /Downloaded root certificate.*leaver/ }).waitFor();
});

chapter('a moment of the archive becomes a snapshot', async ({ page, id }) => {
  await write(id, 'wanted');
  const [{ ModRevision }] = JSON.parse(cetcd('kv', 'get', id, 'key', '-o', 'json'));
  await write(id, 'later');
  await go(`/instances/${id}/backups`);
  await button('Take snapshot').click();
  await dialog().getByRole('textbox').first().fill('moment');
  await dialog().getByLabel('Data', { exact: true }).selectOption('moment');
  await dialog().getByLabel('Go back to').selectOption('Revision');
  await dialog().getByLabel('Revision', { exact: true }).fill(String(ModRevision));
  await inspect(page, 'snapshot-moment');
  await dialog().getByRole('button', { name: 'Take snapshot' }).click();
  const done = () => api('DescribeEtcdBackups', { InstanceId: id }).Backups.find((one) => one.Name === 'moment' && one.State === 'done');
  assert.equal((await until('the snapshot is built', done)).Revision, ModRevision);
});

chapter('access to the keys of an attached cluster is allowed and taken back', async ({ page }) => {
  await go('/instances');
  await button('Attach existing cluster').click();
  await dialog().getByLabel('Name').fill('theirs');
  await dialog().getByLabel('Client URLs').fill(process.env.CETCD_TEST_SOURCE_URL);
  await dialog().getByLabel('Access to keys').selectOption('write');
  await button('Attach').click();
  await page.getByRole('heading', { level: 1, name: 'theirs' }).waitFor();
  cetcd('kv', 'put', 'theirs', 'key', 'value');

  await go(`/instances/${/etcd-\w{8}/.exec(page.url())[0]}/configuration`);
  await setting('Access to keys').getByText('Read and write').waitFor();
  await setting('Access to keys').getByRole('button').click();
  await inspect(page, 'key-access');
  await dialog().getByRole('combobox').selectOption('off');
  await button('Apply').click();
  await dialog().waitFor({ state: 'detached' });
  assert.throws(() => cetcd('kv', 'get', 'theirs', 'key'), /--allow-keys read/);
  nothingWentWrong();
});
