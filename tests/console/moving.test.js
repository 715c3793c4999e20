// A cluster is attached, migrated to a hosted member and released, all in the console.
// tests/python/test_console.py starts the source cluster, and checks the released member and the archive afterwards.

const assert = require('node:assert/strict');
const fs = require('node:fs');
const path = require('node:path');
const { isSound, nothingWentWrong, picture, signIn } = require('./browser.js');
const { chapter, confirmByName, dialog, running, setting, story, tab } = require('./story.js');

const { CETCD_TEST_SOURCE_URL, CETCD_TEST_SOURCE_PKI, CETCD_TEST_ARCHIVE } = process.env;

const pem = (file) => fs.readFileSync(path.join(CETCD_TEST_SOURCE_PKI, file), 'utf8');
const button = (name, within = story.page) => within.getByRole('button', { name, exact: true });
const stateIs = (state) => setting('State').locator('[data-value]').getByText(state, { exact: true }).waitFor();

/** Checks the view in English on a desktop, and in Chinese on a phone. `chinese` is a message from the server to wait for. */
async function inspect(name, chinese) {
  const { page } = story;
  const size = page.viewportSize();
  const fullPage = (await dialog().count()) === 0;
  // An open dialog makes the language button inert, so it cannot be clicked with the mouse.
  const switchTo = (language) => page.locator('button', { hasText: language }).dispatchEvent('click');
  await isSound(page, name);
  await picture(page, name, { fullPage });
  await page.setViewportSize({ width: 390, height: 844 });
  await switchTo('中文');
  if (chinese) await page.getByText(chinese).waitFor();
  await isSound(page, `${name} in Chinese, 390 pixels`);
  await picture(page, `${name}-phone`, { fullPage });
  await switchTo('English');
  await page.setViewportSize(size);
}

async function submit(name) {
  await button(name, dialog()).click();
  await dialog().waitFor({ state: 'detached' });
}

async function end(action, view) {
  await button(action).click();
  assert.ok(await button(action, dialog()).isDisabled());
  await dialog().getByLabel('Type prod to confirm').fill('prod');
  await inspect(view);
  await submit(action);
}

/** Waits for a message, which must be readable without scrolling the dialog. */
async function inSight(message) {
  await message.waitFor();
  const [box, body] = [await message.boundingBox(), await dialog().locator('.dialog-body').boundingBox()];
  assert.ok(box.y >= body.y && box.y + box.height <= body.y + body.height + 1, `out of sight: ${await message.textContent()}`);
}

async function fillStart(key) {
  await button('Start migration').click();
  await dialog().getByLabel("The source's peer CA").fill(pem('ca.crt'));
  await dialog().getByLabel("The CA's private key").fill(pem(key));
  await dialog().getByText('Also use this CA for clients').click();
  await dialog().getByLabel('Address of the cetcd server').fill('127.0.0.1');
  await dialog().getByLabel('Hosted members').selectOption('1');
  await dialog().getByLabel('--max-request-bytes').fill('1572864');
  await dialog().getByLabel('--max-txn-ops').fill('128');
}

async function passPreflight() {
  await button('Run preflight check').click();
  await inSight(dialog().getByText('The preflight check passed'));
}

chapter('a cluster is attached once its credentials are complete', async ({ page }) => {
  await signIn(page, '/instances');
  await button('Attach existing cluster').waitFor();
  await inspect('attach-list');
  await button('Attach existing cluster').click();
  await inspect('attach-empty');
  await dialog().getByLabel('Name').fill('prod');
  await dialog().getByLabel('Client URLs').fill(CETCD_TEST_SOURCE_URL);
  await dialog().getByLabel('CA certificate').fill(pem('ca.crt'));
  await button('Attach', dialog()).click();
  await inSight(dialog().getByRole('alert'));
  await inspect('attach-refused');
  await dialog().getByLabel('Client certificate').fill(pem('healthcheck-client.crt'));
  await dialog().getByLabel('Client key').fill(pem('healthcheck-client.key'));
  await dialog().getByText('Archive every write').click();
  await submit('Attach');
});

chapter('the attached cluster is shown as external', async ({ page }) => {
  await page.getByText('External, not self-healing').waitFor();
  await running().waitFor();
  await inspect('external-overview');
  await page.locator('.crumbs a').click();
  await page.getByRole('row', { name: 'prod' }).getByText('External, not self-healing').waitFor();
  await inspect('external-list');
  await page.getByRole('link', { name: 'prod', exact: true }).click();
  await tab('Backups').click();
  await page.getByText('Archiving', { exact: true }).waitFor();
  await page.getByText('Its leases are approximate').waitFor();
  await inspect('external-archive');
  await tab('Configuration').click();
  await stateIs('Not started');
  await inspect('external-configuration');
  await setting('Endpoints and credentials').getByRole('button').click();
  assert.equal(await dialog().getByLabel('Client URLs').inputValue(), CETCD_TEST_SOURCE_URL);
  await inspect('external-credentials');
  await submit('Cancel');
  await button('Detach cluster').click();
  await inspect('external-detach');
  await submit('Cancel');
});

chapter('a migration starts only after its preflight check has passed', async ({ page }) => {
  await fillStart('peer.key');
  await inspect('migration-start');
  await button('Run preflight check').click();
  await inSight(dialog().getByRole('alert'));
  assert.ok(await button('Start migration', dialog()).isDisabled());
  await inspect('migration-refused');
  await dialog().getByLabel("The CA's private key").fill(pem('ca.key'));
  await passPreflight();
  await inspect('migration-checked');
  await submit('Start migration');
  await stateIs('Ready to finish');
  await inspect('migration-ready');
  await tab('Overview').click();
  await page.getByText('Only the hosted members are shown').waitFor();
  await inspect('migration-overview');
  await page.getByRole('link', { name: 'Show migration' }).click();
});

chapter('an aborted migration leaves the cluster external', async ({ page }) => {
  await end('Abort migration', 'migration-abort');
  await stateIs('Aborted');
  await page.getByText('External, not self-healing').waitFor();
  await button('Start migration').waitFor();
  await inspect('migration-aborted');
});

chapter('a second migration is finished', async ({ page }) => {
  await fillStart('ca.key');
  await passPreflight();
  await submit('Start migration');
  await stateIs('Ready to finish');
  await end('Finish migration', 'migration-finish');
  await stateIs('Finished');
  await page.locator('.heading [data-status=running]').waitFor();
  await page.locator('main section').first().getByText('Stop node-0').waitFor();
  await inspect('migration-finished', '请停止 node-0');
});

chapter('an instance is released only after its files are saved', async ({ page }) => {
  await button('Release instance').click();
  await inspect('release');
  await page.getByLabel('Type prod to confirm').fill('prod');
  assert.ok(await page.getByTestId('confirm').isDisabled());
  const [download] = await Promise.all([page.waitForEvent('download'), button('Download files').click()]);
  await download.saveAs(CETCD_TEST_ARCHIVE);
  assert.ok(await page.getByTestId('confirm').isDisabled());
  await dialog().getByText(`${download.suggestedFilename()} is saved`).click();
  await inspect('release-saved');
  await confirmByName('prod');
  await page.getByRole('heading', { name: 'No instances yet' }).waitFor();
  await inspect('released');
  nothingWentWrong();
});
