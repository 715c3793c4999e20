// The Configuration tab: the current state first, and a dialog for each change.

const assert = require('node:assert/strict');
const { ORIGIN, isSound } = require('../browser.js');
const { chapter, dialog, setting, tab } = require('../story.js');

const shows = (name, value) => setting(name).locator('[data-value]').getByText(value, { exact: true }).waitFor();

async function submit(name = 'Apply') {
  await dialog().getByRole('button', { name }).click();
  await dialog().waitFor({ state: 'detached' });
}

chapter('the configuration shows the current state and no open form', async ({ page, id }) => {
  await page.goto(`${ORIGIN}/instances/${id}`);
  await tab('Configuration').click();
  await shows('Authentication', 'Off');
  await shows('Automatic compaction', 'Keeps 1h of history');
  await shows('CPU and memory', 'No limits set');
  await shows('TLS for clients', 'On, client certificates required');
  assert.equal(await page.locator('main').locator('input, select, textarea').count(), 0);
});

chapter('an invalid edit is explained, and cancelling discards it', async ({ page }) => {
  const edit = setting('Automatic compaction').getByRole('button', { name: 'Edit' });
  await edit.click();
  await dialog().getByLabel('History to keep').fill('soon');
  await dialog().getByRole('button', { name: 'Apply' }).click();
  await dialog().getByRole('alert').waitFor();
  await isSound(page, 'the dialog of a setting');
  await dialog().getByRole('button', { name: 'Cancel' }).click();
  await page.getByRole('button', { name: 'Discard' }).click();
  await edit.click();
  assert.equal(await dialog().getByLabel('History to keep').inputValue(), '1h');
  assert.ok(await dialog().getByRole('button', { name: 'Apply' }).isDisabled());
  await page.keyboard.press('Escape');
});

chapter('a changed setting is shown, also after a reload', async ({ page }) => {
  await setting('Maintenance window').getByRole('button').click();
  await dialog().getByRole('textbox').fill('03:00-04:00');
  await submit();
  await setting('Maintenance window').getByRole('status').waitFor();
  await page.reload();
  await shows('Maintenance window', '03:00-04:00 UTC');
});

chapter('lease checkpoints are turned off', async () => {
  await setting('Lease checkpoints').getByRole('button').click();
  await dialog().getByRole('combobox').selectOption('Off');
  await submit();
  await setting('Lease checkpoints').getByText('runs with the new settings').waitFor();
  await shows('Lease checkpoints', 'Off');
});

chapter('authentication is unknown, not off, when etcd cannot be asked', async ({ page }) => {
  const root = (url) => url.pathname === '/';
  await page.route(root, (route) => (route.request().headers()['x-tc-action'] === 'DescribeEtcdUsers' ? route.abort() : route.fallback()));
  await page.reload();
  await shows('Authentication', 'Unknown');
  await page.unroute(root);
  await shows('Authentication', 'Off');
});

chapter('leadership is transferred', async () => {
  await setting('Operations').getByRole('button').click();
  await dialog().getByLabel('Operation', { exact: true }).selectOption('MoveEtcdLeader');
  await submit('Run');
  await setting('Operations').getByText('is transferred').waitFor();
});
