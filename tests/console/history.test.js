// The archive, a key's timeline, undo, the load page and a restore to a moment.

const assert = require('node:assert/strict');
const { spawn } = require('node:child_process');
const { ORIGIN, isSound, nothingWentWrong } = require('./browser.js');
const { cetcd, inspect } = require('./newcomer.js');
const { NAME, chapter, dialog, story, tab, until } = require('./story.js');

const button = (name) => story.page.getByRole('button', { name, exact: true });
const region = (name) => story.page.getByRole('region', { name, exact: true });
const kv = (verb, ...words) => cetcd('kv', verb, NAME, ...words);

chapter('the timeline leads to the switch of the archive', async ({ page }) => {
  cetcd('create', NAME, '--size', '1');
  await page.goto(cetcd('console'));
  await page.getByRole('link', { name: NAME }).click();
  await tab('Changes').click();
  await page.getByRole('link', { name: 'Turn on archiving' }).click();
  await button('Turn on archiving').click();
  await button('Apply').click();
  await page.locator('[data-status=archiving]').waitFor();
  kv('put', '/config/a', '{"size":1,"name":"<b>"}');
  kv('put', '/config/a', '{"size":2,"name":"<b>"}');
  kv('put', '/config/b', 'old');
  kv('del', '/config/', '--prefix');
  await page.locator('[data-newest]').getByText('Archive, revision 5').waitFor();
  await inspect(page, 'archive');
  await button('Verify archive').click();
  await inspect(page, 'verify-archive');
  await button('Verify').click();
  await dialog().getByText('Problems: 0.').waitFor();
  await button('Close').click();
});

chapter('a prefix leads to the filtered list of changes, which shows the difference between values', async ({ page }) => {
  kv('put', '/other', 'elsewhere');
  await tab('Changes').click();
  const line = (name) => region('Changes').getByRole('button', { name });
  await line('created /other').waitFor();
  await page.getByRole('searchbox').fill('/config/');
  await line('created /other').waitFor({ state: 'detached' });
  const filtered = page.url();

  await tab('Keys').click();
  await page.getByRole('searchbox', { name: 'Prefix or part of a name' }).fill('/config/');
  await page.getByRole('link', { name: 'Changes to keys with this prefix' }).click();
  await page.waitForURL(filtered);
  await line('updated /config/a').waitFor();
  await page.getByLabel('Changes to show').selectOption('Only deletions');
  await line('updated /config/a').waitFor({ state: 'detached' });
  await line('deleted 2 keys in /config/').waitFor();
  await page.getByLabel('Changes to show').selectOption('All changes');
  await line('updated /config/a').click();
  await page.locator('[data-sign="+"]').waitFor();
  assert.deepEqual(await page.locator('[data-sign="-"], [data-sign="+"]').allTextContents(), ['-   "size": 1,', '+   "size": 2,']);
  await inspect(page, 'history');
});

chapter('an undo skips the key that changed after its preview', async ({ page }) => {
  await button('Undo changes').click();
  assert.equal(await dialog().getByLabel('Key or prefix').inputValue(), '/config/');
  await dialog().getByText('Only put back deleted keys').click();
  assert.ok(await button('Put keys back').isDisabled());
  await button('Preview').click();
  await dialog().getByText('This undo will bring back 2 deleted keys.').waitFor();
  await inspect(page, 'undo');
  kv('put', '/config/b', 'newer');
  await button('Put keys back').click();
  await dialog().getByText('Keys put back: 1. Skipped: 1.').waitFor();
  await dialog().getByText('Skipped: changed after the preview').waitFor();
  await button('Close').click();
  assert.match(kv('get', '/config/a'), /"size":2/);
  assert.match(kv('get', '/config/b'), /newer/);
});

chapter('a change is compared, previewed, undone and reversed', async ({ page }) => {
  kv('put', '/orders/1', 'one');
  kv('put', '/orders/2', 'two');
  kv('del', '/orders/', '--prefix');
  kv('put', '/orders/3', 'later');
  await page.getByRole('link', { name: 'Changes', exact: true }).click();
  await page.getByRole('button', { name: 'deleted 2 keys in /orders/' }).click();
  await page.locator('[data-sign="-"]').getByText('two').waitFor();
  const undo = region('Changes').getByRole('row').filter({ hasText: 'deleted 2 keys in /orders/' }).getByRole('button', { name: 'Undo' });
  assert.ok(await undo.evaluate((one) => one.getBoundingClientRect().bottom + window.scrollY < window.innerHeight), 'no scrolling');
  await inspect(page, 'changes');
  await undo.click();
  await dialog().getByText('This undo will bring back 2 deleted keys.').waitFor();
  await inspect(page, 'undo-change');
  await button('Put keys back').click();
  await dialog().getByText('Keys put back: 2.').waitFor();
  assert.match(kv('get', '/orders/', '--prefix'), /one[\s\S]*two[\s\S]*later/);
  await button('Reverse this undo').click();
  await dialog().getByText('This undo will delete 2 keys.').waitFor();
  await button('Delete 2 keys').click();
  await dialog().getByText('Keys deleted: 2. Skipped: 0.').waitFor();
  await button('Close').click();
});

