// Snapshots: taken, proved, shared, restored; and the policies that take them.
'use strict';

const assert = require('node:assert/strict');
const { isSound, picture } = require('../browser.js');
const { chapter, dialog, NAME, story, tab, tasksDone } = require('../story.js');

// Restore tests run at the lowest priority, so other tests on the same cores can delay them by minutes.
const RESTORE_TEST = { timeout: 400_000 };
const snapshot = (name) => story.page.locator(`[data-snapshot="${name}"]`);

chapter('a snapshot is taken, and passes its restore test', async ({ page }) => {
  await tab('Backups').click();
  await page.getByRole('button', { name: 'Take snapshot' }).click();
  await dialog().getByLabel('Snapshot').fill('');
  await dialog().getByRole('button', { name: 'Take snapshot' }).click();
  await dialog().getByText('This field is required').waitFor();
  await dialog().getByLabel('Snapshot').fill('before-the-change');
  await isSound(page, 'the dialog of a snapshot');
  await dialog().getByRole('button', { name: 'Take snapshot' }).click();
  const row = snapshot('before-the-change');
  await row.locator('[data-status=done]').waitFor();
  await row.and(page.locator('[data-proof=passed]')).waitFor(RESTORE_TEST);
  await row.getByRole('button', { name: 'Test restore' }).click();
  await page.getByTestId('confirm').click();
  await dialog().waitFor({ state: 'detached' });
  await row.getByRole('button', { name: 'before-the-change' }).click();
  await page.locator('main').getByText(/^[0-9a-f]{64}$/).waitFor();
  await row.and(page.locator('[data-proof=passed]')).waitFor(RESTORE_TEST);
  await isSound(page, 'snapshots');
  await picture(page, 'snapshots');
});

chapter('a snapshot is shared with other accounts, and with none again', async ({ page }) => {
  const row = snapshot('before-the-change');
  await row.getByRole('button', { name: 'Share' }).click();
  await dialog().getByLabel('Accounts').fill('1'.repeat(65));
  await dialog().getByText('Enter at most 64 characters').waitFor();
  await dialog().getByLabel('Accounts').fill('100000000002, 100000000003');
  await isSound(page, 'the dialog of sharing');
  await picture(page, 'share');
  await dialog().getByRole('button', { name: 'Apply' }).click();
  await dialog().waitFor({ state: 'detached' });
  await page.getByRole('definition').getByText('100000000002, 100000000003').waitFor();
  await row.getByRole('button', { name: 'Share' }).click();
  assert.equal(await dialog().getByLabel('Accounts').inputValue(), '100000000002, 100000000003');
  await dialog().getByLabel('Accounts').fill('');
  await dialog().getByRole('button', { name: 'Apply' }).click();
  await page.getByRole('definition').getByText('No other accounts').waitFor();
});

chapter('a snapshot is analyzed, and a prefix opens its own keys', async ({ page }) => {
  await tab('Space').click();
  await page.getByRole('region', { name: 'Prefixes' }).getByRole('button', { name: 'orders/', exact: true }).click();
  await page.getByText('Keys below orders/').waitFor();
  await page.getByRole('region', { name: 'Largest keys' }).getByText(/^orders\//).first().waitFor();
  await isSound(page, 'space');
  await tab('Backups').click();
});

chapter('policies are made, changed and deleted', async ({ page }) => {
  await page.getByRole('button', { name: 'Create policy' }).click();
  await dialog().getByLabel('Policy').fill('nightly');
  await dialog().getByLabel('Snapshot interval').fill('1');
  await dialog().getByLabel('Unit').selectOption('days');
  await dialog().getByLabel('Snapshots to keep').fill('7');
  await dialog().getByRole('button', { name: 'Create policy' }).click();
  const row = page.locator('[data-policy=nightly]');
  await row.getByText('Latest 7').waitFor();
  await row.getByRole('button', { name: 'Edit' }).click();
  await dialog().getByLabel('Snapshots to keep').fill('9');
  await dialog().getByRole('button', { name: 'Apply' }).click();
  await row.getByText('Latest 9').waitFor();
  await row.getByRole('button', { name: 'Retention' }).click();
  await dialog().getByLabel('Daily snapshots').fill('7');
  await dialog().getByLabel('Weekly snapshots').fill('4');
  await isSound(page, 'the retention');
  await dialog().getByRole('button', { name: 'Apply' }).click();
  await row.getByText('7 daily · 4 weekly').waitFor();
  await row.getByRole('button', { name: 'Delete' }).click();
  await page.getByLabel('Type nightly to confirm').fill('nightly');
  await page.getByTestId('confirm').click();
  await row.waitFor({ state: 'detached' });
});

chapter('a snapshot is restored in place, which needs the name, and what came later is gone', async ({ page, id, etcdctl, folder }) => {
  // A later chapter imports this file.
  etcdctl(`snapshot save ${folder}/snapshot.db`);
  assert.equal(etcdctl("put later 1").trim(), 'OK');
  await snapshot('before-the-change').getByRole('button', { name: 'Restore', exact: true }).click();
  await dialog().getByLabel('Restore to').selectOption('place');
  assert.ok(await page.getByTestId('confirm').isDisabled());
  await page.getByLabel(`Type ${NAME} to confirm`).fill(NAME);
  await isSound(page, 'the restore');
  await picture(page, 'restore');
  await page.getByTestId('confirm').click();
  await page.waitForURL(new RegExp(`/instances/${id}$`));
  await tasksDone('Restore snapshot');
  await page.locator('main .heading [data-status=running]').waitFor();
  assert.equal(etcdctl('get later'), '');
  assert.match(etcdctl('get hello'), /^hello\nworld\n$/);
});
