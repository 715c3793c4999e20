// The banner above an instance's tabs: the cause of a problem, and the button that fixes it.

const assert = require('node:assert/strict');
const { ORIGIN, isSound, picture, signIn, visit } = require('../browser.js');
const { LONG, NAME, chapter, confirmByName, dialog, lose, members, tab } = require('../story.js');

/** Opens the instance in a browser whose server suggests `next.step`. Requests for `next.action` are not passed on. */
async function visitWithSuggestion(id, next) {
  const page = await visit();
  await page.route(`${ORIGIN}/`, (route) => {
    const action = route.request().headers()['x-tc-action'];
    const answer = (fields) => route.fulfill({ json: { Response: { ...fields, RequestId: '0' } } });
    if (action === 'DescribeEtcdHealthSummary') {
      // The command is only displayed, so it can show which step has arrived.
      const step = { NextStep: next.step, NextCommand: JSON.stringify(next.step) };
      const trouble = { Severity: 'critical', Trouble: 'a problem', Reason: 'see `the cause`', ...step };
      return answer({ Instances: [{ InstanceId: id, Healthy: false, ...trouble }] });
    }
    return action && action === next.action ? answer({}) : route.fallback();
  });
  await signIn(page, `/instances/${id}/tasks`);
  return page;
}

chapter("the banner's button sends the request that the server suggests", async ({ id }) => {
  const InstanceId = id;
  const Restore = { SnapshotName: 'monday', InPlace: true, SkipBackup: true };
  const cases = [
    [{ Kind: 'cancel', TaskId: 'task-abcd1234' }, 'Cancel the task', null, 'CancelEtcdTask', { TaskID: 'task-abcd1234' }],
    [{ Kind: 'resume' }, 'Resume repairs', null, 'ResumeEtcdInstance', { InstanceId }],
    [{ Kind: 'defragment' }, 'Defragment members', null, 'DefragmentEtcdMembers', { InstanceId }],
    [{ Kind: 'renew' }, 'Renew instance', '3', 'RenewEtcdInstance', { InstanceId, Period: 3 }],
    [{ Kind: 'set_password' }, 'Enter root password', 'secret', 'ModifyEtcdAttribute', { InstanceId, Password: 'secret' }],
    [{ Kind: 'grow_disk' }, 'Increase disk size', '40', 'ModifyEtcdSettings', { InstanceId, DiskSize: 40 }],
    [
      { Kind: 'restore', Restore },
      'Restore from backup',
      NAME,
      'RestoreEtcdSnapshot',
      { InstanceId, SnapshotName: 'monday', SkipBackup: true },
    ],
  ];
  const next = { step: { Kind: 'doctor' } };
  const page = await visitWithSuggestion(id, next);
  const banner = page.locator('[data-trouble]');
  const suggest = async (step, action) => {
    Object.assign(next, { step, action });
    await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange', { bubbles: true })));
    await banner.getByText(JSON.stringify(step), { exact: true }).waitFor();
  };
  await banner.locator('code', { hasText: 'the cause' }).waitFor();
  assert.deepEqual(await banner.getByRole('button').allInnerTexts(), ['Copy'], 'a command for a terminal has no button');
  for (const [step, button, typed, action, request] of cases) {
    await suggest(step, action);
    await banner.getByRole('button', { name: button }).click();
    if (typed) await page.getByRole('dialog').locator('input:not([type=radio], [type=checkbox])').fill(typed);
    const [sent] = await Promise.all([
      page.waitForRequest((one) => one.headers()['x-tc-action'] === action),
      page.getByRole('dialog').locator('[type=submit]').click(),
    ]);
    assert.deepEqual(sent.postDataJSON(), request);
    await page.getByRole('dialog').waitFor({ state: 'detached' });
  }

  // A dialog closes when its step is no longer suggested.
  await banner.getByRole('button', { name: 'Restore from backup' }).click();
  await page.getByRole('dialog').getByText('will not be backed up first').waitFor();
  await suggest({ Kind: 'restore', Restore: { ...Restore, AcceptLoss: true } });
  assert.equal(await page.getByRole('dialog').count(), 1, 'the step is the same');
  await suggest({ Kind: 'logs' });
  assert.equal(await page.getByRole('dialog').count(), 0);
  await banner.getByRole('link', { name: 'View logs' }).click();
  await page.waitForURL(/\/logs$/);
  await page.context().close();
});

chapter("a pause is ended from the banner, and the user's note stays text", async ({ page, id }) => {
  const note = 'swap `sda` <b>now</b>';
  await page.goto(`${ORIGIN}/explorer/PauseEtcdInstance`);
  await page.locator('textarea').fill(JSON.stringify({ InstanceId: id, Note: note }));
  await page.getByRole('button', { name: 'Send' }).click();
  await page.getByTestId('confirm').click();
  await page.getByTestId('answer').getByText('RequestId').waitFor();
  await page.goto(`${ORIGIN}/instances/${id}`);
  const banner = page.locator('[data-trouble]');
  await banner.getByText(note).waitFor();
  await page.locator('[data-condition=Managed]').getByText(note).waitFor();
  await banner.getByRole('button', { name: 'Resume repairs' }).click();
  await page.getByTestId('confirm').click();
  await page.locator('[data-healthy=true]').waitFor();
});

chapter(
  'a cluster that lost all its data is restored from the banner',
  async ({ page, id, etcdctl }) => {
    await page.goto(`${ORIGIN}/instances/${id}/backups`);
    await page.getByRole('region', { name: 'Snapshots', exact: true }).locator('[data-status=done]').first().waitFor();
    await tab('Overview').click();
    await page.locator('[data-role=Leader]').waitFor();
    lose(await members().evaluateAll((all) => all.map((one) => one.dataset.member)));
    const banner = page.locator('[data-trouble]');
    await banner.getByRole('button', { name: 'Restore from backup' }).click();
    await dialog().locator('[data-newest]').getByText('Archive').waitFor();
    await isSound(page, 'the restore from the banner');
    await picture(page, 'outage-restore');
    await confirmByName();
    await page.locator('[data-healthy=true]').waitFor();
    await page.locator('main .heading [data-status=running]').waitFor();
    assert.match(etcdctl('get hello'), /^hello\nworld\n$/);
  },
  !LONG && 'it is slow: the long form runs it',
);
