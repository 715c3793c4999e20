// The Connect tab: the public address, its allowed networks and issued certificates.

const assert = require('node:assert/strict');
const fs = require('node:fs');
const path = require('node:path');
const { ORIGIN, isSound, picture, pictureOnPhone } = require('../browser.js');
const { NAME, chapter, confirmByName, dialog, shell, story, tab } = require('../story.js');

const networks = () => story.page.getByRole('region', { name: 'Allowed networks' });
const publicAddress = () => story.page.locator('[data-address=public]');

chapter('Connect is the main action, and opening it downloads no private key', async ({ page, id }) => {
  const actions = [];
  const record = (request) => actions.push(request.headers()['x-tc-action']);
  page.on('request', record);
  await page.goto(`${ORIGIN}/instances/${id}`);
  const heading = page.locator('main > .heading');
  await heading.getByRole('link', { name: 'Connect' }).click();
  await page.locator('[data-address=private]').getByText('Only on the server').waitFor();
  await page.getByText('No certificates have been issued.').waitFor();
  page.off('request', record);
  assert.equal(await heading.getByRole('button', { name: 'Delete' }).count(), 0);
  assert.ok(actions.includes('DescribeEtcdInternet') && !actions.includes('DescribeEtcdCredentials'), actions.join());
});

chapter('an invalid network is refused, with the value shown as code', async () => {
  await networks().getByRole('button', { name: 'Open to a network' }).click();
  await dialog().getByRole('button', { name: 'Allow these networks' }).click();
  await dialog().getByText('This field is required').waitFor();
  await dialog().getByRole('textbox').fill('<b>10.0.0.1/8</b>');
  await dialog().getByRole('button', { name: 'Allow these networks' }).click();
  await dialog().getByRole('alert').locator('code', { hasText: '<b>10.0.0.1/8</b>' }).waitFor();
  assert.doesNotMatch(await dialog().innerText(), /`/);
  await isSound(story.page, 'a refused network');
});

chapter('an allowed network gets a public address that etcdctl can use', async ({ page }) => {
  await dialog().getByRole('textbox').fill('127.0.0.0/8, 203.0.113.0/24\n');
  await dialog().getByRole('button', { name: 'Allow these networks' }).click();
  await networks().getByText('accepts clients from the allowed networks').waitFor();
  assert.deepEqual(await networks().getByRole('listitem').allInnerTexts(), ['127.0.0.0/8', '203.0.113.0/24']);
  const address = await publicAddress().locator('.mono').innerText();
  await page.getByLabel('Address to use').selectOption('public');
  const line = await page.getByRole('tabpanel').locator('code').innerText();
  assert.ok(line.startsWith(`etcdctl --endpoints ${address} `), line);
  assert.equal(shell(line).trim(), 'OK');
  await tab('Overview').click();
  await page.getByRole('region', { name: 'Details' }).getByText(address).waitFor();
  await page.locator('.crumbs a').click();
  const row = page.getByRole('row', { name: NAME });
  await row.getByText(address).waitFor();
  await row.getByRole('button', { name: `Connect to ${NAME}` }).click();
});

chapter('an issued certificate works until it is revoked', async ({ page, folder, etcdctl }) => {
  const issued = page.getByRole('region', { name: 'Issued certificates' });
  await issued.getByRole('button', { name: 'Issue certificate' }).click();
  await dialog().getByLabel('etcd user').fill('billing');
  await dialog().getByRole('button', { name: 'Issue certificate' }).click();
  const files = page.getByRole('dialog', { name: 'Certificate issued' });
  const own = path.join(folder, 'billing');
  fs.mkdirSync(own);
  for (const name of ['ca.crt', 'client.crt', 'client.key']) {
    const [file] = await Promise.all([page.waitForEvent('download'), files.getByRole('button', { name: `Download ${name}` }).click()]);
    await file.saveAs(path.join(own, name));
  }
  await isSound(page, 'an issued certificate');
  await files.getByRole('button', { name: 'Close' }).click();
  assert.match(etcdctl('get hello', own), /^hello\nworld\n$/);
  await issued.locator('[data-status=valid]').waitFor();
  await isSound(page, 'the Connect tab');
  await picture(page, 'connect', { fullPage: true });
  await pictureOnPhone(page, 'connect-phone');

  await issued.getByRole('button', { name: 'Revoke certificate billing' }).click();
  await confirmByName('billing');
  await issued.locator('[data-status=revoked]').waitFor();
  assert.throws(() => etcdctl('get hello --dial-timeout=1s --command-timeout=1s', own), 'the revoked certificate still works');
});

chapter('removing a network warns, and the public address can be closed', async ({ page }) => {
  await networks().getByRole('button', { name: 'Edit networks' }).click();
  assert.equal(await dialog().getByRole('textbox').inputValue(), '127.0.0.0/8\n203.0.113.0/24');
  await dialog().getByRole('textbox').fill('127.0.0.0/8');
  await dialog().getByText('will be disconnected immediately').waitFor();
  await page.keyboard.press('Escape');
  await page.getByRole('button', { name: 'Discard' }).click();
  await networks().getByRole('button', { name: 'Close public address' }).click();
  await confirmByName();
  await networks().getByText('is closed').waitFor();
  await networks().getByText('This instance has no public address.').waitFor();
  assert.equal(await publicAddress().count(), 0);
});

chapter('the create form refuses a name that is taken', async ({ page, id }) => {
  await page.goto(`${ORIGIN}/instances/new`);
  const refusal = page.getByRole('alert').filter({ hasText: `An instance named "${NAME}" already exists` });
  await page.getByLabel('Name').fill(` ${NAME} `);
  await refusal.getByRole('link', { name: id }).waitFor();
  await isSound(page, 'a duplicate name');
  await page.getByLabel('Name').fill(`${NAME}-2`);
  await refusal.waitFor({ state: 'detached' });
  await page.getByLabel('Name').fill(NAME);
  await refusal.getByRole('link', { name: id }).click();
  await page.getByRole('heading', { name: NAME }).waitFor();
});

chapter('the active tab is visible on a phone', async ({ page, id }) => {
  const size = page.viewportSize();
  await page.setViewportSize({ width: 390, height: 844 });
  await page.goto(`${ORIGIN}/instances/${id}/logs`);
  const { x, width } = await tab('Logs').and(page.locator('[aria-current=page]')).boundingBox();
  assert.ok(x >= 0 && x + width <= 390, `the last tab spans ${x} to ${x + width}`);
  await page.setViewportSize(size);
});