chapter('the line of an undo names its change and opens to its parts', async ({ page }) => {
  kv('put', '/stock/a/1', 'one');
  // A value that is too large to share a transaction gives the undo two parts.
  kv('put', '/stock/b/1', 'two'.repeat(1500));
  kv('del', '/stock/', '--prefix');
  const [{ Id }] = JSON.parse(cetcd('history', NAME, '-o', 'json')).Changes;
  cetcd('undo', NAME, '--change', Id, '--yes');
  await region('Changes').getByRole('button', { name: 'Refresh' }).click();
  await page.getByRole('button', { name: `undo of ${Id}: created 2 keys in /stock/` }).click();
  await page.getByRole('button', { name: `undo of ${Id}: created /stock/a/1` }).click();
  await page.locator('[data-sign="+"]').getByText('one').waitFor();
  await inspect(page, 'folded-changes');
});

chapter('the load page lists clients and busy keys', async ({ page }) => {
  // The other `kv` commands use the API, so they are no clients of the endpoint.
  const env = { ...process.env, CETCD_ENDPOINT: ORIGIN };
  const watcher = spawn(process.env.CETCD_BIN, ['kv', 'watch', NAME, '/config/a'], { env, stdio: 'ignore' });
  try {
    await tab('Load').click();
    await region('Clients')
      .getByRole('rowheader', { name: /^127\./ })
      .first()
      .waitFor();
  } finally {
    watcher.kill();
  }
  await region('Busy keys').getByRole('rowheader', { name: '/config/' }).first().waitFor();
  await region('Slow requests').getByText('Fast reads are not visible').waitFor();
  await inspect(page, 'load');
  const size = page.viewportSize();
  await page.setViewportSize({ width: 390, height: 844 });
  await isSound(page, 'the load on a phone');
  await page.setViewportSize(size);
});

chapter('the backups timeline marks a large deletion', async ({ page }) => {
  for (let number = 0; number < 10; number++) kv('put', `/services/${number}/address`, 'a');
  kv('del', '/services/', '--prefix');
  await tab('Backups').click();
  await page.locator('.mark-deletion').waitFor();
  await inspect(page, 'large-deletion');
  await page.getByRole('link', { name: 'View or undo large deletions' }).click();
  await page.getByRole('button', { name: 'deleted 10 keys in /services/' }).click();
  assert.equal(await button('Undo').count(), 1);
  await page.getByText('/services/9/address').waitFor();
  const size = page.viewportSize();
  await page.setViewportSize({ width: 390, height: 844 });
  await isSound(page, 'the changes on a phone');
  await page.setViewportSize(size);
});

chapter('a moment outside the archive is refused, and one inside is restored', async ({ page }) => {
  await tab('Backups').click();
  await button('Restore…').click();
  await dialog().getByLabel('A moment in the archive').check();
  await dialog().getByLabel('Time', { exact: true }).fill('2020-01-02T03:04:05');
  await page.getByTestId('confirm').click();
  await dialog().getByRole('alert').waitFor();
  await inspect(page, 'restore-moment');
  await dialog().getByLabel('Go back to').selectOption('Revision');
  await dialog().getByLabel('Revision', { exact: true }).fill('2');
  await page.getByTestId('confirm').click();
  await page.getByRole('heading', { name: `${NAME}-restored` }).waitFor();
  await page.locator('main .heading [data-status=running]').waitFor();
  assert.match(cetcd('kv', 'get', `${NAME}-restored`, '/config/a'), /"size":1/);
});

chapter('a restore in place has a row, and neither it nor what it rolled back can be undone', async ({ page }) => {
  cetcd('snapshot', 'create', NAME, 'before');
  kv('put', '/lost', 'value');
  cetcd('restore', NAME, 'before', '--replace', '--yes');
  await until('the archive has the restore', () => cetcd('history', NAME).includes('rolled back'));
  await page.goto(`${ORIGIN}/instances`);
  await page.getByRole('link', { name: NAME, exact: true }).click();
  await tab('Changes').click();
  for (const hasText of ['cannot be undone', 'rolled back: created /lost']) {
    const row = region('Changes').getByRole('row').filter({ hasText });
    await row.waitFor();
    assert.equal(await row.getByRole('button', { name: 'Undo', exact: true }).count(), 0);
  }
  await inspect(page, 'restore-row');
  nothingWentWrong();
});
