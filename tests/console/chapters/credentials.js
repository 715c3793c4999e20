// What lets clients in, and how it is replaced.
'use strict';

const assert = require('node:assert/strict');
const fs = require('node:fs');
const path = require('node:path');
const { isSound, picture } = require('../browser.js');
const { chapter, confirmByName, dialog, shell, story, tab, tasksDone, until } = require('../story.js');

const FILES = ['ca.crt', 'client.crt', 'client.key'];

const read = (folder, name) => fs.readFileSync(path.join(folder, name), 'utf8');

/** Downloads the files that a client needs into `folder`, and says how many authorities they trust. */
async function download(folder) {
  await tab('Connect').click();
  for (const name of FILES) {
    const [file] = await Promise.all([
      story.page.waitForEvent('download'),
      story.page.getByRole('button', { name: `Download ${name}` }).click(),
    ]);
    await file.saveAs(path.join(folder, name));
  }
  return read(folder, 'ca.crt').split('BEGIN CERTIFICATE').length - 1;
}

chapter('the downloaded files and the line to paste let etcdctl in', async ({ page, folder }) => {
  await download(folder);
  const line = await page.getByRole('tabpanel').locator('code').innerText();
  assert.match(line, /^etcdctl --endpoints https:\/\/127\./);
  story.etcdctl = (words, from) => shell(line.replace(/put hello world\s*$/, words), from);
  assert.equal(shell(line).trim(), 'OK');
  assert.match(story.etcdctl('get hello'), /^hello\nworld\n$/);
  await page.getByRole('tab', { name: 'Go' }).click();
  await page.keyboard.press('ArrowRight');
  await page.getByText('pip install etcd-sdk-python').waitFor();
  await isSound(page, 'the sample code');
});

chapter('credentials are replaced through the dialog: first both let a client in, then the new ones alone', async ({ page, folder, etcdctl }) => {
  const former = path.join(folder, 'former');
  fs.mkdirSync(former);
  for (const name of FILES) fs.copyFileSync(path.join(folder, name), path.join(former, name));
  await page.getByRole('button', { name: 'Rotate credentials' }).click();
  assert.ok(await page.getByTestId('confirm').isDisabled(), 'other credentials need the name');
  await dialog().getByLabel('Overlap period').fill('1');
  await isSound(page, 'the rotation');
  await confirmByName();
  // However quick it was: what came of it stays on the page.
  await page.getByRole('region', { name: 'Credential rotation' }).getByRole('status').getByText('has new credentials').waitFor();
  await tasksDone('Rotate credentials');
  await until('the former authority is trusted, too', async () => await download(folder) === 2);
  assert.notEqual(read(folder, 'client.key'), read(former, 'client.key'));
  assert.equal(etcdctl('put rotated yes').trim(), 'OK');
  assert.match(etcdctl('get hello', former), /^hello\nworld\n$/);

  await page.getByRole('button', { name: 'Stop accepting old credentials' }).click();
  await confirmByName();
  await tasksDone('Rotate credentials', 2);
  await until('the new authority alone is trusted', async () => await download(folder) === 1);
  assert.match(etcdctl('get rotated'), /^rotated\nyes\n$/);
  assert.throws(() => etcdctl('get hello --dial-timeout=3s --command-timeout=3s', former), 'the former credentials are good for ever');
});

chapter('a user of the cluster gets a role, which says what it may do with which keys', async ({ page }) => {
  await tab('etcd users').click();
  await page.getByText('Clients with a certificate have full access').waitFor();
  const roles = page.getByRole('region', { name: 'etcd roles' });
  await roles.getByRole('button', { name: 'New role' }).click();
  await dialog().getByLabel('Name').fill('app');
  await dialog().getByLabel('Key or prefix').fill('/app/');
  await isSound(page, 'the dialog for a role of the cluster');
  await dialog().getByRole('button', { name: 'New role' }).click();
  await roles.getByText('read and write /app/*').waitFor();

  const users = page.getByRole('region', { name: 'etcd users' });
  await users.getByRole('button', { name: 'New user' }).click();
  await dialog().getByLabel('Name').fill('ann');
  await dialog().getByText('app', { exact: true }).click();
  await dialog().getByRole('button', { name: 'New user' }).click();
  await users.locator('[data-name=ann]').getByText('app', { exact: true }).waitFor();
  await isSound(page, 'the users of the cluster');
  await picture(page, 'cluster-users');
});
