// A member that fails, and what the charts and the keys show.
'use strict';

const assert = require('node:assert/strict');
const { isSound, picture } = require('../browser.js');
const { chapter, confirmByName, dialog, memberProcess, running, story, tab, until } = require('../story.js');

/** How many keys are written to see the charts move. */
const KEYS = 40;

const shownNumber = (metric) => story.page.locator(`[data-metric=${metric}]`).getAttribute('data-now');

chapter('a member that hangs is named, and is back once it was killed', async ({ page, id }) => {
  await tab('Overview').click();
  await until('three members run', async () => (await running().count()) === 3);
  const member = `${id}-etcd-1`;
  const { pid } = await until('the member is a process', () => memberProcess(member));
  process.kill(pid, 'SIGSTOP');
  try {
    await page.locator(`[data-member=${member}]:not([data-status=Running])`).waitFor();
    const condition = page.locator('[data-condition=MembersHealthy].condition-bad');
    await condition.waitFor();
    assert.match(await condition.innerText(), /\b1\b[\s\S]*What to do:/);
    await isSound(page, 'the overview with a fault');
    await picture(page, 'fault');
  } finally {
    try { process.kill(pid, 'SIGKILL'); } catch { /* the server was faster */ }
  }
  await page.locator(`[data-member=${member}][data-status=Running]`).waitFor();
  await page.locator('[data-healthy=true]').waitFor();
  const now = await until('it is a process again', () => memberProcess(member));
  assert.notEqual(now.pid, pid);
});

chapter('the charts move by what is written', async ({ page, etcdctl }) => {
  await tab('Metrics').click();
  const before = await until('members have been read', () => shownNumber('Keys'));
  assert.ok(Number(before) < KEYS, `${before} keys`);
  for (let number = 0; number < KEYS; number++) etcdctl(`put orders/${number} '{"number":${number}}'`);
  await until('the new keys are in the chart', async () => Number(await shownNumber('Keys')) >= KEYS);
  assert.equal(await page.locator('.chart').count(), 17);
  // A chart is a picture: what it says is said in words, too.
  assert.match(await page.locator('[data-metric=Keys] [role=img]').getAttribute('aria-label'), /^Keys, latest values: .*-etcd-0 \d+/);
  await isSound(page, 'the charts');
  await picture(page, 'metrics', { fullPage: true });
  await page.getByRole('button', { name: '7 days' }).click();
  await page.waitForURL(/range=7d$/);
  await page.reload();
  await until('the week has a reading', () => shownNumber('Keys'));
  await picture(page, 'metrics-week', { fullPage: true });
  await page.getByRole('button', { name: '2 hours' }).click();
  await page.waitForURL(/range=2h$/);
  await page.reload();
  await page.getByRole('button', { name: '2 hours', pressed: true }).waitFor();
});

chapter('keys are found by their prefix, and a value is shown as what it is', async ({ page }) => {
  await tab('Keys').click();
  await page.getByText(/^4\d keys at revision \d+$/).waitFor();
  await page.getByRole('searchbox').fill('orders/1');
  await page.locator('[data-key="orders/19"]').waitFor();
  await page.locator('[data-key="orders/2"]').waitFor({ state: 'detached' });
  await page.locator('[data-key="orders/1"]').click();
  await page.getByTestId('kind').getByText('JSON value, 12 B').waitFor();
  await page.getByText('"number": 1').waitFor();
  await page.getByRole('tab', { name: 'Hex' }).click();
  await page.getByText('|{"number":1}|').waitFor();
  await isSound(page, 'keys');
  await picture(page, 'keys');
  await page.reload(); // what is chosen is in the address
  await page.getByRole('heading', { name: 'orders/1', exact: true }).waitFor();
});

chapter('a value is shown exactly, and a Secret only on request', async ({ page, etcdctl }) => {
  const open = async (key, value) => {
    etcdctl(`put ${key} '${value}'`);
    await page.getByRole('searchbox').fill(key);
    await page.locator(`[data-key="${key}"]`).click();
    await page.getByRole('heading', { name: key, exact: true }).waitFor();
  };
  await open('exact', '{"id":7587869753155676417,"id":"\u200b"}');
  await page.getByText('"id": 7587869753155676417,').waitFor();
  await page.locator('pre mark').getByText('\\u{200b}').waitFor();
  await open('secret', '{"apiVersion":"v1","kind":"Secret","data":{"password":"aHVudGVyMg=="}}');
  await page.getByText('password: (hidden)').waitFor();
  await page.getByRole('tab', { name: 'Raw' }).waitFor({ state: 'detached' });
  await page.getByRole('button', { name: 'Show secret data' }).click();
  await page.getByText('password: aHVudGVyMg==').waitFor();
  await isSound(page, 'secret');
  for (const key of ['exact', 'secret']) etcdctl(`del ${key}`);
  await page.getByRole('searchbox').fill('orders/1');
  await page.locator('[data-key="orders/1"]').click();
  await page.getByRole('heading', { name: 'orders/1', exact: true }).waitFor();
});

chapter('a key is made, edited and deleted, and a newer write is not lost', async ({ page, etcdctl }) => {
  const save = async (value) => {
    await dialog().getByLabel('Value').fill(value);
    await dialog().getByRole('button', { name: 'Save' }).click();
  };
  await page.getByRole('button', { name: 'New key' }).click();
  await dialog().getByLabel('Key').fill('orders/1值');
  await isSound(page, 'the editor of keys');
  await save('一');
  await page.locator('[data-key="orders/1值"]').click();
  await page.getByRole('heading', { name: 'orders/1值' }).waitFor();
  assert.equal(etcdctl('get orders/1值 --print-value-only'), '一\n');
  await page.getByRole('button', { name: 'Edit' }).click();
  etcdctl('put orders/1值 newer');
  await save('stale');
  await dialog().getByText('modified after you read it').waitFor();
  await dialog().getByRole('button', { name: 'Cancel' }).click();
  await page.getByRole('button', { name: 'Discard' }).click();
  await page.getByRole('button', { name: 'Refresh' }).click();
  await page.getByText('newer', { exact: true }).waitFor();
  await page.getByRole('button', { name: 'Delete key' }).click();
  await page.getByTestId('confirm').click();
  await page.getByText('This key no longer exists').waitFor();
});

chapter('a lease is shown with its keys, and revoked', async ({ page, etcdctl }) => {
  const lease = etcdctl('lease grant 600').split(' ')[1].replace(/^0+/, '');
  etcdctl(`put lock held --lease ${lease}`);
  await page.getByRole('button', { name: 'Refresh' }).click();
  await page.getByRole('row', { name: 'lock' }).getByRole('button', { name: 'Revoke' }).click();
  await confirmByName(lease);
  await page.getByText('No active leases.').waitFor();
  assert.equal(etcdctl('get lock'), '');
});
