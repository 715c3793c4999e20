// The Backups page of a real instance: a click on the timeline, a user who may not read it, and a gap.

const assert = require('node:assert/strict');
const fs = require('node:fs');
const path = require('node:path');
const { api, button, createArchived, look, restored, watch, write, written } = require('./archived.js');
const { ORIGIN, nothingWentWrong, signIn, visit } = require('./browser.js');
const { NAME, chapter, confirmByName, dialog, lose, story, tab, until } = require('./story.js');

const ACCEPT = 'I accept that loss';
const slider = (name) => story.page.getByRole('slider', { name });

/** Clicks a lane where it shows `time`. */
async function clickAt(lane, time) {
  await lane.hover(); // which holds the axis still
  const [from, to] = await Promise.all(['aria-valuemin', 'aria-valuemax'].map(async (name) => Number(await lane.getAttribute(name))));
  const { width, height } = await lane.boundingBox();
  await lane.click({ position: { x: (width * (time - from)) / (to - from), y: height / 2 } });
}

chapter('a click on the timeline restores that moment', async ({ page }) => {
  const id = await createArchived(NAME);
  story.id = id;
  const middle = (await write(id, 'in the middle')) + 2000;
  await until('time has passed', () => Date.now() > middle + 2000);
  await write(id, 'at the end');
  await signIn(page, `/instances/${id}`);
  await page.getByRole('region', { name: 'Backups' }).getByText('Archive, revision 4').waitFor();
  await look(page, 'overview');
  await page.goto(`${ORIGIN}/instances/${id}/backups`);
  await clickAt(slider('Archive'), middle);
  const chosen = Date.parse(await page.locator('[data-chosen]').getAttribute('data-chosen'));
  assert.ok(Math.abs(chosen - middle) < 1500, `${chosen} is not near ${middle}`);
  await look(page, 'clicked');
  await button('Restore this moment').click();
  await dialog().getByText('Archive, revision 4').waitFor();
  await look(page, 'clicked-dialog');
  await page.getByTestId('confirm').click();
  const copy = await restored(`${NAME}-restored`);
  assert.equal(written(copy), 'in the middle');
  api('DeleteEtcdInstance', { InstanceId: copy });
});

chapter('the keyboard chooses a snapshot or a moment', async ({ page, id }) => {
  await page.goto(`${ORIGIN}/instances/${id}/backups`);
  await slider('Archive').press('End');
  assert.match(await slider('Archive').getAttribute('aria-valuetext'), /Archive, revision 4$/);
  await slider('Archive').press('Home');
  assert.match(await slider('Archive').getAttribute('aria-valuetext'), /Archive, revision 1$/);
  await slider('Snapshots').press('Home');
  await page.keyboard.press('Enter');
  assert.equal(await dialog().getByRole('combobox', { name: 'Snapshot' }).inputValue(), 'older');
  await page.keyboard.press('Escape');
  await until('the focus is back', () => slider('Snapshots').evaluate((lane) => lane === document.activeElement));
});

chapter('the newest data of a serving instance is its archive', async ({ page }) => {
  await button('Restore…').click();
  await dialog().getByLabel('Name of the new instance').fill('newest');
  await page.getByTestId('confirm').click();
  const copy = await restored('newest');
  assert.equal(written(copy), 'at the end');
  api('DeleteEtcdInstance', { InstanceId: copy });
});

async function visitAsDeniedUser(to) {
  const page = await visit();
  await page.goto(ORIGIN + to);
  await page.getByLabel('SecretId').fill(process.env.CETCD_TEST_DENIED_ID);
  await page.getByLabel('SecretKey').fill(process.env.CETCD_TEST_DENIED_KEY);
  await page.keyboard.press('Enter');
  return page;
}

chapter('the pages work for a user who is denied DescribeEtcdRecovery', async ({ id }) => {
  const page = await visitAsDeniedUser(`/instances/${id}`);
  await page.getByRole('region', { name: 'Backups' }).locator('time').waitFor();
  await page.getByRole('link', { name: 'View timeline' }).click();
  await page.getByText('The timeline needs the permission').waitFor();
  await page.locator('[data-snapshot=older]').waitFor();
  assert.equal(await page.getByRole('alert').count(), 0);
  await look(page, 'denied');
  await page.locator('[data-snapshot=older]').getByRole('button', { name: 'Restore', exact: true }).click();
  await page.getByRole('dialog').getByText('The latest data').waitFor();
  assert.ok(await page.getByTestId('confirm').isEnabled());
  await page.context().close();
});

chapter('a gap needs acceptance', async ({ page, id }) => {
  const archive = path.join(process.env.CETCD_TEST_DATA_DIR, 'backups/archive', id);
  const segments = () => fs.readdirSync(archive, { recursive: true }).filter((name) => name.includes('/log/0'));
  const earlier = segments();
  // A segment can name a revision whose entry is in its neighbour. After two writes, a new segment has the first for certain.
  await write(id, 'in the gap');
  await write(id, 'at the end of the gap');
  const missing = segments().filter((name) => !earlier.includes(name));
  await write(id, 'after the gap');
  await page.goto(`${ORIGIN}/instances/${id}`);
  lose([`${id}-etcd-0`]);
  const restore = (tab) => tab.locator('[data-trouble]').getByRole('button', { name: 'Restore from backup' });
  await restore(page).waitFor();
  assert.notDeepEqual(missing, []);
  for (const name of missing) fs.rmSync(path.join(archive, name), { force: true });

  // This user learns of the gap from the refusal.
  const denied = await visitAsDeniedUser(`/instances/${id}`);
  await restore(denied).click();
  await denied.getByLabel(`Type ${NAME} to confirm`).fill(NAME);
  await denied.getByTestId('confirm').click();
  await denied.getByRole('dialog').getByText(ACCEPT).waitFor();
  await look(denied, 'gap-denied');
  assert.ok(await denied.getByTestId('confirm').isDisabled());
  await denied.context().close();

  const sent = watch(page, 'RestoreEtcdSnapshot');
  await restore(page).click();
  await dialog().locator('[data-omission=gap]').waitFor();
  await dialog().getByText('Archive, revision 4').waitFor();
  await page.getByLabel(`Type ${NAME} to confirm`).fill(NAME);
  assert.ok(await page.getByTestId('confirm').isDisabled());
  await look(page, 'gap-dialog');
  await dialog().getByText(ACCEPT).click();
  await confirmByName();
  await restored(NAME);
  assert.deepEqual(sent, [{ InstanceId: id, Latest: true, AcceptLoss: true, SkipBackup: false }]);
  assert.equal(written(NAME), 'at the end');
  await tab('Backups').click();
  await page.getByText('Restores (1)').waitFor();
  await look(page, 'after-restore');
});

chapter("the restore's warning stays until it is dismissed, and can be copied", async ({ page }) => {
  await page.reload();
  const warnings = page.getByRole('region', { name: 'Warnings about this restore' });
  await warnings.getByText('reached revision 7').waitFor();
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  await button('Copy warnings').click();
  await button('Copied').waitFor();
  assert.match(await page.evaluate(() => navigator.clipboard.readText()), /reached revision 7/);
  await button('Dismiss').click();
  await page.reload();
  await page.locator('[data-newest]').waitFor();
  assert.equal(await warnings.count(), 0);
  nothingWentWrong();
});
