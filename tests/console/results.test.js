// Lists, counts and results that must agree with the server.

const assert = require('node:assert/strict');
const { api, button } = require('./archived.js');
const { ORIGIN, nothingWentWrong, signIn } = require('./browser.js');
const { cetcd, inspect } = require('./newcomer.js');
const { NAME, chapter, dialog, running, setting, story, until } = require('./story.js');

const go = (view) => story.page.goto(`${ORIGIN}/instances/${story.id}/${view}`);
const ask = (action, request) => api(action, { InstanceId: story.id, ...request });

chapter('the history can be set to a period, to auto and to all', async ({ page }) => {
  story.id = cetcd('create', NAME, '--size', '1');
  await signIn(page, `/instances/${story.id}/configuration`);
  for (const [typed, retention, hasBudget] of [
    ['2h', '2h', false],
    ['auto', '', true],
    ['all', '', false],
  ]) {
    await setting('Automatic compaction').getByRole('button', { name: 'Edit' }).click();
    await dialog().getByLabel('History to keep').fill(typed);
    await button('Apply').click();
    await dialog().waitFor({ state: 'detached' });
    cetcd('wait', NAME, '--for', 'idle');
    const { AutoCompactionSettings, HistoryBudget } = ask('DescribeEtcdConfiguration');
    assert.deepEqual([AutoCompactionSettings?.AutoCompactionRetention ?? '', Boolean(HistoryBudget)], [retention, hasBudget]);
  }
});

chapter('a long value gets its limit in bytes, and its dump says where it ends', async ({ page }) => {
  cetcd('kv', 'put', NAME, 'long', 'x'.repeat(20_000));
  await go('keys');
  await page.locator('[data-key="long"]').click();
  await page.getByRole('tab', { name: 'Hex' }).click();
  await page.getByText('Only the first 16 KiB').waitFor();
  await button('Edit').click();
  await dialog().getByLabel('Value', { exact: true }).fill('y'.repeat(70_000));
  await dialog().getByText('The limit is 64 KiB').waitFor();
  await button('Cancel').click();
  await button('Discard').click();
});

chapter('a tall value does not cover its history', async ({ page }) => {
  const fields = Object.fromEntries(Array.from({ length: 20 }, (_, number) => [`field${number}`, number]));
  cetcd('kv', 'put', NAME, 'tall', JSON.stringify(fields));
  await go('keys');
  await page.locator('[data-key="tall"]').click();
  await page.getByText('field19').first().waitFor();
  await button('Show changes').click();
  await page.getByRole('row', { name: /Created/ }).waitFor();
  await page.evaluate(() => window.scrollTo(0, document.body.scrollHeight));
  const value = await page.locator('[aria-labelledby=value]').boundingBox();
  const history = await page.locator('[aria-labelledby=history]').boundingBox();
  assert.ok(value.y + value.height <= history.y, `the value ends at ${value.y + value.height}, the history starts at ${history.y}`);
});

chapter('the audit log finds a deleted key by its name, action and instance', async ({ page }) => {
  cetcd('kv', 'del', NAME, 'tall');
  await page.goto(`${ORIGIN}/audit`);
  await page.getByRole('searchbox', { name: 'Instance name or ID' }).fill('ORDER');
  await page.getByRole('searchbox', { name: 'Action' }).fill('delete');
  await page.getByRole('searchbox', { name: 'Key' }).fill('tal');
  await page.waitForURL((url) => ['instance', 'action', 'key'].every((name) => url.searchParams.has(name)));
  await until('one record is listed', async () => (await page.locator('[data-action]').count()) === 1);
  await page.locator('[data-action=DeleteEtcdKey]').getByText('tall', { exact: true }).waitFor();
  await inspect(page, 'results-audit');
  await page.getByRole('searchbox', { name: 'Instance name or ID' }).fill('another');
  await page.getByRole('heading', { name: 'No records found' }).waitFor();
});

chapter('the list of etcd roles goes past its first page', async ({ page }) => {
  for (let number = 100; number <= 200; number++) ask('SetEtcdRole', { Name: `r${number}`, Permissions: [] });
  await go('access');
  await page.locator('[data-name=r200]').waitFor();
  assert.equal(await page.locator('[data-name^=r1], [data-name^=r2]').count(), 101);
});

chapter("a user's policies include a group's, and a test is cleared with its input", async ({ page }) => {
  const { Uin } = api('AddUser', { Name: 'ann', UseApi: 1 });
  api('AddUser', { Name: 'bob', UseApi: 1 });
  const { GroupId } = api('CreateGroup', { GroupName: 'oncall' });
  api('AttachGroupPolicy', { PolicyId: 1, AttachGroupId: GroupId });
  api('AddUserToGroup', { Info: [{ GroupId, Uin }] });
  await page.goto(`${ORIGIN}/users`);
  await button('ann').click();
  await page.getByRole('listitem').filter({ hasText: 'oncall' }).getByText('AdministratorAccess').waitFor();
  await inspect(page, 'results-groups');

  await page.getByRole('tab', { name: 'Test permissions' }).click();
  const who = page.getByRole('combobox', { name: 'User', exact: true });
  await who.selectOption('ann');
  await button('Test').click();
  await page.getByText('Allowed:').waitFor();
  await who.selectOption('bob');
  await page.getByText('Allowed:').waitFor({ state: 'detached' });
});

chapter("the arrow keys on a restore's target change only the target", async ({ page }) => {
  cetcd('snapshot', 'create', NAME, 'first');
  await go('backups');
  await page.locator('[data-snapshot=first]').getByRole('button', { name: 'Restore', exact: true }).click();
  const target = dialog().getByRole('combobox', { name: 'Restore to' });
  await target.focus();
  for (const [key, value] of [
    ['ArrowDown', 'place'],
    ['ArrowUp', 'new'],
  ]) {
    await page.keyboard.press(key);
    assert.equal(await target.inputValue(), value);
    assert.equal(await dialog().getByRole('combobox', { name: 'Snapshot', exact: true }).inputValue(), 'first');
  }
});

chapter('a restored instance counts only its keys', async ({ page }) => {
  cetcd('restore', NAME, 'first', '--replace', '--yes');
  cetcd('kv', 'put', NAME, 'second', '2');
  cetcd('kv', 'put', NAME, 'third', '3');
  // Before the restore, the instance never had three keys.
  await until('the keys are counted', () => /3 keys \(counted/.test(cetcd('status', NAME)));
  await go('');
  await page.locator('[data-figure=keys]').getByText('3', { exact: true }).waitFor();
});

chapter('a healthy resize never shows a lost quorum', async ({ page }) => {
  await running().waitFor();
  await page.evaluate(() => {
    window.alarming = new Set();
    const card = document.querySelector('[aria-labelledby=topology]');
    const look = () => card.textContent.includes('No quorum') && window.alarming.add(card.textContent);
    new MutationObserver(look).observe(card, { subtree: true, childList: true, characterData: true });
  });
  ask('ResizeEtcdInstance', { Size: 3 });
  await running().nth(2).waitFor();
  assert.deepEqual(await page.evaluate(() => [...window.alarming]), []);
  await inspect(page, 'results-members');
  nothingWentWrong();
});
